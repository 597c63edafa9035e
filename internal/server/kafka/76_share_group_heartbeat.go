package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/server/wire"
)

// ShareGroupHeartbeat: versions 0 and 1, which are the same. It keeps a member in its share group (KIP-932).

func shareGroupHeartbeat(
	h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.ShareGroupHeartbeatRequest, reply replyFunc,
) {
	b := &group.NextGenHeartbeat{Group: req.GroupID, Kind: nextgen.Share, Request: nextgen.Request{
		Member: req.MemberID, Epoch: req.MemberEpoch, Rack: orEmpty(req.RackID), Topics: req.SubscribedTopicNames,
	}}
	h.sendHeartbeat(ctx, r, b, checkShareHeartbeat(req), func(a group.HeartbeatAnswer, err error) {
		if a.Late {
			reply(nil)
			return
		}
		resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
			reply(resp)
			return
		}
		resp.MemberID, resp.MemberEpoch = &b.Member, answeredEpoch(b, a)
		resp.HeartbeatIntervalMillis = int32(a.Interval.Milliseconds())
		if a.Assign {
			resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
			for id, numbers := range nextgen.ByTopic(nextgen.Partitions(a.Member.Assigned)) {
				resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
					kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: id, Partitions: numbers})
			}
		}
		reply(resp)
	})
}

func checkShareHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) error {
	switch {
	case isBlank(req.RackID):
		return failf(kerr.InvalidRequest, "the rack is empty")
	case req.MemberEpoch < leaveEpoch:
		return failf(kerr.InvalidRequest, "the member's epoch is %d", req.MemberEpoch)
	case req.MemberEpoch == 0 && len(req.SubscribedTopicNames) == 0:
		return failf(kerr.InvalidRequest, "a join needs topics")
	}
	return nil
}
