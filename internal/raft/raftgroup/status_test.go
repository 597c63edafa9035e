package raftgroup

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// Under load, a pass changes only indexes and makes no new Status. Callers see new indexes at once, and those of
// followers one tick later.
func TestStatusIsNotMadeEachPass(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.put("a", "1")
		l := c.leader()
		r := l.replica()
		c.eventually("all keep up", func() bool {
			for _, f := range r.Status().Followers {
				if f.State != liveness.StateReplicate || !f.Alive {
					return false
				}
			}
			return len(r.Status().Followers) == 2
		})
		made, before := 0, r.Status()
		was := r.status.Load()
		for range 50 {
			c.put("a", "2")
			if now := r.status.Load(); now != was {
				made, was = made+1, now
			}
		}
		if made > 5 { // of ticks
			t.Errorf("%d new statuses for 50 entries", made)
		}
		st := r.Status()
		if st.LastIndex != before.LastIndex+50 || st.CommitIndex != st.LastIndex || st.AppliedIndex != st.LastIndex {
			t.Errorf("last %d, commit %d, applied %d, before was %d", st.LastIndex, st.CommitIndex, st.AppliedIndex,
				before.LastIndex)
		}
		asked := time.Now()
		c.eventually("matches", func() bool {
			for _, f := range r.Status().Followers {
				if f.Match != st.LastIndex {
					return false
				}
			}
			return true
		})
		if took := time.Since(asked); took > slowInterval/2 {
			t.Errorf("the indexes of followers were published after %v", took)
		}
	})
}

// The apply worker may finish an entry before the raft worker has ended the pass that commits it.
func TestStatusShowsNoAppliedEntryAsUncommitted(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.put("a", "1")
		l, f := c.leader(), c.follower()
		l.setFilter(func(transport.PeerInfo, raftwire.Item) bool { return true })
		l.proposeAll(1)
		time.Sleep(10 * time.Millisecond)

		seen := make(chan Status)
		l.replica().onRaftWorker(func(r *raftSide, o *raftwire.Outbox) {
			_ = r.rn.Step(&pb.Message{
				Type: pb.MsgAppResp.Enum(), From: new(uint64(f.replica().ID())), To: new(uint64(r.spec.Replica)),
				Term: new(uint64(r.hs.Term)), Index: new(uint64(r.last)),
			})
			r.handleReady(o)
			time.Sleep(time.Millisecond)
			seen <- l.replica().Status()
		})
		if st := <-seen; st.AppliedIndex != st.LastIndex || st.CommitIndex != st.LastIndex {
			t.Errorf("applied %d, commit %d, last %d", st.AppliedIndex, st.CommitIndex, st.LastIndex)
		}
	})
}

// The status of an idle group is exact: no tick corrects it later. The last acknowledgement arrives
// at different times before the group goes idle.
func TestStatusOfIdleGroupIsExact(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.put("a", "1")
		l, f := c.leader(), c.follower()
		var delay atomic.Int64
		l.setFilter(func(from transport.PeerInfo, it raftwire.Item) bool {
			if from.Node == f.id && it.Kind == raftwire.KindMessage && it.Message.GetType() == pb.MsgAppResp {
				time.Sleep(time.Duration(delay.Load()))
			}
			return false
		})
		for d := time.Duration(0); d <= 300*time.Millisecond; d += 10 * time.Millisecond {
			delay.Store(int64(d))
			c.put("a", "2")
			c.waitIdle()
			st := l.replica().Status()
			if len(st.Followers) != 2 || st.AppliedIndex != st.LastIndex || st.CommitIndex != st.LastIndex ||
				!st.Serving {
				t.Fatalf("acknowledged after %v: %+v", d, st)
			}
			for _, fo := range st.Followers {
				level := fo.Match == st.LastIndex && fo.Lag == 0 && fo.LagBytes == 0
				if !level || !fo.Alive || fo.State != liveness.StateReplicate {
					t.Errorf("acknowledged after %v: the last index is %d, the follower %+v", d, st.LastIndex, fo)
				}
			}
			for _, nd := range c.nodes {
				if s := nd.replica().Status(); s.LastIndex != st.LastIndex || s.CommitIndex != st.LastIndex ||
					s.AppliedIndex != st.LastIndex || s.LeaderNode != l.id {
					t.Errorf("acknowledged after %v: the last index is %d, node %d has %+v", d, st.LastIndex, nd.id, s)
				}
			}
		}
	})
}

// A halted follower that restarted counts as halted for some seconds. An idle group does not keep showing it.
func TestStatusOfIdleGroupForgetsHaltedFollower(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		for range 10 {
			l, f := c.leader(), c.follower()
			halted := func() bool {
				return slices.ContainsFunc(l.replica().Status().Followers, func(fo Follower) bool { return fo.Halted })
			}
			f.replica().failApply(errors.New("its files fail"))
			c.eventually("the leader sees it", halted)
			time.Sleep(70 * time.Millisecond)
			c.boot(f.id, f.dirID, f.kill(0))
			c.eventually("it still counts as halted", halted)
			c.waitIdle()
			if halted() {
				t.Errorf("the group is idle, and the leader still shows %+v", l.replica().Status().Followers)
			}
		}
	})
}

// Events that change an idle group's status publish it at once: a node that goes and returns, and a checkpoint.
func TestStatusOfIdleGroupFollowsEvents(t *testing.T) {
	inCluster(t, 3, func(c *cluster) { c.tune = func(o *Options) { o.Policy.KeepEntries = -1 } }, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l, f := c.leader(), c.follower()
		alive := func() bool {
			return !slices.ContainsFunc(l.replica().Status().Followers, func(fo Follower) bool { return !fo.Alive })
		}
		disk := f.kill(0)
		c.within(100*time.Millisecond, "the node is gone", func() bool { return !alive() && l.replica().Alive() == 2 })
		c.waitIdle()
		c.boot(f.id, f.dirID, disk)
		c.within(100*time.Millisecond, "the node is back", func() bool { return alive() && l.replica().Alive() == 3 })
		c.waitIdle()
		done := make(chan error, 1)
		l.replica().TakeCheckpoint(func(_ ident.Index, err error) { done <- err })
		must(t, <-done)
		c.within(100*time.Millisecond, "the checkpoint is shown, and the log is trimmed", func() bool {
			st := l.replica().Status()
			return st.CheckpointIndex == st.LastIndex && st.FirstIndex == st.LastIndex+1
		})
	})
}

// A duration lies in the first bucket whose bound is not below it.
func TestTimingBuckets(t *testing.T) {
	for i := range TimingBuckets - 2 {
		lo, hi := TimingBound(i), TimingBound(i+1)
		if lo >= hi {
			t.Fatalf("bound %d is %v, the next %v", i, lo, hi)
		}
		for d, want := range map[time.Duration]int{lo: i, lo + 1: i + 1, hi: i + 1} {
			if got := timingBucket(d); got != want {
				t.Errorf("%v lies in bucket %d, want %d (bounds %v and %v)", d, got, want, lo, hi)
			}
		}
	}
	var tm timing
	for _, d := range []time.Duration{0, time.Nanosecond, 3 * time.Microsecond, time.Millisecond, time.Hour} {
		tm.observe(d)
	}
	v := tm.get()
	if v.Count != 5 || v.Max != time.Hour || v.Buckets[0] != 2 || v.Buckets[TimingBuckets-1] != 1 {
		t.Errorf("%+v", v)
	}
}
