package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An offset of the topology's input can be deleted only while the group has no members.
func TestDeleteOffsetsOfAStreamsGroup(t *testing.T) {
	runScene(t, func(s *scene) {
		remove := func(topic string) int16 {
			a := newAnswer[*kmsg.OffsetDeleteResponse](s.t)
			s.c.DeleteOffsets(s.t.Context(), &kmsg.OffsetDeleteRequest{
				Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{
					{Topic: topic, Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)},
				},
			}, a.reply)
			resp := a.get()
			s.wantCode(resp.ErrorCode, nil)
			return resp.Topics[0].Partitions[0].ErrorCode
		}
		commit(s.t, s.c, "", -1, tp{"old", 0, 1}, tp{"t", 0, 2}).get()
		a := s.thread("a")
		work(aRebalance, a)
		s.wantCode(remove("t"), kerr.GroupSubscribedToTopic)
		s.wantCode(remove("old"), nil)
		if got := fetchAll(s.c, "g"); got != "t-0=2 " {
			s.t.Errorf("with a member, the offsets are %q", got)
		}
		a.leave()
		s.wantCode(remove("t"), nil)
		if got := fetchAll(s.c, "g"); got != "" {
			s.t.Errorf("without a member, the offsets are %q", got)
		}
	})
}
