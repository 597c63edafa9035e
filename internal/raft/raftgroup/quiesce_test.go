package raftgroup

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// waitIdle waits until every replica of the test group is idle.
func (c *cluster) waitIdle() {
	c.t.Helper()
	c.eventually("all are idle", c.allIdle)
}

func (c *cluster) allIdle() bool {
	for _, nd := range c.nodes {
		if r := nd.replica(); r != nil && !r.Status().Idle {
			return false
		}
	}
	return true
}

// within fails unless ok comes true in d of the bubble's clock: less than liveness.RecheckLeader, so that no replica
// wakes by itself.
func (c *cluster) within(d time.Duration, what string, ok func() bool) time.Duration {
	c.t.Helper()
	for start := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		if ok() {
			return time.Since(start)
		}
		if time.Since(start) > d {
			for _, nd := range c.nodes {
				c.t.Logf("node %d: resting %v, %+v", nd.id, nd.replica().Status().Idle, nd.replica().Status())
			}
			c.t.Fatalf("not in %v: %s", d, what)
		}
	}
}

// counts counts the messages that replicas send to nd until stop is called.
func (nd *node) counts() (stop func() int) {
	var n atomic.Int64
	nd.setTap(func(_ transport.PeerInfo, frame []byte) {
		_, _ = raftwire.Decode(frame, func(it raftwire.Item) {
			if it.To != 0 {
				n.Add(1)
			}
		})
	})
	return func() int { nd.setTap(nil); return int(n.Load()) }
}

// Rule 30: an idle group sends nothing, and continues as before when there is work.
func TestRule30IdleGroupRests(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		term := c.leader().replica().Status().Term
		var stops []func() int
		for _, nd := range c.nodes {
			stops = append(stops, nd.counts())
			nd.replica().toRaft.raise(flagCampaign) // like a timer that was set before there was a leader
		}
		time.Sleep(15 * time.Second)
		for _, stop := range stops {
			if n := stop(); n != 0 {
				t.Errorf("an idle group sent %d messages in 15 s", n)
			}
		}
		start := time.Now()
		c.fill("k", 5, 10)
		if d := time.Since(start); d > 20*time.Millisecond {
			t.Errorf("writes to an idle group took %v", d)
		}
		c.converge(10)
		c.waitIdle()
		if got := c.leader().replica().Status().Term; got != term {
			t.Errorf("term %d, before it was idle %d", got, term)
		}
	})
}

// A group with an occasional entry is idle between entries and sends few other messages: no follower has to ask its
// leader to wake, also when a follower applies slowly.
func TestRule30SparseEntries(t *testing.T) {
	for _, slow := range []time.Duration{0, 250 * time.Millisecond} {
		t.Run(slow.String(), func(t *testing.T) {
			var applying atomic.Int64
			inCluster(t, 3, func(c *cluster) {
				c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
					sm, err := OpenMemory(fs, dir, blob, files)
					m, _ := sm.(*MemoryStateMachine)
					return slowly{m, &applying}, err
				}
			}, func(c *cluster) {
				c.create(3)
				c.fill("k", 0, 5)
				c.waitIdle()
				applying.Store(int64(slow))
				var said, asked atomic.Int64
				for _, nd := range c.nodes {
					nd.setTap(func(_ transport.PeerInfo, frame []byte) {
						_, _ = raftwire.Decode(frame, func(it raftwire.Item) {
							if it.To != 0 {
								said.Add(1)
							}
							if it.Kind == raftwire.KindStatus && it.Code == raftwire.WakeRequest {
								asked.Add(1)
							}
						})
					})
				}
				const n = 15
				for i := range n {
					c.put(fmt.Sprint("s", i), "v")
					if i == 0 && slow == 0 {
						// shifts the ticks, so that raft's checks of the quorum fall on each tick of an entry
						time.Sleep(100 * time.Millisecond)
						c.put("between", "v")
					}
					c.within(2*liveness.IdleAfter*100*time.Millisecond+2*slow, "all are idle", c.allIdle)
					time.Sleep(time.Second)
				}
				// Each follower gets the entry, a heartbeat and the request to quiesce, and sends one answer.
				// Heartbeats follow while the leader applies.
				if most := 2 * (5 + 2*int64(slow/(100*time.Millisecond))) * (n + 1); said.Load() > most ||
					asked.Load() > 0 {
					t.Errorf("%d messages for %d entries, %d of them questions", said.Load(), n, asked.Load())
				}
			})
		})
	}
}

// slowly applies slowly.
type slowly struct {
	*MemoryStateMachine
	takes *atomic.Int64
}

func (m slowly) Apply(es []Entry) ([]Result, error) {
	time.Sleep(time.Duration(m.takes.Load()))
	return m.MemoryStateMachine.Apply(es)
}

// A group with one replica becomes idle too. A group with Priority never does.
func TestRule30SoleAndPriority(t *testing.T) {
	inCluster(t, 1, nil, func(c *cluster) {
		c.create(1)
		s := specFor(members(1)[0], members(1))
		s.Group = 8
		s.Replica = 80
		s.Key = "bb-0"
		s.Priority = true
		s.Members = []Member{{Replica: 80, Node: 1, DirectoryID: dirIDOf(1, 0)}}
		must(t, c.nodes[1].host.Create([]Spec{s}))
		c.nodes[1].release(8)
		c.waitIdle()
		time.Sleep(10 * time.Second)
		if c.nodes[1].host.Replica(8).Status().Idle {
			t.Error("a replica with priority is idle")
		}
	})
	inCluster(t, 3, func(c *cluster) { c.tune = func(o *Options) { o.NeverQuiesce = o.Node == 2 } }, func(c *cluster) {
		c.create(3)
		c.leader()
		c.fill("k", 0, 5)
		time.Sleep(10 * time.Second)
		for _, nd := range c.nodes {
			if nd.replica().Status().Idle {
				t.Errorf("node %d is idle though node 2 never is", nd.id)
			}
		}
	})
}

// No group becomes idle with a member on a node that sends no node heartbeats, as nodes of an older release do.
func TestRule30NotWithoutHeartbeats(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		for _, nd := range c.nodes {
			if nd.id != 3 {
				nd.setFilter(func(from transport.PeerInfo, it raftwire.Item) bool {
					return from.Node == 3 && it.To == 0
				})
			}
		}
		c.fill("k", 0, 5)
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			for _, nd := range c.nodes {
				if nd.replica().Status().Idle {
					t.Fatalf("node %d is idle", nd.id)
				}
			}
		}
	})
}

// The leader's node dies while the group is idle: the election is as fast as in a busy group.
func TestRule30LeaderDies(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		for range 3 {
			c.waitIdle()
			l := c.leader()
			disk := l.kill(0)
			c.within(600*time.Millisecond, "a new leader", func() bool { return c.leads() != nil })
			c.waitIdle() // without the dead node
			c.boot(l.id, l.dirID, disk)
			c.within(time.Second, "the returned node knows the leader", func() bool {
				return c.nodes[l.id].replica().Status().LeaderNode == c.leads().id
			})
		}
		c.put("end", "1")
		c.converge(6)
	})
}

// All messages to and from an idle leader are lost. It must step down, and the others must elect another (tried:
// without ticks it stays leader).
func TestRule30CutOffLeaderStepsDown(t *testing.T) {
	for _, way := range []string{"both ways", "from it", "to it", "by the ends of its connections"} {
		t.Run(way, func(t *testing.T) {
			inCluster(t, 3, nil, func(c *cluster) {
				c.create(3)
				c.fill("k", 0, 5)
				c.waitIdle()
				old := c.leader()
				for id := range c.nodes {
					switch {
					case id == old.id:
					case way == "by the ends of its connections":
						c.net.Partition(id, old.id)
					default:
						c.net.Drop(old.id, id, way != "to it")
						c.net.Drop(id, old.id, way != "from it")
					}
				}
				// Silence is nearly an election timeout; then raft's own one to two of them.
				c.within(3*time.Second+200*time.Millisecond, "the old leader steps down",
					func() bool { return !old.replica().IsLeader() })
				// votes may split
				c.within(8*time.Second, "another one leads", func() bool {
					l := c.leads()
					return l != nil && l != old
				})
				c.net.HealAll()
				c.put("after", "1")
				c.converge(6)
				c.waitIdle()
			})
		})
	}
}

// Only one follower loses contact with the idle leader: the leader stays.
func TestRule30CutOffFollower(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l, f := c.leader(), c.follower()
		c.net.Drop(l.id, f.id, true)
		c.within(2*time.Second, "the leader wakes", func() bool { return !l.replica().Status().Idle })
		time.Sleep(5 * time.Second)
		if c.leads() != l || l.replica().Status().Idle {
			t.Errorf("leader %v, resting %v", c.leads(), l.replica().Status().Idle)
		}
		c.net.HealAll()
		c.fill("k", 5, 6)
		c.converge(6)
		c.waitIdle()
	})
}

// Only the leader's replica ends, its node lives on: its followers learn it from the raised epoch.
func TestRule30LeaderIsQuarantined(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l := c.leader()
		l.replica().failLog(errors.New("a file of it cannot be read"))
		// They learn it from a node heartbeat. Then raft's election timeout runs, and again if both voted for
		// themselves. Without the node heartbeat they would wake after more than a minute.
		c.within(10*time.Second, "another one leads", func() bool { n := c.leads(); return n != nil && n != l })
	})
}

// Only a follower's replica ends, its node lives on. The leader finds out when it wakes by itself, and stays awake.
func TestRule30FollowerIsQuarantined(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l, f := c.leader(), c.follower()
		f.replica().failLog(errors.New("a file of it cannot be read"))
		time.Sleep(liveness.RecheckLeader + 10*time.Second)
		if c.leads() != l || l.replica().Status().Idle {
			t.Errorf("leader %v, idle: %v", c.leads(), l.replica().Status().Idle)
		}
	})
}

// The leader steps down while its followers are idle, and none of its messages reaches them.
func TestRule30EpochIsEnough(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l, f := c.leader(), c.follower()
		for _, nd := range c.nodes {
			nd.setFilter(func(from transport.PeerInfo, it raftwire.Item) bool {
				return from.Node == l.id && it.To != 0
			})
		}
		before := l.host.monitor.Epoch()
		l.replica().onRaftWorker(func(_ *raftSide, _ *raftwire.Outbox) {
			// As if a candidate with a higher term had answered.
			id, from, term := uint64(l.replica().ID()), uint64(f.replica().ID()), uint64(l.replica().raft.hs.Term)+1
			_ = l.replica().raft.rn.Step(&pb.Message{Type: pb.MsgAppResp.Enum(), From: &from, To: &id, Term: &term})
		})
		c.within(time.Second, "everybody wakes", func() bool {
			for _, nd := range c.nodes {
				if nd.replica().Status().Idle {
					return false
				}
			}
			return true
		})
		if l.host.monitor.Epoch() == before {
			t.Error("the epoch was not raised")
		}
		for _, nd := range c.nodes {
			nd.setFilter(nil)
		}
		c.put("after", "1")
		c.waitIdle()
	})
}

// The request to quiesce reaches only one follower. The other asks the leader to wake, and no election follows.
func TestRule30RequestIsLost(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		f := c.follower()
		var lost, asked atomic.Int32
		f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			drop := it.Kind == raftwire.KindQuiesce && lost.Load() < 3
			if drop {
				lost.Add(1)
			}
			return drop
		})
		l := c.leader()
		term := l.replica().Status().Term
		l.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			if it.Kind == raftwire.KindStatus && it.Code == raftwire.WakeRequest {
				asked.Add(1)
			}
			return false
		})
		c.fill("k", 0, 5)
		c.within(5*time.Second, "all are idle in the end", func() bool { return lost.Load() == 3 && c.allIdle() })
		if asked.Load() < 3 || c.leads() != l || l.replica().Status().Term != term {
			t.Errorf("asked %d times; leader %v of term %d, was %d", asked.Load(), c.leads(), l.replica().Status().Term,
				term)
		}
	})
}

// No replica becomes idle while a connected member lacks entries, although the member answers heartbeats.
func TestRule30FollowerIsBehind(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l, f := c.leader(), c.follower()
		f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			return it.Kind == raftwire.KindMessage && len(it.Message.GetEntries()) > 0
		})
		c.put("more", "1")
		for range 50 {
			time.Sleep(100 * time.Millisecond)
			if l.replica().Status().Idle {
				t.Fatal("the leader is idle")
			}
		}
		f.setFilter(nil)
		c.converge(6)
		c.waitIdle()
	})
}

// A follower obeys only a request to quiesce that fits in every respect.
func TestRule30RequestMustFit(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.converge(5)
		l, f := c.leader(), c.follower()
		// The leader's own requests do not arrive: only the test's do.
		f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool { return it.Kind == raftwire.KindQuiesce })
		time.Sleep(time.Second)
		st := l.replica().Status()
		request := raftwire.Item{
			Kind:   raftwire.KindQuiesce,
			Group:  testGroup,
			From:   st.Replica,
			To:     f.replica().ID(),
			Source: &raftwire.Source{Node: l.id, DirectoryID: l.dirID},
			Term:   st.Term,
			Index:  st.LastIndex,
			Epoch:  l.host.monitor.Epoch(),
		}
		obeys := func(it raftwire.Item) bool {
			var idle bool
			done := make(chan struct{})
			f.replica().postItem(it)
			time.Sleep(time.Millisecond)
			idle = f.replica().Status().Idle
			f.replica().onRaftWorker(func(_ *raftSide, _ *raftwire.Outbox) { close(done) }) // and awake again
			<-done
			return idle
		}
		// it may be idle because of an earlier request
		obeys(raftwire.Item{
			Kind: raftwire.KindStatus, Group: testGroup, From: st.Replica, To: f.replica().ID(), Source: request.Source,
		})
		for what, change := range map[string]func(*raftwire.Item){
			"an older term":         func(it *raftwire.Item) { it.Term-- },
			"a later term":          func(it *raftwire.Item) { it.Term++ },
			"an earlier last index": func(it *raftwire.Item) { it.Index-- },
			"a later last index":    func(it *raftwire.Item) { it.Index++ },
			"an epoch not heard":    func(it *raftwire.Item) { it.Epoch++ },
			"no epoch":              func(it *raftwire.Item) { it.Epoch = 0 },
			"another sender":        func(it *raftwire.Item) { it.From++ },
		} {
			it := request
			change(&it)
			if obeys(it) {
				t.Errorf("it obeys a request with %s", what)
			}
		}
		if !obeys(request) {
			t.Error("it does not obey a request that fits")
		}
	})
}

// A follower of an idle group restarts. It learns of the leader at once, and the leader stays awake until then.
func TestRule30RestartedFollowerIsHeard(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l, f := c.leader(), c.follower()
		disk := f.kill(0)
		c.within(5*time.Second, "the others are idle", c.allIdle)
		c.hold = true // released later than it is connected
		nd := c.boot(f.id, f.dirID, disk)
		time.Sleep(3 * time.Second)
		if l.replica().Status().Idle {
			t.Error("the leader is idle though a member has sent nothing")
		}
		nd.release(testGroup)
		c.within(300*time.Millisecond, "it knows the leader", func() bool {
			return nd.replica().Status().LeaderNode == l.id
		})
		c.waitIdle()
	})
}
