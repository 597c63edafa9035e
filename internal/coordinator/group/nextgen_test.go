package group

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/raft/raftgroup"
)

// pair returns two members that have a partition each.
func (s *scene) pair() (a, b *consumer) {
	a, b = s.consumer("a"), s.consumer("b")
	work(aRebalance, a, b)
	a.expectOwned("t0")
	b.expectOwned("t1")
	return a, b
}

func TestSettledGroupWritesNothing(t *testing.T) {
	runScene(t, func(s *scene) {
		a, b := s.pair()
		s.expect("consumer Stable")
		s.expectFetched("-1 -1")
		before := s.entries()
		s.expectFetched("-1 -1")
		s.cluster.create("other", 1)
		work(2*time.Minute, a, b)
		s.failOver()
		work(2*time.Minute, a, b)
		if n := s.entries() - before; n != 0 {
			t.Errorf("%d entries", n)
		}
		b.leave()
		work(aRebalance, a)
		a.expectOwned("t0 t1")
		a.leave()
		s.expect("consumer Empty")
	})
}

func TestMembersThatJoinTogetherShareEntriesAndTheFirstTarget(t *testing.T) {
	runScene(t, func(s *scene) {
		s.set(func() { s.hold = true })
		var joins []answer[HeartbeatAnswer]
		for i := range 100 {
			joins = append(joins, s.consumer(fmt.Sprint(i)).send())
		}
		if _, answered := joins[0].now(); answered {
			t.Fatal("rule C2: a join is answered before its entry is applied")
		}
		s.release()
		time.Sleep(firstQuiet - time.Millisecond)
		s.expect("consumer Assigning")
		time.Sleep(time.Millisecond)
		s.expect("consumer Stable")

		assigned := 0
		for _, j := range joins {
			a := j.get()
			if a.Err != nil || len(a.Member.Assigned) > 1 {
				t.Fatalf("%+v", a)
			}
			assigned += len(a.Member.Assigned)
		}
		if n := s.entries(); n != 4 || assigned != 2 {
			t.Errorf("%d partitions after %d entries, want two entries for the joins, one for the target and one for "+
				"the answers", assigned, n)
		}
	})
}

func TestTimeBetweenHeartbeats(t *testing.T) {
	runScene(t, func(s *scene) {
		a, b := s.pair()
		expect := func(want time.Duration) {
			t.Helper()
			if got := a.sendHeartbeat().interval; got != want {
				t.Fatalf("%v, want %v", got, want)
			}
		}
		expect(500 * time.Millisecond)
		s.c.nodeMembers.Add(998) // other shards have them
		expect(2 * time.Second)
		s.c.nodeMembers.Add(10_000)
		expect(5 * time.Second)
		s.cluster.apply(&metadata.AlterGroupConfigs{Resources: []metadata.AlterResource{{
			Type: metadata.ResourceGroup, Name: "g",
			Ops: []metadata.ConfigAlterOp{{Name: "consumer.heartbeat.interval.ms", Value: new("9000")}},
		}}})
		expect(9 * time.Second)
		b.leave()
		work(aRebalance, a)
		expect(9 * time.Second)
		s.consumer("c").sendHeartbeat()
		expect(500 * time.Millisecond) // a waits for the next target assignment, or has to give a partition back
	})
}

func TestSessionEnds(t *testing.T) {
	runScene(t, func(s *scene) {
		a, b := s.pair()
		work(40*time.Second, a)
		s.failOver()
		work(44*time.Second, a) // rule C5: b has a full session again
		a.expectOwned("t0")
		work(aRebalance, a)
		a.expectOwned("t0 t1")
		b.expectError(kerr.UnknownMemberID)
	})
}

func TestMemberThatKeepsAPartitionIsRemoved(t *testing.T) {
	runScene(t, func(s *scene) {
		a := s.consumer("a")
		work(aRebalance, a)
		b := s.consumer("b")
		work(time.Second, b)
		for range 10 {
			a.send().get() // it ignores the answer
			work(time.Second, b)
		}
		b.expectOwned("")
		work(aRebalance, b)
		b.expectOwned("t0 t1")
		a.expectError(kerr.UnknownMemberID)
	})
}

func TestHeartbeatWaitsForTheRemovalOfItsMember(t *testing.T) {
	runScene(t, func(s *scene) {
		a, b := s.pair()
		s.set(func() { s.hold = true })
		work(47*time.Second, a)
		late := b.send()
		if got, answered := late.now(); answered {
			t.Fatalf("rule C3: %+v", got)
		}
		s.release()
		if got := late.get(); got.Err != kerr.UnknownMemberID {
			t.Fatalf("%+v", got)
		}
	})
}

func TestEntryWithAnUnknownFateStaysOnItsWay(t *testing.T) {
	runScene(t, func(s *scene) {
		a, b := s.pair()
		s.set(func() { s.fail = raftgroup.ErrTimeout })
		b.Op = nextgen.Leave
		b.expectError(kerr.CoordinatorNotAvailable)
		b.Op = nextgen.Heartbeat
		b.expectError(kerr.CoordinatorNotAvailable) // its removal may still be applied
		s.set(func() { s.fail = nil })
		work(aRebalance, a)
		a.expectOwned("t0 t1")
	})
}

func TestCoordinatorWithoutAMajorityStopsAnswering(t *testing.T) {
	runScene(t, func(s *scene) {
		a, _ := s.pair()
		s.set(func() { s.nodes[0].readHeld, s.hold = true, true })
		time.Sleep(confirmedFor)
		waits := a.send()
		if got, answered := waits.now(); answered {
			t.Fatalf("rule C5: %+v", got)
		}
		s.elect(-1)
		if got := waits.get(); got.Err != kerr.NotCoordinator {
			t.Fatalf("%+v", got)
		}
	})
}

func TestHeartbeatOverAnOlderConnectionIsDropped(t *testing.T) {
	runScene(t, func(s *scene) {
		a := s.consumer("a")
		delayed := *a
		a.connect()
		work(aRebalance, a)
		s.failOver()
		s.failOver()
		if got := delayed.send().get(); !got.Late {
			t.Fatalf("rule C6: %+v", got)
		}
	})
}

func TestCommitIsCheckedWhenItIsApplied(t *testing.T) {
	runScene(t, func(s *scene) {
		a, b := s.pair()
		s.wantCode(commitCode(s.commit("a", a.Epoch, 0)), nil)
		s.wantCode(commitCode(s.commit("a", a.Epoch-1, 1)), kerr.StaleMemberEpoch)
		s.wantCode(commitCode(s.commit("", -1, 1)), kerr.UnknownMemberID)
		s.wantCode(commitCode(commit(t, s.c, "a", a.Epoch, tp{"t", 0, 1})), kerr.UnsupportedVersion)
		s.wantCode(s.c.MayFetch("g", "a", a.Epoch), nil)
		s.wantCode(s.c.MayFetch("g", "a", a.Epoch+1), kerr.StaleMemberEpoch)

		s.set(func() { s.hold = true })
		b.Op = nextgen.Leave
		b.send()
		late := s.commit("b", b.Epoch, 1)
		s.release()
		s.wantCode(commitCode(late), kerr.UnknownMemberID)
		if got := fetchAll(s.c, "g"); got != "t-0=7 " {
			t.Errorf("rule C7: %s", got)
		}
	})
}

func TestTransactionsOfNextGenMembers(t *testing.T) {
	runScene(t, func(s *scene) {
		a, _ := s.pair()
		x := txn{1, 1}
		s.wantCode(pend(t, s.c, x, "a", a.Epoch-1, tp{"t", 1, 5}), kerr.IllegalGeneration)
		s.wantCode(pend(t, s.c, x, "c", a.Epoch, tp{"t", 0, 5}), kerr.UnknownMemberID)
		s.wantCode(pend(t, s.c, x, "a", a.Epoch, tp{"t", 0, 5}), nil)
		if got := fetchAll(s.c, "g"); got != "" {
			t.Fatalf("before the marker: %s", got)
		}
		s.failOver()
		mustMark(t, s.c, x.marker(true))
		if got := fetchAll(s.c, "g"); got != "t-0=5 " {
			t.Fatal(got)
		}
	})
}

func TestOffsetsOfNextGenMembersStay(t *testing.T) {
	runScene(t, func(s *scene) {
		s.wantCode(commitCode(commit(t, s.c, "", -1, tp{"t", 0, 1}, tp{"unused", 0, 1})), nil)
		a := s.consumer("a")
		a.Topics, a.Expression = nil, new("t+")
		a.sendHeartbeat()
		a.Expression = nil
		for range 4 * 80 {
			time.Sleep(15 * time.Second)
			a.sendHeartbeat()
		}
		if got := fetchAll(s.c, "g"); got != "t-0=1 " {
			t.Fatalf("rule C10: %s", got)
		}
		deletion, offsets := newAnswer[int16](t), newAnswer[*kmsg.OffsetDeleteResponse](t)
		s.c.Delete(context.Background(), "g", deletion.reply)
		s.wantCode(deletion.get(), kerr.NonEmptyGroup)
		s.c.DeleteOffsets(context.Background(), &kmsg.OffsetDeleteRequest{
			Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
			},
		}, offsets.reply)
		s.wantCode(offsets.get().Topics[0].Partitions[0].ErrorCode, kerr.GroupSubscribedToTopic)

		time.Sleep(time.Hour) // its session ends, and the time of the offsets begins
		s.expect("consumer Empty")
		time.Sleep(time.Hour)
		s.expect("none")
		a.expectError(kerr.UnknownMemberID) // rule C11
	})
}

func TestJoinMeetsTheDeletionOfItsGroup(t *testing.T) {
	runScene(t, func(s *scene) {
		s.consumer("a").sendHeartbeat().leave()
		s.set(func() { s.hold = true })
		s.c.Delete(context.Background(), "g", func(int16) {})
		joined := s.consumer("b").send()
		s.release()
		if got := joined.get(); got.Err != nil {
			t.Fatal(got.Err)
		}
		s.expect("consumer Stable")
	})
}

func TestStaticMemberReturnsAtOnceAfterACrash(t *testing.T) {
	runScene(t, func(s *scene) {
		first, second, third := s.consumer("a"), s.consumer("b"), s.consumer("c")
		first.Instance, second.Instance, third.Instance = "i", "i", "i"
		work(aRebalance, first)
		second.expectError(kerr.UnreleasedInstanceID)
		first.disconnect()
		second.sendHeartbeat().expectOwned("t0 t1")
		first.expectError(kerr.FencedInstanceID)
		third.connection = second.connection // librdkafka joins with a new id after it was fenced
		third.sendHeartbeat().expectOwned("t0 t1")
		s.wantCode(leave(s.c, "", str("i")), nil)
		s.expect("consumer Empty")
	})
}

func TestTargetsWaitForCurrentMetadata(t *testing.T) {
	runScene(t, func(s *scene) {
		a, b := s.pair()
		s.cluster.stale.Store(true)
		s.cluster.apply(&metadata.CreatePartitions{Topics: []metadata.MorePartitions{{Name: "t", Count: 4}}})
		work(aRebalance, a, b)
		a.expectOwned("t0")
		s.cluster.stale.Store(false)
		work(aRebalance, a, b)
		if len(a.Owned) != 2 || len(b.Owned) != 2 {
			t.Fatal(a.Owned, b.Owned)
		}
	})
}

func TestShareGroupHasItsIDForItself(t *testing.T) {
	runScene(t, func(s *scene) {
		sharer := s.consumer("a")
		sharer.Kind = nextgen.Share
		work(aRebalance, sharer)
		sharer.expectOwned("t0 t1")
		for _, state := range []string{"share Stable", "share Empty"} {
			s.failOver()
			s.expect(state)
			s.consumer("b").expectError(kerr.GroupIDNotFound)
			s.wantCode(join(t, s.c, subscribe(3, "", nil, subscription(0, "t"))).get().ErrorCode,
				kerr.InconsistentGroupProtocol)
			s.wantCode(commitCode(s.commit("", -1, 0)), kerr.GroupIDNotFound)
			sharer.Op = nextgen.Leave
			sharer.send().get()
		}
		s.c.Delete(context.Background(), "g", func(int16) {})
		s.expect("none")
		s.wantCode(commitCode(s.commit("", -1, 0)), nil)
		sharer.Op = nextgen.Join
		sharer.expectError(kerr.GroupIDNotFound)
	})
}
