package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// ConsumerGroupDescribe: versions 0 and 1. A classic group is not found; tools then ask with DescribeGroups.
//
//	v1  the protocol of each member

func consumerGroupDescribe(
	h *groupRequests, _ context.Context, r *wire.Request, req *kmsg.ConsumerGroupDescribeRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	img, seen := h.cluster.Image(), map[string]bool{}
	for _, id := range req.Groups {
		if seen[id] { // a small request would get a huge answer
			continue
		}
		seen[id] = true
		d := kmsg.NewConsumerGroupDescribeResponseGroup()
		d.Group = id
		g, err := h.nextGen(r, id, nextgen.Consumer)
		err = cmp.Or(r.Fits(resp.Groups), err)
		if err != nil {
			d.ErrorCode, d.ErrorMessage = h.code(r.Key, err), message(err)
			resp.Groups = append(resp.Groups, d)
			continue
		}
		d.State, d.AssignorName = g.State(), g.Assignor
		d.Epoch, d.AssignmentEpoch = g.Epoch, g.AssignmentEpoch
		for _, m := range g.Members {
			d.Members = append(d.Members, describedConsumer(img, m))
		}
		if req.IncludeAuthorizedOperations {
			d.AuthorizedOperations = h.operations(r.Client(), groupOperations, acl.Group, id)
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

func describedConsumer(img *metadata.Image, m *nextgen.Member) kmsg.ConsumerGroupDescribeResponseGroupMember {
	d := kmsg.ConsumerGroupDescribeResponseGroupMember{
		MemberID: m.ID, InstanceID: orNil(m.Instance), RackID: orNil(m.Rack), MemberEpoch: m.Epoch,
		ClientID: m.Client.ID, ClientHost: m.Client.Host,
		SubscribedTopics: m.Topics, SubscribedTopicRegex: &m.Expression,
		Assignment: assignmentOf(img, m.Held()), TargetAssignment: assignmentOf(img, m.TargetAssignment),
	}
	if m.Classic == nil {
		d.MemberType = 1
	}
	if m.Away {
		d.MemberEpoch = pauseEpoch
	}
	return d
}

// assignmentOf leaves out the partitions of deleted topics.
func assignmentOf(img *metadata.Image, all []nextgen.Partition) (a kmsg.Assignment) {
	for id, numbers := range nextgen.ByTopic(all) {
		if t := img.TopicByID(id); t != nil {
			a.TopicPartitions = append(a.TopicPartitions,
				kmsg.AssignmentTopicPartition{TopicID: id, Topic: t.Name, Partitions: numbers})
		}
	}
	return a
}
