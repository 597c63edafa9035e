package group

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/group/nextgen"
)

// expectReasons compares the rebalances of the group with the golden file, the oldest first.
func (s *scene) expectReasons(masks ...testkit.Mask) {
	s.t.Helper()
	var got []string
	for _, e := range slices.Backward(s.c.events.Of("g").Rebalances) {
		got = append(got, strings.TrimSpace(e.Member+" "+e.Reason+" "+e.ClientReason))
	}
	testkit.Golden(s.t, "rebalances", strings.Join(got, "\n"), masks...)
}

func TestReasonsOfAClassicGroup(t *testing.T) {
	runScene(t, func(s *scene) {
		ids, _ := stable(s.t, s.c, 1, 8)
		again := joinReq(8, ids[0], nil)
		again.Reason = new("new metadata")
		join(s.t, s.c, again).get()
		leaving := []kmsg.LeaveGroupRequestMember{{MemberID: ids[0], Reason: new("poll timeout")}}
		s.c.Leave(s.t.Context(), &kmsg.LeaveGroupRequest{Version: 5, Group: "g", Members: leaving},
			func(*kmsg.LeaveGroupResponse) {})
		s.expectReasons(testkit.MaskValue(ids[0], "<id>"))

		deleted := newAnswer[int16](s.t)
		s.entries()
		s.c.Delete(s.t.Context(), "g", deleted.reply)
		deleted.get()
		if got := s.c.events.Of("g").Rebalances; len(got) > 0 {
			s.t.Errorf("the deleted group has %+v", got)
		}
	})
}

func TestReasonsOfNextGenerationGroups(t *testing.T) {
	for _, kind := range []nextgen.Kind{nextgen.Consumer, nextgen.Share} {
		runScene(t, func(s *scene) {
			a, b := s.consumer("a"), s.consumer("b")
			a.Kind, b.Kind = kind, kind
			work(aRebalance, a, b)
			a.Topics = []string{"t", "u"}
			work(aRebalance, a, b)
			s.cluster.create("u", 1)
			work(2*time.Minute, a)
			a.leave()
			s.expectReasons()
		})
	}
}

func TestTheFirstRequestForAShutdownIsKept(t *testing.T) {
	runScene(t, func(s *scene) {
		a, b := s.thread("a"), s.thread("b")
		work(aRebalance, a, b)
		a.Streams.Shutdown, b.Streams.Shutdown = true, true
		b.leave()
		a.leave()
		if e := s.c.events.Of("g").Shutdown; e == nil || e.Member != "b" {
			s.t.Errorf("got %+v", e)
		}
	})
}

// The events of a group, and so its series of rebalances, end when it expires.
func TestReasonsExpireWithTheirGroup(t *testing.T) {
	runScene(t, func(s *scene) {
		stable(s.t, s.c, 1, 8)
		time.Sleep(5 * time.Minute) // its member has timed out
		if len(s.c.events.Of("g").Rebalances) == 0 {
			s.t.Fatal("an empty group has no events")
		}

		time.Sleep(10 * time.Minute)
		if left := s.c.events.Of("g").Rebalances; len(left) > 0 {
			s.t.Errorf("an expired group has the events %+v", left)
		}
	})
}
