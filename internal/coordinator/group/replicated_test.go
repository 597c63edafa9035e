package group

import (
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/raft/raftgroup"
)

func TestNobodyIsToldBeforeItIsApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c := s.elect(0)
		s.set(func() { s.hold = true })
		r := join(t, c, joinReq(3, "", nil)).get()
		sy := syncGroup(t, c, r.MemberID, r.Generation, map[string]string{r.MemberID: "x"})
		co := commit(t, c, r.MemberID, r.Generation, tp{"a", 0, 5})
		if v, ok := sy.now(); ok {
			t.Fatalf("assignment told before it was applied: %+v", v)
		}
		if got := commitCode(co); got != errRebalance {
			t.Fatalf("commit before the assignment stands: %d", got)
		}
		s.release()
		if sy.get().ErrorCode != 0 {
			t.Fatal("sync")
		}
		s.set(func() { s.hold = true })
		co = commit(t, c, r.MemberID, r.Generation, tp{"a", 0, 7})
		if _, ok := co.now(); ok || fetchAll(c, "g") != "" {
			t.Fatal("committed before it was applied")
		}
		s.release()
		if commitCode(co) != 0 || fetchAll(c, "g") != "a-0=7 " {
			t.Fatal(fetchAll(c, "g"))
		}
	})
}

func TestAssignmentThatCannotBeStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c := s.elect(0)
		r := join(t, c, joinReq(3, "", nil)).get()
		s.set(func() { s.fail = raftgroup.ErrTimeout })
		sy := syncGroup(t, c, r.MemberID, r.Generation, map[string]string{r.MemberID: "x"}).get()
		if sy.ErrorCode != errNotAvailable {
			t.Fatalf("sync: %d", sy.ErrorCode)
		}
		if code := heartbeat(c, r.MemberID, r.Generation); code != errRebalance {
			t.Fatalf("heartbeat: %d", code)
		}
		s.set(func() { s.fail = nil })
		r = join(t, c, joinReq(3, r.MemberID, nil)).get()
		if sy := syncGroup(t, c, r.MemberID, r.Generation,
			map[string]string{r.MemberID: "y"}).get(); string(sy.MemberAssignment) != "y" {
			t.Fatalf("%+v", sy)
		}
	})
}

// emptyNotStored is a group with an offset whose last member has left, which could not be replicated.
func emptyNotStored(t *testing.T, s *testShard) (c *Coordinator, generation int32) {
	t.Helper()
	c = s.elect(0)
	ids, generation := stable(t, c, 1, 3)
	commit(t, c, ids[0], generation, tp{"orders", 0, 7}).get()
	s.set(func() { s.fail = raftgroup.ErrBusy })
	if code := leave(c, ids[0], nil); code != 0 {
		t.Fatal(code)
	}
	time.Sleep(time.Minute + emptyRetry/2) // more than one try, and none at this very moment
	s.set(func() { s.fail = nil })
	if meta := s.nodes[0].sm.view().meta("g"); groupStateOf(c) != Empty || len(meta.Members) != 1 {
		t.Fatal(groupStateOf(c), meta)
	}
	return c, generation + 1
}

func storedMembers(s *testShard) int { return len(s.nodes[0].sm.view().meta("g").Members) }

func TestEmptyGroupIsStoredAtLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c, generation := emptyNotStored(t, s)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if meta := s.nodes[0].sm.view().meta("g"); len(meta.Members) != 0 || meta.Generation != generation ||
			meta.EmptySinceMs == 0 {
			t.Fatalf("%+v", meta)
		}
		entries := len(s.log)
		time.Sleep(time.Hour)
		if len(s.log) != entries {
			t.Fatalf("%d entries more for a group that is stored", len(s.log)-entries)
		}
		time.Sleep(8 * 24 * time.Hour)
		synctest.Wait()
		if got := fetchAll(c, "g"); got != "" {
			t.Fatalf("not expired: %q", got)
		}
	})
}

// A member that joined since, or a new leader, has a newer state than the one that was to be stored.
func TestEmptyGroupIsNotStoredOverALaterState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c, generation := emptyNotStored(t, s)
		entries := len(s.log)
		if j := join(t, c, joinReq(3, "", nil)).get(); j.ErrorCode != 0 || j.Generation != generation+1 {
			t.Fatalf("%+v", j)
		}
		time.Sleep(9 * time.Second) // less than its session
		if len(s.log) != entries {
			t.Fatal("stored as empty with a member")
		}
	})
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		emptyNotStored(t, s)
		entries := len(s.log)
		s.elect(-1)
		s.elect(0)
		time.Sleep(9 * time.Second)
		if len(s.log) != entries || storedMembers(s) != 1 {
			t.Fatal("stored by a node that does not lead any more")
		}
	})
}

// A deletion that finds members is refused, and the live consumer group keeps its generation.
func TestDeletionThatFindsMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c, generation := emptyNotStored(t, s)
		del := func() int16 {
			a := newAnswer[int16](t)
			c.Delete(t.Context(), "g", a.reply)
			return a.get()
		}
		if code := del(); code != errNonEmpty || fetchAll(c, "g") != "orders-0=7 " || c.groups["g"] == nil {
			t.Fatalf("code %d, offsets %q", code, fetchAll(c, "g"))
		}
		time.Sleep(10 * time.Second) // stored by now
		if code := del(); code != 0 || fetchAll(c, "g") != "" || c.groups["g"] != nil {
			t.Fatalf("code %d, offsets %q", code, fetchAll(c, "g"))
		}
		if generation != 2 {
			t.Fatal(generation)
		}
	})
}

func TestGroupOutlivesItsCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 3, Options{})
		defer s.close()
		c := s.elect(0)
		ids, gen := stable(t, c, 2, 9)
		if commitCode(commit(t, c, ids[0], gen, tp{"a", 1, 42})) != 0 {
			t.Fatal("commit")
		}
		time.Sleep(9 * time.Second) // almost a session
		next := s.elect(1)
		if code := heartbeat(c, ids[0], gen); code != errNotCoordinator {
			t.Fatalf("the deposed one: %d", code)
		}
		if fetchAll(c, "g") != "error 16" {
			t.Fatal("the deposed one answers")
		}
		time.Sleep(9 * time.Second) // a full session again
		for _, id := range ids {
			if code := heartbeat(next, id, gen); code != 0 {
				t.Fatalf("heartbeat at the next coordinator: %d", code)
			}
		}
		if r := syncGroup(t, next, ids[1], gen, nil).get(); string(r.MemberAssignment) != "for "+ids[1] {
			t.Fatalf("assignment: %+v", r)
		}
		if r := join(t, next, joinReq(9, ids[1], nil)).get(); r.Generation != gen {
			t.Fatal("a follower that joins again with the same protocols makes no rebalance")
		}
		if commitCode(commit(t, next, ids[0], gen, tp{"a", 1, 43})) != 0 || fetchAll(next, "g") != "a-1=43 " {
			t.Fatal(fetchAll(next, "g"))
		}
		time.Sleep(11 * time.Second)
		if code := heartbeat(next, ids[0], gen); code != errUnknownMember {
			t.Fatalf("sessions end at the next coordinator, too: %d", code)
		}
		// An empty group does not forget its generation.
		last := s.elect(2)
		if _, g := stable(t, last, 1, 9); g <= gen+1 {
			t.Fatalf("generation %d after %d", g, gen)
		}
	})
}

func TestWhoeverWaitsHearsOfTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 2, Options{})
		defer s.close()
		c := s.elect(0)
		ids, gen := stable(t, c, 2, 9)
		j := join(t, c, joinReq(9, ids[0], nil))
		s.elect(1)
		if r := j.get(); r.ErrorCode != errNotCoordinator {
			t.Fatalf("join: %d", r.ErrorCode)
		}
		n := s.nodes[1].c
		j1, j2 := join(t, n, joinReq(9, ids[0], nil)), join(t, n, joinReq(9, ids[1], nil))
		g := j1.get().Generation
		j2.get()
		if g != gen+1 {
			t.Fatalf("generation %d after %d", g, gen)
		}
		sy := syncGroup(t, n, ids[1], g, nil)
		n.Close()
		if r := sy.get(); r.ErrorCode != errNotCoordinator {
			t.Fatalf("sync: %d", r.ErrorCode)
		}
		if heartbeat(n, ids[0], g) != errNotCoordinator {
			t.Fatal("closed")
		}
	})
}

func TestLoadingWaitsForReadIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		s.nodes[0].readErr = errBoom
		c := s.elect(0)
		if r := join(t, c, joinReq(9, "", nil)).get(); r.ErrorCode != errLoadInProgress {
			t.Fatalf("%d", r.ErrorCode)
		}
		if fetchAll(c, "g") != "error 14" || c.Ready() {
			t.Fatal(fetchAll(c, "g"))
		}
		s.set(func() { s.nodes[0].readErr = nil })
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if !c.Ready() || fetchAll(c, "g") != "" {
			t.Fatal("still loading")
		}
	})
}

// The last member left, which could not be stored yet. Storing it after the deletion would create the consumer group
// again.
func TestDeletedGroupIsNotStoredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c := s.elect(0)
		commit(t, c, "", -1, tp{"orders", 0, 7}).get()
		id := join(t, c, joinReq(3, "", nil)).get().MemberID
		s.set(func() { s.fail = raftgroup.ErrBusy })
		if code := leave(c, id, nil); code != 0 {
			t.Fatal(code)
		}
		synctest.Wait()
		s.set(func() { s.fail = nil })
		deleted := newAnswer[int16](t)
		c.Delete(t.Context(), "g", deleted.reply)
		if code := deleted.get(); code != 0 {
			t.Fatal(code)
		}
		time.Sleep(2 * emptyRetry)
		synctest.Wait()
		if c.sm.group("g") != nil {
			t.Fatal("the deleted group is back")
		}
	})
}
