package kafka

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// ConsumerGroupHeartbeat: versions 0 and 1. It is the only request of a member with the protocol of KIP-848.
//
//	v1  subscription by regular expression; the client chooses its member id
//
// The first member of a consumer group may have to wait until its consumer group has left the source of a mirror.

func consumerGroupHeartbeat(
	h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.ConsumerGroupHeartbeatRequest, reply replyFunc,
) {
	b := consumerHeartbeat(r, req)
	h.sendHeartbeat(ctx, r, b, checkConsumerHeartbeat(req), func(a group.HeartbeatAnswer, err error) {
		if a.Late {
			reply(nil)
			return
		}
		resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
			reply(resp)
			return
		}
		resp.MemberID, resp.MemberEpoch = &b.Member, answeredEpoch(b, a)
		resp.HeartbeatIntervalMillis = int32(a.Interval.Milliseconds())
		if a.Assign {
			resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
			for id, numbers := range nextgen.ByTopic(nextgen.Partitions(a.Member.Assigned)) {
				resp.Assignment.Topics = append(resp.Assignment.Topics,
					kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: id, Partitions: numbers})
			}
		}
		reply(resp)
	})
}

func consumerHeartbeat(r *wire.Request, req *kmsg.ConsumerGroupHeartbeatRequest) *group.NextGenHeartbeat {
	b := &group.NextGenHeartbeat{Group: req.Group, Kind: nextgen.Consumer, Request: nextgen.Request{
		Member: req.MemberID, Epoch: req.MemberEpoch, Instance: orEmpty(req.InstanceID), Rack: orEmpty(req.RackID),
		RebalanceMs: req.RebalanceTimeoutMillis, Topics: req.SubscribedTopicNames,
		Expression: req.SubscribedTopicRegex, Assignor: req.ServerAssignor,
	}}
	if r.Version == 0 && b.Epoch == 0 && b.Member == "" {
		b.Member = rand.Text()
	}
	if req.Topics != nil {
		b.Owned = []nextgen.Partition{}
		for _, t := range req.Topics {
			for _, n := range t.Partitions {
				b.Owned = append(b.Owned, nextgen.Partition{Topic: t.TopicID, Number: n})
			}
		}
		b.Owned = inOrder(b.Owned)
	}
	return b
}

func inOrder(list []nextgen.Partition) []nextgen.Partition {
	slices.SortFunc(list, nextgen.Compare)
	return slices.Compact(list)
}

// checkConsumerHeartbeat returns the fault in those fields that the heartbeats of share groups lack, or nil.
func checkConsumerHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) error {
	joins, assignor := req.MemberEpoch == 0, orEmpty(req.ServerAssignor)
	switch {
	case isBlank(req.InstanceID) || isBlank(req.RackID):
		return failf(kerr.InvalidRequest, "the instance id or the rack is empty")
	case req.MemberEpoch < pauseEpoch:
		return failf(kerr.InvalidRequest, "the member's epoch is %d", req.MemberEpoch)
	case joins && req.RebalanceTimeoutMillis < 0:
		return failf(kerr.InvalidRequest, "a join needs a rebalance timeout")
	case joins && (req.Topics == nil || len(req.Topics) > 0):
		return failf(kerr.InvalidRequest, "a join needs an empty list of partitions")
	case joins && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return failf(kerr.InvalidRequest, "a join needs topics or a regular expression")
	case req.ServerAssignor != nil && assignor != nextgen.Uniform && assignor != nextgen.Range:
		return failf(kerr.UnsupportedAssignor, "the assignors are %s and %s, not %.100q",
			nextgen.Uniform, nextgen.Range, assignor)
	}
	return nil
}

// awaitArrival holds a member that joins while its group works in the source of a mirror.
func (h *groupRequests) awaitArrival(ctx context.Context, r *wire.Request, b *group.NextGenHeartbeat) error {
	img := h.cluster.Image()
	if len(img.Mirrors()) == 0 {
		return nil
	}
	topics := slices.Clone(b.Topics)
	if b.Streams != nil {
		topics = b.Streams.Topology.Inputs()
	}
	if matches, err := nextgen.Matcher(orEmpty(b.Expression)); err == nil {
		for t := range img.Topics() {
			if t.Mirroring != nil && matches(t.Name) && h.sees(r.Client(), acl.Describe, acl.Topic, t.Name) {
				topics = append(topics, t.Name)
			}
		}
	}
	r.GiveBack()
	defer waits(ctx)()
	return h.mirrors.AwaitArrival(ctx, b.Group, topics, heartbeatHold)
}
