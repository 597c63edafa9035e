package raftgroup

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// proposeAll proposes n entries at once and returns their waiters.
func (nd *node) proposeAll(n int) []waiter {
	ws := make([]waiter, n)
	for i := range ws {
		ws[i] = make(waiter, 1)
		nd.replica().Propose(fmt.Appendf(nil, "k%d=v", i), ProposeOptions{}, ws[i])
	}
	return ws
}

// TestFailedHandOverKeepsProposals: the successor never hears that it should take over. The leader appends what was
// proposed in the meantime, in order.
func TestFailedHandOverKeepsProposals(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.put("a", "1")
		l, f := c.leader(), c.follower()
		f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			return it.Kind == raftwire.KindMessage && it.Message.GetType() == pb.MsgTimeoutNow
		})
		l.replica().TransferLeadership(f.replica().ID())
		time.Sleep(10 * time.Millisecond)
		ws := l.proposeAll(5)
		time.Sleep(l.host.opt.ElectionTimeout / 2)
		later := l.proposeAll(2)
		last := answer{}
		for i, w := range append(ws, later...) {
			got := <-w
			must(t, got.err)
			if got.index <= last.index {
				t.Errorf("proposal %d has index %d, the one before has %d", i, got.index, last.index)
			}
			last = got
		}
		if c.leader() != l {
			t.Error("the leadership has moved")
		}
	})
}

// TestHandOverRefusesProposals: proposals that come while the leadership moves are not appended. Their error is
// ErrNotLeader, so the proposers try the new leader.
func TestHandOverRefusesProposals(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.put("a", "1")
		l, f := c.leader(), c.follower()
		release := make(chan struct{})
		f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool { // the successor is slow
			if it.Kind == raftwire.KindMessage && it.Message.GetType() == pb.MsgTimeoutNow {
				<-release
			}
			return false
		})
		l.replica().TransferLeadership(f.replica().ID())
		time.Sleep(10 * time.Millisecond)
		ws := l.proposeAll(5)
		time.Sleep(10 * time.Millisecond)
		close(release)
		for _, w := range ws {
			isErr(t, (<-w).err, ErrNotLeader)
		}
		if c.leader() != f {
			t.Error("the leadership has not moved")
		}
	})
}

// TestStopAnswersHeldProposals: a leader that stops while it hands over leaves no proposal without an answer.
func TestStopAnswersHeldProposals(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.put("a", "1")
		l, f := c.leader(), c.follower()
		f.setFilter(func(transport.PeerInfo, raftwire.Item) bool { return true })
		l.replica().TransferLeadership(f.replica().ID())
		time.Sleep(10 * time.Millisecond)
		ws := l.proposeAll(2)
		time.Sleep(10 * time.Millisecond)
		l.host.Silence()
		for _, w := range ws {
			isErr(t, (<-w).err, ErrStopped)
		}
	})
}

// TestSecondHandOverWaits: a leader that hands over asks no second follower, which would stand for election against the
// first.
func TestSecondHandOverWaits(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.put("a", "1")
		l := c.leader()
		asked := map[ident.NodeID]bool{}
		var mu sync.Mutex
		var others []*node
		for _, nd := range c.nodes {
			if nd == l {
				continue
			}
			others = append(others, nd)
			nd.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
				if it.Kind != raftwire.KindMessage || it.Message.GetType() != pb.MsgTimeoutNow {
					return false
				}
				mu.Lock()
				defer mu.Unlock()
				asked[nd.id] = true
				return true
			})
		}
		for _, nd := range others {
			l.replica().TransferLeadership(nd.replica().ID())
		}
		time.Sleep(l.host.opt.ElectionTimeout / 2)
		mu.Lock()
		defer mu.Unlock()
		if !asked[others[0].id] || asked[others[1].id] {
			t.Errorf("asked %v, want only node %d", asked, others[0].id)
		}
	})
}

// TestDeposedLeaderReturns: a candidate deposes the leader and gets no votes. The group does not wait until raft's
// election timeout, which is at least twice as long.
func TestDeposedLeaderReturns(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		time.Sleep(2 * c.leader().host.opt.ElectionTimeout) // no voter plans an election any more
		c.put("a", "1")
		l, f := c.leader(), c.follower()
		for _, nd := range c.nodes {
			nd.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
				return it.Kind == raftwire.KindMessage && it.From == f.replica().ID() &&
					it.Message.GetType() == pb.MsgVote
			})
		}
		l.replica().TransferLeadership(f.replica().ID())
		for l.replica().IsLeader() {
			time.Sleep(time.Millisecond)
		}
		for _, nd := range c.nodes {
			nd.setFilter(nil)
		}
		began := time.Now()
		for c.leads() == nil {
			time.Sleep(time.Millisecond)
		}
		if took := time.Since(began); took > l.host.opt.ElectionTimeout*8/10 {
			t.Errorf("the group had no leader for %v", took)
		}
	})
}

// TestCampaignRetryKeepsElection: the votes that make a voter a candidate arrive together with the time of its next
// attempt. The attempt must not end the election that has just begun.
func TestCampaignRetryKeepsElection(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.put("a", "1")
		l := c.leader()
		before := l.replica().Status().Term
		var once sync.Once
		for _, nd := range c.nodes {
			nd.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
				if it.Kind == raftwire.KindMessage && it.Message.GetType() == pb.MsgPreVoteResp {
					once.Do(func() {
						release := make(chan struct{})
						nd.replica().onRaftWorker(func(_ *raftSide, _ *raftwire.Outbox) { <-release })
						time.AfterFunc(time.Millisecond, func() {
							nd.replica().toRaft.raise(flagCampaign)
							close(release)
						})
					})
				}
				return false
			})
		}
		l.kill(0)
		if got := c.leader().replica().Status().Term; got != before+1 {
			t.Errorf("the next leader has term %d, the one before had %d", got, before)
		}
	})
}

// After the death or the stop of a leader's node, the first node of the succession leads that is left.
func TestSuccession(t *testing.T) {
	for _, order := range [][]ident.NodeID{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {3, 2, 1}} {
		for how, end := range map[string]func(nd *node){
			"dies":  func(nd *node) { nd.kill(0) },
			"stops": func(nd *node) { nd.stop(context.Background()) },
		} {
			t.Run(fmt.Sprint(order, how), func(t *testing.T) {
				prepare := func(c *cluster) {
					c.tune = func(o *Options) { o.Succession = func(ident.RaftGroupID) []ident.NodeID { return order } }
				}
				inCluster(t, 3, prepare, func(c *cluster) {
					c.create(3)
					c.fill("k", 0, 10)
					time.Sleep(time.Second) // all replicas have all entries
					gone := c.leader()
					want := slices.DeleteFunc(slices.Clone(order), func(n ident.NodeID) bool { return n == gone.id })[0]
					end(gone)
					if got := c.leader().id; got != want {
						t.Errorf("node %d leads after node %d, want node %d", got, gone.id, want)
					}
				})
			})
		}
	}
}

// Rule 18: a restored copy that was released before it was recognised takes no part any more, not even while its node
// stops.
func TestRule18SilencedHostTakesNoPart(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		quiet := c.follower()
		quiet.host.Silence()
		<-time.After(time.Second) // running work is done
		before := quiet.log.DurableLSN()
		c.fill("k", 10, 20)
		for _, nd := range c.nodes {
			if nd != quiet && nd != c.leads() {
				nd.kill(0)
				break
			}
		}
		<-time.After(2 * liveness.Slowdown * time.Second) // the node of the silenced host is in contact
		if l := c.leads(); l != nil {
			t.Errorf("node %d leads by the vote of the silenced one", l.id)
		}
		if lsn := quiet.log.DurableLSN(); lsn != before {
			t.Errorf("the silenced host wrote: LSN %d, before %d", lsn, before)
		}
		began := time.Now()
		quiet.stop(context.Background())
		if d := time.Since(began); d > time.Second {
			t.Errorf("it stopped after %v", d)
		}
	})
}

// TestHandOverWaitsForCommits: the successor has an entry before a majority has. Its proposal must not fail.
func TestHandOverWaitsForCommits(t *testing.T) {
	withFitness(t, func(c *cluster, _ *sync.Map, disks map[ident.NodeID]*heldSync) {
		l, f := c.leader(), c.follower()
		var gates []chan struct{}
		for id, disk := range disks {
			if id != f.id {
				gates = append(gates, disk.hold())
			}
		}
		w := l.proposeAll(1)[0]
		time.Sleep(time.Millisecond)
		l.replica().TransferLeadership(f.replica().ID())
		time.Sleep(l.host.opt.ElectionTimeout / 8)
		for _, gate := range gates {
			close(gate)
		}

		must(t, (<-w).err)
		c.eventually("the successor leads", func() bool { return c.leads() == f })
	})
}
