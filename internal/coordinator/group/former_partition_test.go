package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rule C7. Many programs keep one map of offsets, and commit all of it after each poll.
func TestCommitMayNameThePartitionOfAnotherMember(t *testing.T) {
	runScene(t, func(s *scene) {
		a, _ := s.pair()
		commitBoth := func(epoch int32) int16 {
			answer := newAnswer[*kmsg.OffsetCommitResponse](s.t)
			both := []kmsg.OffsetCommitRequestTopicPartition{{Partition: 0, Offset: 4}, {Partition: 1, Offset: 1}}
			s.c.Commit(s.t.Context(), &kmsg.OffsetCommitRequest{
				Version: 9, Group: "g", MemberID: "a", Generation: epoch,
				Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: both}},
			}, answer.reply)
			return commitCode(answer)
		}
		s.wantCode(commitBoth(a.Epoch-1), kerr.StaleMemberEpoch)
		s.wantCode(commitBoth(a.Epoch), nil)
		if got := fetchAll(s.c, "g"); got != "t-0=4 t-1=1 " {
			s.t.Fatal(got)
		}
		x := txn{1, 1}
		s.wantCode(pend(s.t, s.c, x, "a", a.Epoch, tp{"t", 0, 5}, tp{"t", 1, 2}), nil)
		s.failOver()
		mustMark(s.t, s.c, x.marker(true))
		if got := fetchAll(s.c, "g"); got != "t-0=5 t-1=2 " {
			s.t.Fatal(got)
		}
	})
}

func TestClassicMemberOfAMixedGroupMayNameThePartitionOfAnotherMember(t *testing.T) {
	runScene(t, func(s *scene) {
		old, nextGen := s.classicConsumer(), s.consumer("m")
		work(2*aRebalance, old, nextGen)
		both := []tp{{"t", old.owned[0], 4}, {"t", nextGen.Owned[0].Number, 1}}
		s.wantCode(commitCode(commit(s.t, s.c, old.id, old.generation-1, both...)), kerr.IllegalGeneration)
		s.wantCode(commitCode(commit(s.t, s.c, old.id, old.generation, both...)), nil)
	})
}
