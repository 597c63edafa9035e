package raftgroup

import (
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// change proposes a membership change at the leader until it is applied.
func (c *cluster) change(do func(l *Replica, w Waiter)) {
	c.t.Helper()
	c.eventually("membership change", func() bool {
		l := c.leads()
		if l == nil {
			return false
		}
		w := make(waiter, 1)
		do(l.replica(), w)
		got := <-w
		if got.err != nil && !errors.Is(got.err, ErrConfChangeRefused) && !errors.Is(got.err, ErrNotLeader) {
			c.t.Fatal(got.err)
		}
		return got.err == nil
	})
}

// refused proposes a change until raft has no other pending, and expects an error.
func (c *cluster) refused(want error, do func(l *Replica, w Waiter)) {
	c.t.Helper()
	c.eventually("a change to be judged", func() bool {
		w := make(waiter, 1)
		do(c.leader().replica(), w)
		got := <-w
		if errors.Is(got.err, ErrConfChangeRefused) {
			return false
		}
		isErr(c.t, got.err, want)
		return true
	})
}

// Rule 22: a change of an older generation has no effect, on any replica.
func TestRule22StaleGenerationIsRefused(t *testing.T) {
	inCluster(t, 4, nil, func(c *cluster) {
		c.create(3)
		fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
		must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
		c.nodes[4].release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 9, ProposeOptions{}, w) })
		c.refused(ErrStaleGeneration, func(l *Replica, w Waiter) {
			l.ProposeConfChange(ConfChange{Generation: 8, Remove: []ident.ReplicaID{11}}, ProposeOptions{}, w)
		})
		c.change(func(l *Replica, w Waiter) { l.ReplaceVoter(fresh, 11, 9, ProposeOptions{}, w) })
		c.eventually("joint configuration left", func() bool { return len(c.leader().replica().Status().Members) == 3 })
		// The entry that leaves it has no generation: the group keeps its own.
		c.refused(ErrStaleGeneration, func(l *Replica, w Waiter) {
			l.ProposeConfChange(ConfChange{Generation: 8, Remove: []ident.ReplicaID{12}}, ProposeOptions{}, w)
		})
		// The same change again would turn a voter into a learner.
		c.refused(ErrStaleGeneration, func(l *Replica, w Waiter) { l.AddLearner(fresh, 9, ProposeOptions{}, w) })
		// As an explicit demotion it is done.
		c.change(func(l *Replica, w Waiter) {
			l.ProposeConfChange(ConfChange{Generation: 9, Demote: []ident.ReplicaID{99}}, ProposeOptions{}, w)
		})
		c.put("a", "1")
		c.eventually("a learner again", func() bool { return c.nodes[4].replica().Status().Role == RoleLearner })
		c.eventually("the newcomer has the write", func() bool { return c.nodes[4].sm().Len() == 1 })
	})
}

// Rule 22: the replicas of a cancelled move leave the group, unless they vote already. After that, no change of an
// older generation can add them again, also if none of them had joined.
func TestRule22Withdraw(t *testing.T) {
	inCluster(t, 5, nil, func(c *cluster) {
		c.create(3)
		var fresh []Member
		for n := ident.NodeID(4); n <= 5; n++ {
			m := Member{Replica: ident.ReplicaID(95 + n), Node: n, DirectoryID: dirIDOf(n, 0)}
			must(t, c.nodes[n].host.Create([]Spec{specFor(m, nil)}))
			c.nodes[n].release(testGroup)
			fresh = append(fresh, m)
		}
		propose := func(cc ConfChange) func(l *Replica, w Waiter) {
			return func(l *Replica, w Waiter) { l.ProposeConfChange(cc, ProposeOptions{}, w) }
		}
		members := func(n int) {
			t.Helper()
			c.eventually(fmt.Sprintf("%d members", n), func() bool {
				return len(c.leader().replica().Status().Members) == n
			})
		}
		c.change(propose(ConfChange{Generation: 3, AddLearner: fresh}))
		members(5)
		c.change(propose(ConfChange{Generation: 4, Withdraw: fresh}))
		members(3)
		c.refused(ErrStaleGeneration, propose(ConfChange{Generation: 3, AddVoter: fresh}))
		c.change(propose(ConfChange{Generation: 5, Withdraw: fresh})) // none of them is in the group
		c.refused(ErrStaleGeneration, propose(ConfChange{Generation: 4, AddLearner: fresh}))
		c.change(propose(ConfChange{Generation: 6})) // a move that only removes replicas
		c.refused(ErrStaleGeneration, propose(ConfChange{Generation: 5, Remove: []ident.ReplicaID{12}}))
		c.change(propose(ConfChange{Generation: 6, AddVoter: fresh, Remove: []ident.ReplicaID{12}}))
		members(4)
		c.refused(ErrStaleGeneration, propose(ConfChange{Generation: 7, Withdraw: fresh}))
		members(4)
		c.put("a", "1")
	})
}

// Rule 22: a group without traffic leaves its joint configuration.
func TestRule22IdleGroupLeavesJoint(t *testing.T) {
	inCluster(t, 4, nil, func(c *cluster) {
		c.create(3)
		c.leader()
		fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
		must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
		c.nodes[4].release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.ReplaceVoter(fresh, 12, 3, ProposeOptions{}, w) })
		c.eventually("three members", func() bool {
			l := c.leads()
			return l != nil && len(l.replica().Status().Members) == 3 && len(c.nodes[4].replica().Status().Members) == 3
		})
	})
}

// A leader that is removed gets a successor at once.
func TestRemovedLeaderIsFollowedSoon(t *testing.T) {
	inCluster(t, 4, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
		must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
		c.nodes[4].release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 1, ProposeOptions{}, w) })
		c.eventually("caught up", func() bool { return c.nodes[4].sm().Len() == 5 })
		l := c.leader()
		start := time.Now()
		c.change(func(r *Replica, w Waiter) { r.ReplaceVoter(fresh, l.replica().ID(), 1, ProposeOptions{}, w) })
		c.eventually("another leads", func() bool { o := c.leads(); return o != nil && o != l })
		if took := time.Since(start); took > 600*time.Millisecond {
			t.Fatalf("after %v", took)
		}
		c.put("more", "1")
	})
}

// Raft drops its proposal to leave a joint configuration during a hand-over. The change ends without a further entry.
func TestJointChangeEndsAfterAFailedHandOver(t *testing.T) {
	inCluster(t, 4, nil, func(c *cluster) {
		c.create(3)
		leader, successor := c.leader().replica(), c.follower()
		fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
		must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
		c.nodes[4].release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 9, ProposeOptions{}, w) })
		time.Sleep(5 * time.Second)

		successor.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			return it.Message.GetType() == pb.MsgTimeoutNow
		})
		old, entered := successor.replica().ID(), make(waiter, 1)
		leader.onRaftWorker(func(*raftSide, *raftwire.Outbox) { // the next pass takes both
			leader.ReplaceVoter(fresh, old, 9, ProposeOptions{}, entered)
			leader.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.handover.transfer(old) })
		})
		must(t, (<-entered).err)

		time.Sleep(10 * time.Second)
		if st := leader.Status(); st.Changing || len(st.Members) != 3 {
			t.Errorf("%+v", st)
		}
	})
}
