package raftgroup

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// read lets a client wait at a follower for some time. It reports whether the follower serves at the end.
func read(f *node, d time.Duration) bool {
	for ; d > 0; d -= time.Second {
		f.replica().ServeReaders()
		time.Sleep(min(d, time.Second))
	}
	return f.replica().ServeReaders()
}

// withFollower runs a test on a group of three that has been quiet for a while.
func withFollower(t *testing.T, test func(c *cluster, f *node)) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.converge(5)
		time.Sleep(5 * time.Second)
		test(c, c.follower())
	})
}

// Rule R4: a follower that gets heartbeats but no entries stops to serve, and serves again when it has caught up.
func TestRuleR4FollowerThatLags(t *testing.T) {
	withFollower(t, func(c *cluster, f *node) {
		if !read(f, 10*time.Second) || c.leader().replica().ServeReaders() {
			t.Fatal("a follower must serve readers as a follower, the leader must not")
		}
		f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool { return it.Message.GetType() == pb.MsgApp })
		c.put("missed", "v")
		if read(f, confirmEvery+confirmWithin+time.Second) {
			t.Error("a follower serves that lacks an entry for so long")
		}
		f.setFilter(nil)
		time.Sleep(confirmWithin + time.Second) // without clients: they have gone to the leader
		if !f.replica().ServeReaders() {
			t.Error("the follower does not serve after it has caught up")
		}
	})
}

// Rule R4: an idle follower notices that it is cut off.
func TestRuleR4FollowerWithoutLeader(t *testing.T) {
	withFollower(t, func(c *cluster, f *node) {
		c.net.Kill(f.id)
		if read(f, 5*time.Second) {
			t.Error("a follower serves without a leader")
		}
	})
}

// Rule R4: readers do not keep a group awake.
func TestRuleR4IdleFollowerSendsNothing(t *testing.T) {
	withFollower(t, func(c *cluster, f *node) {
		var asked atomic.Int64
		c.leader().setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			if it.Message.GetType() == pb.MsgReadIndex {
				asked.Add(1)
			}
			return false
		})
		if !read(f, 2*time.Minute) {
			t.Error("an idle follower does not serve")
		}
		if n := asked.Load(); n > int64(2*time.Minute/liveness.RecheckLeader)+2 {
			t.Errorf("%d confirmations in two minutes", n)
		}
	})
}

// Rule R6: a follower with readers applies each entry without a delay, also the first one after an idle time. The other
// follower gets no more messages than before, and neither does this one after its readers have left.
func TestRuleR6FollowerAppliesAtOnce(t *testing.T) {
	withFollower(t, func(c *cluster, f *node) {
		var here, other arrivals
		here.watch(f)
		for _, nd := range c.nodes {
			if nd != f && nd != c.leader() {
				other.watch(nd)
			}
		}
		read(f, time.Second)
		for i := range 20 {
			f.replica().ServeReaders()
			put := c.put(fmt.Sprint("m", i), "v")
			time.Sleep(10 * time.Millisecond)
			if applied := f.replica().Status().AppliedIndex; applied < put.index {
				t.Fatalf("entry %d is committed, the follower has applied %d", put.index, applied)
			}
		}
		if n := other.commits.Load(); n > 3 {
			t.Errorf("the follower without readers got %d appends without entries", n)
		}
		time.Sleep(2 * readersStay)
		here.commits.Store(0)
		c.fill("later", 0, 20)
		if n := here.commits.Load(); n > 3 {
			t.Errorf("%d appends without entries after the readers have left", n)
		}
	})
}

// Rule R6: the messages with a commit index cost the follower no syncs.
func TestRuleR6CommitsAreNotSynced(t *testing.T) {
	withFollower(t, func(c *cluster, f *node) {
		read(f, time.Second)
		before := f.log.Stats().Batches
		for i := range 50 {
			c.put(fmt.Sprint("m", i), "v")
			time.Sleep(5 * time.Millisecond)
		}
		if n := f.log.Stats().Batches - before; n > 60 {
			t.Errorf("%d syncs for 50 entries", n)
		}
	})
}

// Rule R8: the leader stands for election once when a follower fails to which it has sent readers, and only then.
func TestRuleR8NewTermRecallsReaders(t *testing.T) {
	for name, tc := range map[string]struct{ named, silent, returns bool }{
		"killed": {named: true}, "silent": {named: true, silent: true}, "not named": {},
		"restarted": {named: true, returns: true},
	} {
		t.Run(name, func(t *testing.T) {
			withFollower(t, func(c *cluster, f *node) {
				l := c.leader()
				want := l.replica().Status().Term
				if tc.named {
					l.replica().SentReaders(f.id)
					want += 2 // the leader ends its term, and is elected in the next one
				}
				time.Sleep(5 * time.Second)
				if tc.silent {
					l.setFilter(func(from transport.PeerInfo, _ raftwire.Item) bool { return from.Node == f.id })
					f.setFilter(func(transport.PeerInfo, raftwire.Item) bool { return true })
				} else if tc.returns {
					disk := f.kill(100)
					time.Sleep(recallReadersAfter / 4)
					c.boot(f.id, f.dirID, disk)
				} else {
					f.kill(100)
				}
				for _, wait := range []time.Duration{5 * time.Second, time.Minute} {
					time.Sleep(wait)
					if s := l.replica().Status(); s.Term != want || !s.Serving {
						t.Fatalf("after %v: term %d, want %d; serving: %v", wait, s.Term, want, s.Serving)
					}
				}
			})
		})
	}
}

// Rule R8: the loss of a follower leaves no proposal with an unknown outcome, because its client would store it twice.
func TestRuleR8NewTermWaitsForCommits(t *testing.T) {
	withFollower(t, func(c *cluster, f *node) {
		l := c.leader().replica()
		term := l.Status().Term
		l.SentReaders(f.id)
		c.net.SetDelay(20*time.Millisecond, 20*time.Millisecond)
		f.kill(100)

		// Some proposals are always in flight.
		var waiters []waiter
		for range 2 * recallReadersAfter / (10 * time.Millisecond) {
			w := make(waiter, 1)
			l.Propose([]byte("k=v"), ProposeOptions{}, w)
			waiters = append(waiters, w)
			time.Sleep(10 * time.Millisecond)
		}

		for i, w := range waiters {
			if err := (<-w).err; errors.Is(err, ErrLeadershipLost) || (err != nil && i == len(waiters)-1) {
				t.Errorf("proposal %d: %v", i, err)
			}
		}
		if l.Status().Term == term {
			t.Error("no new term has begun")
		}
	})
}
