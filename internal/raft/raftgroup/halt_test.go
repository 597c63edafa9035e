package raftgroup

import (
	"errors"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// brittle is a state machine on a disk that may fail its files: writes, or syncs.
type brittle struct {
	StateMachine
	fs   vfs.FS
	bad  *atomic.Pointer[vfs.FS]
	sync bool
	err  error // the operation that fails
	// closed: no call may follow.
	closed *atomic.Bool
	t      *testing.T
}

func (s brittle) RoleChanged(leader ident.NodeID, term ident.Term, _ bool) {
	if s.closed.Load() {
		s.t.Errorf("called with leader %d, term %d, after it was closed", leader, term)
	}
}

func (s brittle) Close() error { s.closed.Store(true); return s.StateMachine.Close() }

func (s brittle) fails() bool { bad := s.bad.Load(); return bad != nil && *bad == s.fs }

func (s brittle) Apply(es []Entry) ([]Result, error) {
	if !s.sync && s.fails() {
		return nil, s.err
	}
	return s.StateMachine.Apply(es)
}

func (s brittle) Capture() (Capture, error) {
	c, err := s.StateMachine.Capture()
	if err == nil && s.sync && s.fails() {
		c = unsynced{c, s.err}
	}
	return c, err
}

type unsynced struct {
	Capture
	err error
}

func (c unsynced) Sync() error { return c.err }

// TestHaltedReplicaVotes: a replica whose files fail has no state machine any more, but its log and its vote serve
// the group until it is replaced. It never leads. (A simulated group of three lost one voter to a wiped disk and
// another to a failed sync, and had no majority left to replace either.)
func TestHaltedReplicaVotes(t *testing.T) {
	for _, what := range []string{"apply", "sync"} {
		t.Run(what, func(t *testing.T) {
			var bad atomic.Pointer[vfs.FS]
			inCluster(t, 4, func(c *cluster) {
				c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
					sm, err := OpenMemory(fs, dir, blob, files)
					return brittle{sm, fs, &bad, what == "sync", syscall.EIO, new(atomic.Bool), t}, err
				}
			}, func(c *cluster) {
				c.create(3)
				c.fill("k", 0, 10)
				hurt := c.leader()
				fs := vfs.FS(hurt.fs)
				bad.Store(&fs)
				if what == "sync" {
					hurt.replica().TakeCheckpoint(nil)
				}
				c.fill("k", 10, 20)
				state := func(want State) func() bool {
					return func() bool { return hurt.replica().Status().State == want }
				}
				c.eventually("it is halted", state(StateHalted))
				c.eventually("another node leads", func() bool { l := c.leads(); return l != nil && l != hurt })
				hurt.ev.mu.Lock()
				if len(hurt.ev.quarantined) != 1 || len(hurt.ev.replace) != 1 {
					t.Errorf("events: %v, %v", hurt.ev.quarantined, hurt.ev.replace)
				}
				hurt.ev.mu.Unlock()
				hurt.ev.wantCorruption(t, CorruptFiles)

				asked := atomic.Int64{} // requests for votes by the halted replica
				from := hurt.replica().ID()
				for _, nd := range c.nodes {
					nd.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
						if it.Kind == raftwire.KindMessage && it.From == from &&
							(it.Message.GetType() == pb.MsgPreVote || it.Message.GetType() == pb.MsgVote) {
							asked.Add(1)
						}
						return false
					})
				}
				lead := c.leader()
				term := lead.replica().Status().Term
				lead.replica().TransferLeadership(hurt.replica().ID())
				<-time.After(3 * time.Second)
				if st := lead.replica().Status(); !st.Serving || st.Term != term {
					t.Errorf("a transfer to the halted one: %+v", st)
				}
				var wiped *node
				for _, nd := range c.nodes {
					if nd != hurt && nd != lead && nd.replica() != nil {
						wiped = nd
					}
				}
				wiped.kill(0)
				c.fill("k", 20, 30) // a majority needs the halted replica
				c.net.Isolate(lead.id)
				c.eventually("the leader is no leader any more", func() bool { return c.leads() == nil })
				<-time.After(10 * time.Second)
				if l := c.leads(); l != nil {
					t.Fatalf("node %d leads", l.id)
				}
				c.net.HealAll()
				c.fill("k", 30, 40) // elected by the halted replica's vote
				if n := asked.Load(); n != 0 || lead != c.leader() {
					t.Fatalf("the halted one asked for %d votes", n)
				}

				fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
				must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
				c.nodes[4].release(testGroup)
				c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 5, ProposeOptions{}, w) })
				at := func(nd *node) int {
					return nd.replica().StateMachine().(brittle).StateMachine.(*MemoryStateMachine).Len()
				}
				c.eventually("the newcomer has it all", func() bool { return at(c.nodes[4]) == 40 })
				applied := hurt.replica().Status().AppliedIndex

				lead = c.leader()
				c.eventually("the leader knows", func() bool {
					i := slices.IndexFunc(lead.replica().Status().Followers,
						func(f Follower) bool { return f.Replica == from })
					return i >= 0 && lead.replica().Status().Followers[i].Halted
				})

				// A restart restores it from its log.
				id, dirID := hurt.id, hurt.dirID
				disk := hurt.kill(0)
				bad.Store(nil)
				hurt = c.boot(id, dirID, disk)
				c.eventually("it has it all", func() bool {
					return at(hurt) == 40 && hurt.replica().Status().AppliedIndex > applied
				})

				c.eventually("the leader knows that too", func() bool {
					return !slices.ContainsFunc(c.leader().replica().Status().Followers,
						func(f Follower) bool { return f.Halted })
				})
			})
		})
	}
}

// TestHaltedLeaderFindsSuccessor: a halted leader finds a voter that takes over, even if the first candidate is
// halted too, or quarantined on a live node.
func TestHaltedLeaderFindsSuccessor(t *testing.T) {
	for _, what := range []string{"halted", "quarantined"} {
		t.Run(what, func(t *testing.T) {
			inCluster(t, 5, nil, func(c *cluster) {
				c.create(5)
				c.fill("k", 0, 10)
				lead, other := c.leader(), c.follower() // the lowest id: with equal logs it is the first candidate
				if what == "halted" {
					other.replica().failApply(syscall.EIO)
				} else {
					other.replica().failLog(syscall.EIO)
				}
				<-time.After(2 * time.Second)
				lead.replica().failApply(syscall.EIO)
				c.within(5*time.Second, "a third one leads", func() bool {
					l := c.leads()
					return l != nil && l != lead && l != other
				})
				c.fill("k", 10, 20)
			})
		})
	}
}

// TestHaltedReplicaForgetsItsLeader: raft refuses to stand for election with a membership change that is not applied,
// and renews the leader's lease each time. A halted replica votes nevertheless when its leader is silent.
func TestHaltedReplicaForgetsItsLeader(t *testing.T) {
	for range 10 { // raft's timeouts are random
		inCluster(t, 4, nil, func(c *cluster) {
			c.create(3)
			c.fill("k", 0, 10)
			lead, hurt := c.leader(), c.follower()
			hurt.replica().failApply(syscall.EIO)
			fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
			must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
			c.nodes[4].release(testGroup)
			c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 5, ProposeOptions{}, w) })
			<-time.After(5 * time.Second)
			lead.replica().failLog(errors.New("it ends, and its node lives on"))
			c.within(8*time.Second, "another one leads", func() bool { l := c.leads(); return l != nil && l != lead })
		})
	}
}
