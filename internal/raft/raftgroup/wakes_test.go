package raftgroup

import (
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// Reads in an idle group: followers and leader answer, but a leader that is cut off does not.
func TestRule30ReadsWake(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l := c.leader()
		read := func(nd *node, d time.Duration) error {
			done := make(chan error, 1)
			nd.replica().ReadIndex(time.Now().Add(d), func(_ ident.Index, err error) { done <- err })
			return <-done
		}
		for _, nd := range c.nodes {
			c.waitIdle()
			must(t, read(nd, time.Second))
		}
		c.waitIdle()
		for id := range c.nodes {
			c.net.Drop(id, l.id, true)
			c.net.Drop(l.id, id, true)
		}
		start := time.Now()
		if err := read(l, 400*time.Millisecond); err == nil || time.Since(start) > 600*time.Millisecond {
			t.Errorf("a cut-off leader answered a read with %v after %v", err, time.Since(start))
		}
	})
}

// A proposal to an idle group wakes it, so that ticks end the proposal at its deadline.
func TestRule30ProposalsWake(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l := c.leader()
		c.net.Isolate(l.id)
		start := time.Now()
		got := l.propose("late=1", ProposeOptions{Deadline: start.Add(400 * time.Millisecond)})
		if took := time.Since(start); took > 600*time.Millisecond {
			t.Errorf("a cut-off leader answered with %v after %v", got.err, took)
		}
		isErr(t, got.err, ErrTimeout)
	})
}

// A checkpoint that is pinned for another node keeps the log behind it: the group becomes idle only after the pin has
// ended and the log is trimmed.
func TestRule30PinsEndFirst(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		l := c.leader()
		done := make(chan error, 1)
		l.replica().TakeCheckpoint(func(_ ident.Index, err error) { done <- err })
		must(t, <-done)
		c.waitIdle()
		p, err := l.srv.Pin(testGroup, l.replica().ID(), checkpoint.GenDir(l.replica().dir.Path(), 1), c.follower().id)
		must(t, err)
		c.put("k5", "v")
		<-time.After(10 * time.Second)
		if l.replica().Status().Idle {
			t.Error("the leader is idle while a checkpoint is pinned")
		}
		l.srv.Unpin(p.ID)
		c.waitIdle()
	})
}

// An idle leader that must hand over wakes, because raft counts its successor's time in ticks.
func TestRule30TransferWakes(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l, f := c.leader(), c.follower()
		f.setFilter(func(transport.PeerInfo, raftwire.Item) bool { return true })
		l.replica().TransferLeadership(f.replica().ID())
		c.within(50*time.Millisecond, "the leader wakes", func() bool { return !l.replica().Status().Idle })
		f.setFilter(nil)
		c.put("after", "1")
		c.waitIdle()
	})
}

// The membership of an idle group changes. The group becomes idle again with the newcomer, and wakes for it.
func TestRule30MembershipChanges(t *testing.T) {
	inCluster(t, 4, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l, f := c.leader(), c.follower()
		fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
		must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
		c.nodes[4].release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 1, ProposeOptions{}, w) })
		c.eventually("the learner has it", func() bool { return c.nodes[4].sm().Len() == 5 })
		c.waitIdle()
		c.change(func(l *Replica, w Waiter) { l.ReplaceVoter(fresh, f.replica().ID(), 2, ProposeOptions{}, w) })
		must(t, f.host.Remove(f.replica().ID()))
		c.put("after", "1")
		c.waitIdle()
		l.kill(0)
		c.within(600*time.Millisecond, "a new leader", func() bool { return c.leads() != nil })
		c.put("end", "1")
	})
}

// The last resort: all are idle, and no event reports that the leader is gone. They wake by themselves.
func TestRule30WakesByItself(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l := c.leader()
		stop := c.follower().counts()
		time.Sleep(35 * time.Second)
		if n := stop(); n == 0 {
			t.Error("the leader did not wake by itself in 35 s")
		}
		c.waitIdle()
		// As if its end were in no list of resignations.
		done := make(chan struct{})
		l.replica().onRaftWorker(func(_ *raftSide, _ *raftwire.Outbox) { l.replica().raft.ledTerm = 0; close(done) })
		<-done
		l.replica().failLog(errors.New("gone"))
		c.within(liveness.RecheckFollower+20*time.Second, "another one leads", func() bool {
			n := c.leads()
			return n != nil && n != l
		})
	})
}

// Periodic checkpoints wake an idle group.
func TestRule30CheckpointsComeDue(t *testing.T) {
	inCluster(t, 3, func(c *cluster) { c.tune = func(o *Options) { o.Policy.Interval = 5 * time.Second } },
		func(c *cluster) {
			c.create(3)
			c.fill("k", 0, 5)
			c.waitIdle()
			c.within(8*time.Second, "a checkpoint each", func() bool {
				for _, nd := range c.nodes {
					if nd.replica().Status().CheckpointIndex < 6 {
						return false
					}
				}
				return true
			})
			c.waitIdle()
		})
}

// A snapshot offered to a member that was removed is forgotten, and the group becomes idle.
func TestRule30OfferToRemovedMember(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		r := c.leader().replica()
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.offers.Begin(&pb.Message{To: new(uint64(99))}) })
		c.within(10*time.Second, "all are idle", c.allIdle)
	})
}
