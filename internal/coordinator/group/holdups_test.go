package group

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// joinAndDisconnect closes the connection of a join that waits.
func joinAndDisconnect(t *testing.T, c *Coordinator, req *kmsg.JoinGroupRequest) {
	t.Helper()
	connection, disconnect := context.WithCancel(t.Context())
	a := newAnswer[*kmsg.JoinGroupResponse](t)
	c.Join(connection, req, "client", "/1.2.3.4", a.reply)
	disconnect()
	synctest.Wait()
	if r, ok := a.now(); !ok || r.ErrorCode == 0 {
		t.Fatalf("the join of a closed connection has the answer %+v", r)
	}
}

func wantAwaited(t *testing.T, c *Coordinator, want string) {
	t.Helper()
	synctest.Wait()
	got := ""
	for _, m := range c.Membership("g").Awaited {
		got += fmt.Sprintf("%s %s %d;", m.Member, m.Step, m.SecondsLeft)
	}
	if got != want {
		t.Errorf("the rebalance waits for %q, want %q", got, want)
	}
}

func TestJoinsOfClosedConnectionsDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		ids, gen := stable(t, c, 2, 3)
		wantMembers := func(when string, want int) {
			t.Helper()
			if got := len(c.Describe("g").Members); got != want {
				t.Fatalf("%s, the group has %d members, want %d", when, got, want)
			}
		}

		for range 12 {
			joinAndDisconnect(t, c, joinReq(3, "", nil))
		}
		wantMembers("after new members have died", 2)

		joinAndDisconnect(t, c, joinReq(3, ids[1], nil))
		wantMembers("while an old member may come back", 2)
		for range 3 {
			heartbeat(c, ids[0], gen)
			time.Sleep(4 * time.Second)
		}
		wantMembers("after its session", 1)
	})
}

func TestJoinOverANewConnectionOutlastsTheOldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		ids, _ := stable(t, c, 2, 3)

		old, disconnect := context.WithCancel(t.Context())
		c.Join(old, joinReq(3, ids[0], nil), "client", "/1.2.3.4", func(*kmsg.JoinGroupResponse) {})
		again := join(t, c, joinReq(3, ids[0], nil))
		disconnect()
		synctest.Wait()
		join(t, c, joinReq(3, ids[1], nil))
		if r := again.get(); r.ErrorCode != 0 {
			t.Errorf("the second join has the code %d", r.ErrorCode)
		}
	})
}

func TestClassicRebalanceNamesAwaitedMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		ids, gen := stable(t, c, 2, 3)
		wantAwaited(t, c, "")

		join(t, c, joinReq(3, ids[0], nil))
		time.Sleep(5 * time.Second)
		wantAwaited(t, c, ids[1]+" join 55;")
		if c.Membership("g").RebalanceTime(TopicPartition{"any", 3}) != 5*time.Second {
			t.Error("a classic rebalance does not stop all partitions")
		}

		join(t, c, joinReq(3, ids[1], nil))
		wantAwaited(t, c, ids[0]+" assign 60;")
		syncGroup(t, c, ids[0], gen+1, nil).get()
		wantAwaited(t, c, "")
	})
}

func TestMemberThatKeepsPartitionsIsAwaited(t *testing.T) {
	runScene(t, func(s *scene) {
		a, b := s.consumer("a"), s.consumer("b")
		work(3*time.Second, a)
		wantAwaited(s.t, s.c, "")

		// a learns that it must give a partition back, and never confirms that.
		work(2*time.Second, b)
		a.send().get()
		work(2*time.Second, b)
		m := s.c.Membership("g")
		if len(m.Awaited) != 1 || m.Awaited[0].Member != "a" || m.Awaited[0].Step != "revoke" ||
			m.Awaited[0].SecondsLeft < 7 || m.Awaited[0].SecondsLeft > 9 {
			s.t.Errorf("the rebalance waits for %+v", m.Awaited)
		}
		if m.RebalanceTime(TopicPartition{"t", 1}) == 0 || m.RebalanceTime(TopicPartition{"other", 1}) > 0 {
			s.t.Error("the rebalance must stop only the partitions of that member")
		}
	})
}
