package group

import (
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestMembersJoinSyncAndLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		start := time.Now()
		ids, gen := stable(t, c, 3, 9)
		if d := time.Since(start); d < 500*time.Millisecond || d > 2*time.Second {
			t.Fatalf("the first rebalance took %v", d)
		}
		if gen != 1 || groupStateOf(c) != Stable {
			t.Fatalf("generation %d, %s", gen, groupStateOf(c))
		}
		d := c.Describe("g")
		if d.Protocol != "range" || len(d.Members) != 3 || string(d.Members[0].ProtocolMetadata) != "meta of range" ||
			d.Members[0].ClientHost != "/1.2.3.4" {
			t.Fatalf("%+v", d)
		}
		for _, id := range ids {
			if code := heartbeat(c, id, gen); code != 0 {
				t.Fatalf("heartbeat: %d", code)
			}
		}
		if code := leave(c, ids[2], nil); code != 0 {
			t.Fatalf("leave: %d", code)
		}
		if code := heartbeat(c, ids[1], gen); code != errRebalance {
			t.Fatalf("heartbeat in a rebalance: %d", code)
		}
		a, b := join(t, c, joinReq(9, ids[0], nil)), join(t, c, joinReq(9, ids[1], nil))
		start = time.Now()
		ra, rb := a.get(), b.get()
		led := ra.LeaderID == ids[0] && len(ra.Members) == 2 && len(rb.Members) == 0
		if !led || ra.Generation != 2 || rb.Generation != 2 {
			t.Fatalf("%+v %+v", ra, rb)
		}
		if time.Since(start) != 0 {
			t.Fatal("a rebalance waits although everyone has joined")
		}
		if *ra.ProtocolType != "consumer" || *ra.Protocol != "range" {
			t.Fatalf("%v %v", *ra.ProtocolType, *ra.Protocol)
		}
		for _, id := range ids[:2] {
			if code := leave(c, id, nil); code != 0 {
				t.Fatal(code)
			}
		}
		synctest.Wait()
		if groupStateOf(c) != Empty || leave(c, ids[0], nil) != errUnknownMember {
			t.Fatal(groupStateOf(c))
		}
		if _, gen := stable(t, c, 1, 9); gen != 4 {
			t.Fatalf("generation %d after the group was empty", gen)
		}
	})
}

func TestInitialDelayGathersMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: time.Second})
		defer s.close()
		c := s.elect(0)
		start := time.Now()
		a := join(t, c, joinReq(3, "", nil))
		time.Sleep(900 * time.Millisecond) // virtual time
		b := join(t, c, joinReq(3, "", nil))
		if a.get().Generation != 1 || b.get().Generation != 1 {
			t.Fatal("two generations")
		}
		if d := time.Since(start); d != 2*time.Second {
			t.Fatalf("prolonged to %v", d)
		}
	})
}

func TestLostSessionAndLateMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		ids, gen := stable(t, c, 3, 9)
		// Two keep their sessions, the third is silent for ten seconds.
		for range 3 {
			time.Sleep(4 * time.Second)
			for _, id := range ids[:2] {
				if code := heartbeat(c, id, gen); code != 0 && code != errRebalance {
					t.Fatalf("heartbeat: %d", code)
				}
			}
		}
		if heartbeat(c, ids[2], gen) != errUnknownMember || heartbeat(c, ids[0], gen) != errRebalance {
			t.Fatal("the silent member is still there")
		}
		// One of the two rejoins, the other only sends heartbeats: out after the rebalance timeout.
		a := join(t, c, joinReq(9, ids[1], nil))
		for range 20 {
			time.Sleep(3 * time.Second)
			heartbeat(c, ids[0], gen)
		}
		r := a.get()
		if r.ErrorCode != 0 || r.LeaderID != ids[1] || len(r.Members) != 1 {
			t.Fatalf("%+v", r)
		}
		if code := heartbeat(c, ids[0], r.Generation); code != errUnknownMember {
			t.Fatalf("the late member: %d", code)
		}
	})
}

func TestMembersThatDoNotSyncAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c := s.elect(0)
		lead := join(t, c, joinReq(3, "", nil)).get().MemberID
		b := join(t, c, joinReq(3, "", nil))
		ra := join(t, c, joinReq(3, lead, nil)).get()
		other := b.get().MemberID
		gen := ra.Generation
		waits := syncGroup(t, c, other, gen, nil)
		for range 21 { // the leader lives, but never assigns
			time.Sleep(3 * time.Second)
			heartbeat(c, lead, gen)
		}
		if r := waits.get(); r.ErrorCode != errRebalance {
			t.Fatalf("who waits for the assignment: %d", r.ErrorCode)
		}
		if code := heartbeat(c, lead, gen); code != errUnknownMember {
			t.Fatalf("the leader: %d", code)
		}
		if r := join(t, c, joinReq(3, other, nil)).get(); r.LeaderID != other {
			t.Fatalf("%+v", r)
		}
	})
}

// A member that asks for more waits no longer than a day.
func TestRebalanceTimeoutIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c := s.elect(0)
		req := joinReq(3, "", nil)
		req.RebalanceTimeoutMillis = math.MaxInt32 // the value of Kafka Streams until 2.2
		first := join(t, c, req).get()
		began := time.Now()
		second := join(t, c, joinReq(3, "", nil))
		for heartbeat(c, first.MemberID, first.Generation) == errRebalance { // and does not join again
			time.Sleep(5 * time.Second)
		}
		if r, ok := second.now(); !ok || r.ErrorCode != 0 || time.Since(began) > maxRebalance+time.Minute {
			t.Errorf("after %v: answered %v", time.Since(began), ok)
		}
	})
}
