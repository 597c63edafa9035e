package group

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/raft/raftgroup"
)

// A rebalance timeout of 0 ends the wait for static members that are away at once, time and again.
func TestAbsentStaticMembersSpinNothing(t *testing.T) {
	s := newShard(t, 1, Options{InitialDelay: -1})
	n := s.nodes[0]
	defer n.c.Close()
	meta := &Group{ID: "g", Version: 1, Generation: 4, ProtocolType: "consumer", Protocol: "range", Leader: "a"}
	for _, id := range []string{"a", "b"} {
		meta.Members = append(meta.Members, Member{ID: id, InstanceID: str("i" + id), SessionMs: 600_000})
	}
	n.sm.st.put(meta)
	s.lead, s.term = 0, 1
	n.sm.RoleChanged(1, 1, true)
	for !n.c.Ready() {
		time.Sleep(time.Millisecond)
	}
	if code := leave(n.c, "a", nil); code != errFenced && code != 0 {
		t.Fatal(code)
	}
	time.Sleep(300 * time.Millisecond) // of real time: synctest's would stand still
	n.c.shard.Do(func() {
		if g := n.c.groups["g"]; g.state != PreparingRebalance || g.joinSeq > 2 {
			t.Errorf("%s: %d deadlines in 300 ms", g.state, g.joinSeq)
		}
	})
}

// TestStaticMemberComesBack restarts the two members of a consumer group. A restart changes the
// generation and the partitions in a subscription, and causes no rebalance.
func TestStaticMemberComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		lead, follow, gen := staticPair(t, c)
		// The follower restarts: same instance, no member id. The other members notice nothing.
		for version := int16(5); version <= 9; version++ {
			back := join(t, c, subscribe(version, "", str("follower"), subscription(7, "a", "b"))).get()
			follows := back.LeaderID == lead && len(back.Members) == 0 && !back.SkipAssignment
			if !follows || back.ErrorCode != 0 || back.Generation != gen || back.MemberID == follow {
				t.Fatalf("version %d: %+v", version, back)
			}
			if r := syncGroup(t, c, back.MemberID, gen, nil).get(); string(r.MemberAssignment) != "B" {
				t.Fatalf("version %d: %+v", version, r)
			}
		}
		hb := kmsg.NewPtrHeartbeatRequest()
		hb.Version = 4
		hb.Group = "g"
		hb.MemberID = follow
		hb.InstanceID = str("follower")
		hb.Generation = gen
		c.Heartbeat(context.Background(), hb, func(r *kmsg.HeartbeatResponse) {
			if r.ErrorCode != errFenced {
				t.Errorf("its former self: %d", r.ErrorCode)
			}
		})
		for version := int16(5); version <= 9; version++ {
			leaderRestarts(t, c, version, gen)
		}
	})
}

// staticPair brings two static members into a stable consumer group with assignments A and B.
func staticPair(t *testing.T, c *Coordinator) (lead, follow string, generation int32) {
	t.Helper()
	a := join(t, c, subscribe(9, "", str("leader"), subscription(1, "a", "b")))
	b := join(t, c, subscribe(9, "", str("follower"), subscription(1, "b", "a")))
	ra, rb := a.get(), b.get()
	if ra.ErrorCode != 0 || ra.LeaderID != ra.MemberID {
		t.Fatalf("%+v", ra)
	}
	sb := syncGroup(t, c, rb.MemberID, ra.Generation, nil)
	syncGroup(t, c, ra.MemberID, ra.Generation, map[string]string{ra.MemberID: "A", rb.MemberID: "B"}).get()
	sb.get()
	return ra.MemberID, rb.MemberID, ra.Generation
}

// leaderRestarts checks the answer to the leader. It must keep the assignment: version 9 asks it to,
// older versions name another leader.
func leaderRestarts(t *testing.T, c *Coordinator, version int16, gen int32) {
	t.Helper()
	back := join(t, c, subscribe(version, "", str("leader"), subscription(6, "b", "a"))).get()
	leads := back.LeaderID == back.MemberID
	members := 0
	if leads {
		members = 2
	}
	if leads != (version >= 9) || back.SkipAssignment != leads || len(back.Members) != members {
		t.Fatalf("version %d: %+v", version, back)
	}
	if back.ErrorCode != 0 || back.Generation != gen {
		t.Fatalf("version %d: %+v", version, back)
	}
	if r := syncGroup(t, c, back.MemberID, gen,
		map[string]string{back.MemberID: "ignored"}).get(); string(r.MemberAssignment) != "A" {
		t.Fatalf("version %d: %+v", version, r)
	}
}

// TestStaticMemberWithOtherTopics: partitions of a new topic belong to no member before a rebalance.
func TestStaticMemberWithOtherTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		lead, _, gen := staticPair(t, c)
		back := join(t, c, subscribe(9, "", str("follower"), subscription(1, "a", "b", "new")))
		if _, ok := back.now(); ok || groupStateOf(c) != PreparingRebalance {
			t.Fatal("no rebalance")
		}
		other := join(t, c, subscribe(9, lead, str("leader"), subscription(1, "a", "b"))).get()
		if back.get().Generation != gen+1 || other.Generation != gen+1 {
			t.Fatalf("%+v", other)
		}
		if code := leave(c, "", str("follower")); code != 0 {
			t.Fatalf("leave by instance: %d", code)
		}
	})
}

// TestStaticMemberComesBackBeforeARebalance: a member that waits for its new id takes part in a
// rebalance that begins in the meantime.
func TestStaticMemberComesBackBeforeARebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		lead, _, gen := staticPair(t, c)
		s.set(func() { s.hold = true })
		back := join(t, c, subscribe(9, "", str("follower"), subscription(1, "a", "b")))
		synctest.Wait()
		other := join(t, c, subscribe(9, lead, str("leader"), subscription(1, "a", "b")))
		s.release()
		if r, o := back.get(), other.get(); r.ErrorCode != 0 || r.Generation != gen+1 || o.Generation != gen+1 ||
			len(o.Members) != 2 {
			t.Fatalf("%+v", r)
		}
	})
}

// TestStaticMemberComesBackWithoutStorage: the id could not be replicated, so the member tries again.
func TestStaticMemberComesBackWithoutStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		_, _, gen := staticPair(t, c)
		s.set(func() { s.fail = raftgroup.ErrTimeout })
		if r := join(t, c, subscribe(9, "", str("follower"),
			subscription(1, "a", "b"))).get(); r.ErrorCode != errNotAvailable {
			t.Fatalf("%+v", r)
		}
		s.set(func() { s.fail = nil })
		if r := join(t, c, subscribe(9, "", str("follower"), subscription(1, "a", "b"))).get(); r.ErrorCode != 0 ||
			r.Generation != gen {
			t.Fatalf("%+v", r)
		}
	})
}

func TestStaticMemberThatWaitsIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: time.Minute})
		defer s.close()
		c := s.elect(0)
		first := join(t, c, joinReq(9, "", str("i")))
		time.Sleep(20 * time.Second) // longer than a session, which does not end while the member waits
		second := join(t, c, joinReq(9, "", str("i")))
		if r := first.get(); r.ErrorCode != errFenced {
			t.Fatalf("its former self: %d", r.ErrorCode)
		}
		if r := second.get(); r.ErrorCode != 0 || len(r.Members) != 1 {
			t.Fatalf("%+v", r)
		}
	})
}

func TestStaticMemberChangeIsReplicatedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 2, Options{InitialDelay: -1})
		defer s.close()
		c := s.elect(0)
		r := join(t, c, joinReq(9, "", str("i"))).get()
		syncGroup(t, c, r.MemberID, r.Generation, map[string]string{r.MemberID: "x"}).get()
		s.set(func() { s.hold = true })
		back := join(t, c, joinReq(9, "", str("i")))
		if _, ok := back.now(); ok {
			t.Fatal("told before it was replicated")
		}
		s.release()
		id := back.get().MemberID
		n := s.elect(1)
		if code := heartbeat(n, id, r.Generation); code != 0 {
			t.Fatalf("at the next coordinator: %d", code)
		}
	})
}
