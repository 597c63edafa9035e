package raftgroup

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

const (
	manyGroups = 60
	firstGroup = 100
	fewSlots   = 4
)

// inCrowdedCluster runs a test with many idle groups and few slots. Node 1 leads all groups.
func inCrowdedCluster(t *testing.T, test func(c *cluster)) {
	t.Helper()
	tune := func(o *Options) { o.RecoverySlots, o.TickBudget = fewSlots, manyGroups/6 }
	inCluster(t, 3, func(c *cluster) { c.tune = tune }, func(c *cluster) {
		for i := range 3 {
			var specs []Spec
			for g := firstGroup; g < firstGroup+manyGroups; g++ {
				ms := members(3)
				for j := range ms {
					ms[j].Replica = ident.ReplicaID(10*g + j)
				}
				s := specFor(ms[i], ms)
				s.Group, s.Key = ident.RaftGroupID(g), fmt.Sprint("aa-", g)
				specs = append(specs, s)
			}
			must(t, c.nodes[ident.NodeID(i+1)].host.Create(specs))
		}
		synctest.Wait() // until node 2 is connected to node 1, it takes itself for the first choice
		for _, nd := range c.nodes {
			startAll(nd.host)
		}
		c.settle()
		if n := c.nodes[1].leaderships(); n != manyGroups {
			t.Fatalf("node 1 leads %d groups", n)
		}
		test(c)
	})
}

func (nd *node) leaderships() (n int) {
	for _, r := range nd.host.Replicas() {
		if r.IsLeader() {
			n++
		}
	}
	return n
}

// settle waits until each group has one leader, and no node has any work.
func (c *cluster) settle() {
	c.t.Helper()
	for range 600 {
		time.Sleep(100 * time.Millisecond)
		led, quiet := 0, true
		for _, nd := range c.nodes {
			led += nd.leaderships()
			quiet = quiet && nd.host.Recovery() == Recovery{}
		}
		if quiet && led == manyGroups {
			return
		}
	}
	for _, nd := range c.nodes {
		c.t.Logf("node %d leads %d groups: %+v", nd.id, nd.leaderships(), nd.host.Recovery())
	}
	c.t.Fatal("the cluster does not settle")
}

// groupsHeard returns the groups of which the node gets matching items within a time. With drop, these are lost.
func (nd *node) groupsHeard(d time.Duration, drop bool, matches func(raftwire.Item) bool) map[ident.RaftGroupID]bool {
	var mu sync.Mutex
	groups := map[ident.RaftGroupID]bool{}
	nd.setTap(func(_ transport.PeerInfo, frame []byte) {
		mu.Lock()
		defer mu.Unlock()
		_, _ = raftwire.Decode(frame, func(it raftwire.Item) {
			if groups != nil && matches(it) {
				groups[it.Group] = true
			}
		})
	})
	nd.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool { return drop && matches(it) })
	time.Sleep(d)
	nd.setFilter(nil)
	mu.Lock()
	defer mu.Unlock()
	heard := groups
	groups = nil
	return heard
}

func ofAGroup(it raftwire.Item) bool { return it.To != 0 }

func ofType(typ pb.MessageType) func(raftwire.Item) bool {
	return func(it raftwire.Item) bool { return it.Kind == raftwire.KindMessage && it.Message.GetType() == typ }
}

// While no answers come, a node has only as many elections as slots. A group for which a client waits gets one more.
func TestRuleB1AndB2ElectionsWaitForASlot(t *testing.T) {
	inCrowdedCluster(t, func(c *cluster) {
		second, third := c.nodes[2], c.nodes[3]
		second.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool { return ofAGroup(it) })
		c.nodes[1].kill(0)
		begun := third.groupsHeard(500*time.Millisecond, false, ofType(pb.MsgPreVote))
		want := Recovery{Running: fewSlots, Waiting: manyGroups - fewSlots}
		if got := second.host.Recovery(); len(begun) != fewSlots || got != want {
			t.Fatalf("%d elections have begun: %+v", len(begun), got)
		}
		wanted := ident.RaftGroupID(firstGroup)
		for begun[wanted] {
			wanted++
		}
		second.host.Replica(wanted).NoteDemand()
		if !third.groupsHeard(300*time.Millisecond, false, ofType(pb.MsgPreVote))[wanted] {
			t.Error("the group with a client still waits")
		}
		second.setFilter(nil)
		c.settle()
	})
}

func TestRuleB1HandOversWaitForASlot(t *testing.T) {
	inCrowdedCluster(t, func(c *cluster) {
		time.AfterFunc(time.Millisecond, func() {
			for _, r := range c.nodes[1].host.Replicas() {
				r.TransferLeadership(r.ID() + 1)
			}
		})
		if begun := c.nodes[2].groupsHeard(500*time.Millisecond, true, ofAGroup); len(begun) != fewSlots {
			t.Errorf("%d hand-overs have begun", len(begun))
		}
		c.settle()
		if n := c.nodes[2].leaderships(); n < manyGroups-fewSlots {
			t.Errorf("only %d leaderships have moved", n)
		}
	})
}

// A node without a majority does nothing, and all groups get a leader when it has one again.
func TestRuleB1NoWorkWithoutAMajority(t *testing.T) {
	inCrowdedCluster(t, func(c *cluster) {
		disk := c.nodes[2].kill(0)
		c.nodes[3].kill(0)
		time.Sleep(25 * time.Second)
		if got := c.nodes[1].host.Recovery(); got != (Recovery{}) || c.nodes[1].leaderships() > 0 {
			t.Errorf("%d leaderships, %+v", c.nodes[1].leaderships(), got)
		}
		c.boot(2, dirIDOf(2, 0), disk)
		c.settle()
	})
}

// All groups stay awake, because one follower does not answer. They share the ticks, and keep their leader.
func TestRuleB3TicksHaveABudget(t *testing.T) {
	inCrowdedCluster(t, func(c *cluster) {
		c.hold = true
		c.boot(3, dirIDOf(3, 0), c.nodes[3].kill(0))
		time.Sleep(time.Minute + 50*time.Millisecond)
		ticked := c.nodes[2].groupsHeard(100*time.Millisecond, false, ofType(pb.MsgHeartbeat))
		first := c.nodes[1]
		if got := first.host.Recovery(); got.Awake != manyGroups || len(ticked) != first.host.opt.TickBudget {
			t.Errorf("%d groups got a tick: %+v", len(ticked), got)
		}
		startAll(c.nodes[3].host)
		c.settle()
		if n := first.leaderships(); n != manyGroups {
			t.Errorf("%d leaderships are left", n)
		}
	})
}

// While the nodes are in contact, a group waits for its messages much longer than an election timeout, but not forever.
func TestRuleB4LateMessagesCauseNoElection(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.waitIdle()
		c.fill("k", 0, 5)
		l := c.leader()
		for _, nd := range c.nodes {
			nd.setFilter(func(from transport.PeerInfo, it raftwire.Item) bool {
				return from.Node == l.id && ofAGroup(it)
			})
		}
		l.propose("late=1", ProposeOptions{Deadline: time.Now().Add(4 * time.Second)})
		for _, nd := range c.nodes {
			if st := nd.replica().Status(); st.LeaderNode != l.id {
				t.Errorf("node %d has given up its leader", nd.id)
			}
		}
		c.within(20*time.Second, "another one leads", func() bool { return c.leads() != nil && c.leads() != l })
	})
}

// All groups of a silent node soon have another leader. That is node 2, the next in their succession, unless it notices
// the silence a tick after node 3. That tick uses up its head start, and the two share the groups.
func TestRuleB4SilentNodeLosesItsLeaderships(t *testing.T) {
	const tick = 100 * time.Millisecond
	for _, tc := range []struct {
		name string
		// hearsLonger gets one more node heartbeat than the other follower. 0: neither does.
		hearsLonger ident.NodeID
		successors  []ident.NodeID
	}{
		{name: "both notice at once", successors: []ident.NodeID{2}},
		{name: "the second choice notices later", hearsLonger: 3, successors: []ident.NodeID{2}},
		{name: "the first choice notices later", hearsLonger: 2, successors: []ident.NodeID{2, 3}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inCrowdedCluster(t, func(c *cluster) {
				// The cluster settles at a tick. A cut at that instant would race with the node heartbeats.
				for _, id := range []ident.NodeID{2, 3} {
					cutAfter := tick / 2
					if id == tc.hearsLonger {
						cutAfter += tick
					}
					time.AfterFunc(cutAfter, func() { c.net.Drop(1, id, true) })
				}
				time.Sleep(1500 * time.Millisecond)

				for g := ident.RaftGroupID(firstGroup); g < firstGroup+manyGroups; g++ {
					leads := func(id ident.NodeID) bool { return c.nodes[id].host.Replica(g).IsLeader() }
					if !slices.ContainsFunc(tc.successors, leads) {
						t.Errorf("none of the nodes %v leads group %d", tc.successors, g)
					}
				}

				c.net.HealAll()
				c.settle()
			})
		})
	}
}

func TestRuleB5EventsWakeOnlyTheirGroups(t *testing.T) {
	inCrowdedCluster(t, func(c *cluster) {
		first, second := c.nodes[1], c.nodes[2]
		first.host.Replica(firstGroup).TransferLeadership(0)
		if woken := second.groupsHeard(3*time.Second, false, ofAGroup); len(woken) != 1 {
			t.Errorf("one hand-over has woken %d groups", len(woken))
		}
		c.nodes[3].kill(0)
		if woken := second.groupsHeard(3*time.Second, false, ofAGroup); len(woken) != 0 {
			t.Errorf("the loss of a follower has woken %d groups", len(woken))
		}
		c.boot(3, dirIDOf(3, 1), vfs.NewCrashableMem())
		if woken := second.groupsHeard(3*time.Second, false, ofAGroup); len(woken) != 0 {
			t.Errorf("a wiped node has woken %d groups", len(woken))
		}
		time.Sleep(liveness.RecheckLeader)
		c.settle() // although the replicas of the old disk never answer
	})
}

// Votes that take longer than two election timeouts still count in the end.
func TestRuleB6SlowElectionIsFinished(t *testing.T) {
	inCluster(t, 2, nil, func(c *cluster) {
		for _, nd := range c.nodes {
			nd.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
				if !ofType(pb.MsgVoteResp)(it) {
					return false
				}
				time.AfterFunc(3*time.Second, func() { nd.replica().postItem(it) })
				return true
			})
		}
		c.create(2)
		c.within(time.Minute, "a leader", func() bool { return c.leads() != nil })
	})
}

// A read ends with a late answer, although it was repeated meanwhile. The answers to those repeats do not end the next
// read (rule 26).
func TestRuleB6SlowReadIsFinished(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		const delay = 2500 * time.Millisecond
		c.create(3)
		c.waitIdle()
		f := c.follower()
		r := f.replica()
		f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			if !ofType(pb.MsgReadIndexResp)(it) {
				return false
			}
			time.AfterFunc(delay, func() { r.postItem(it) })
			return true
		})
		for range 2 {
			began, done := time.Now(), make(chan error, 1)
			r.ReadIndex(began.Add(4*delay), func(_ ident.Index, err error) { done <- err })
			if err := <-done; err != nil || time.Since(began) < delay {
				t.Errorf("the read has ended with %v after %v", err, time.Since(began))
			}
		}
	})
}
