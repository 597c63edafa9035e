package group

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
)

func TestOldClientsNeedNoMemberID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c := s.elect(0)
		for _, v := range []int16{0, 3} {
			r := joinReq(v, "", nil)
			if v == 0 {
				r.RebalanceTimeoutMillis = -1
			}
			resp := join(t, c, r).get()
			if resp.ErrorCode != 0 || resp.MemberID == "" || resp.LeaderID != resp.MemberID {
				t.Fatalf("v%d: %+v", v, resp)
			}
			lr := kmsg.NewPtrLeaveGroupRequest()
			lr.Group, lr.MemberID = "g", resp.MemberID
			var code int16 = -1
			c.Leave(context.Background(), lr, func(r *kmsg.LeaveGroupResponse) { code = r.ErrorCode })
			if code != 0 {
				t.Fatalf("v%d leave: %d", v, code)
			}
		}
	})
}

func TestProtocolChoice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: time.Second})
		defer s.close()
		c := s.elect(0)
		a := join(t, c, joinReq(3, "", nil, "sticky", "range"))
		b := join(t, c, joinReq(3, "", nil, "range", "sticky"))
		d := join(t, c, joinReq(3, "", nil, "range", "roundrobin", "sticky"))
		if r := join(t, c, joinReq(3, "", nil, "other")).get(); r.ErrorCode != errInconsistentProtocol {
			t.Fatalf("no common protocol: %d", r.ErrorCode)
		}
		bad := joinReq(3, "", nil, "range")
		bad.ProtocolType = "connect"
		if r := join(t, c, bad).get(); r.ErrorCode != errInconsistentProtocol {
			t.Fatalf("another protocol type: %d", r.ErrorCode)
		}
		for _, j := range []answer[*kmsg.JoinGroupResponse]{a, b, d} {
			if r := j.get(); *r.Protocol != "range" {
				t.Fatalf("chose %s", *r.Protocol)
			}
		}
	})
}

func TestRefusedJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		if r := join(t, s.nodes[0].c, joinReq(9, "", nil)).get(); r.ErrorCode != errNotCoordinator {
			t.Fatalf("not the leader: %d", r.ErrorCode)
		}
		c := s.elect(0)
		change := func(f func(*kmsg.JoinGroupRequest)) int16 {
			r := joinReq(9, "", nil)
			f(r)
			return join(t, c, r).get().ErrorCode
		}
		for name, tc := range map[string]struct {
			f    func(*kmsg.JoinGroupRequest)
			want int16
		}{
			"no group":      {func(r *kmsg.JoinGroupRequest) { r.Group = "" }, errInvalidGroup},
			"short session": {func(r *kmsg.JoinGroupRequest) { r.SessionTimeoutMillis = 5999 }, errInvalidSession},
			"long session": {
				func(r *kmsg.JoinGroupRequest) { r.SessionTimeoutMillis = 1_800_001 }, errInvalidSession,
			},
			"unknown member": {func(r *kmsg.JoinGroupRequest) { r.MemberID = "x" }, errUnknownMember},
			"no protocols":   {func(r *kmsg.JoinGroupRequest) { r.Protocols = nil }, errInconsistentProtocol},
			"no type":        {func(r *kmsg.JoinGroupRequest) { r.ProtocolType = "" }, errInconsistentProtocol},
		} {
			if got := change(tc.f); got != tc.want {
				t.Errorf("%s: %d, want %d", name, got, tc.want)
			}
		}
		if len(c.groups) != 0 {
			t.Fatalf("refused joins left %d groups", len(c.groups))
		}
	})
}

func TestMemberIDNotUsedDelaysNobodyForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c := s.elect(0)
		ids, gen := stable(t, c, 1, 9)
		join(t, c, joinReq(9, "", nil)).get() // takes an id and never comes
		again := joinReq(9, ids[0], nil)
		again.Protocols[0].Metadata = []byte("changed")
		j := join(t, c, again)
		if _, ok := j.now(); ok {
			t.Fatal("did not wait for the announced member")
		}
		if r := j.get(); r.Generation != gen+1 || len(r.Members) != 1 {
			t.Fatalf("%+v", r)
		}
	})
}

func TestAnnouncedMembersOfNoGroupAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		join(t, c, joinReq(9, "", nil)).get()
		if gs, _ := c.List(nil, nil); len(gs) != 0 {
			t.Fatalf("%+v", gs)
		}
		time.Sleep(11 * time.Second)
		synctest.Wait()
		c.shard.Do(func() {
			if len(c.groups) != 0 {
				t.Error("the group is still in memory")
			}
		})
	})
}

func TestGenerationAndProtocolAreChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		ids, gen := stable(t, c, 1, 9)
		if heartbeat(c, ids[0], gen+1) != errIllegalGeneration || heartbeat(c, "x", gen) != errUnknownMember {
			t.Fatal("heartbeat")
		}
		if syncGroup(t, c, ids[0], gen-1, nil).get().ErrorCode != errIllegalGeneration {
			t.Fatal("sync")
		}
		r := kmsg.NewPtrSyncGroupRequest()
		r.Version = 5
		r.Group = "g"
		r.MemberID = ids[0]
		r.Generation = gen
		r.Protocol = str("sticky")
		a := newAnswer[*kmsg.SyncGroupResponse](t)
		c.Sync(context.Background(), r, a.reply)
		if a.get().ErrorCode != errInconsistentProtocol {
			t.Fatal("protocol")
		}
		r.Protocol = str("range") // without its type, which version 5 requires
		a = newAnswer[*kmsg.SyncGroupResponse](t)
		c.Sync(context.Background(), r, a.reply)
		if a.get().ErrorCode != errInconsistentProtocol {
			t.Fatal("no protocol type")
		}
	})
}

func TestMemberIDs(t *testing.T) {
	a, b := newMemberID("c"), newMemberID("c")
	if a == b || len(a) != len("c-")+36 || a[:2] != "c-" {
		t.Fatal(a, b)
	}
	long := newMemberID(string(slices.Repeat([]byte("x"), 40_000)))
	if len(long) > maxString {
		t.Fatal(len(long))
	}
}

func TestLimitsOfClassicGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := metadata.NewClusterSettings(map[string]string{
			"group.min.session.timeout.ms": "1000", "group.max.session.timeout.ms": "3600000", "group.max.size": "2",
		})
		s := newShard(t, 1, Options{Settings: func() *metadata.ClusterSettings { return limits }})
		defer s.close()
		c := s.elect(0)
		for ms, want := range map[int32]int16{
			999: errInvalidSession, 1000: errMemberIDRequired, 3_600_000: errMemberIDRequired,
			3_600_001: errInvalidSession,
		} {
			r := joinReq(9, "", nil)
			r.Group, r.SessionTimeoutMillis = "other", ms
			if got := join(t, c, r).get().ErrorCode; got != want {
				t.Errorf("a session of %d ms: %d, want %d", ms, got, want)
			}
		}
		ids, _ := stable(t, c, 2, 9)
		if got := join(t, c, joinReq(9, "", nil)).get().ErrorCode; got != errMaxSize {
			t.Errorf("a third member: %d", got)
		}
		if got := join(t, c, joinReq(9, ids[1], nil)).get().ErrorCode; got != 0 {
			t.Errorf("a member of the full group: %d", got)
		}
	})
}
