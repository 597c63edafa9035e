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

// ShareGroupDescribe: versions 0 and 1, which are the same.

func shareGroupDescribe(
	h *groupRequests, _ context.Context, r *wire.Request, req *kmsg.ShareGroupDescribeRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	img, seen := h.cluster.Image(), map[string]bool{}
	for _, id := range req.GroupIDs {
		if seen[id] { // a small request would get a huge answer
			continue
		}
		seen[id] = true
		d := kmsg.NewShareGroupDescribeResponseGroup()
		d.GroupID = id
		g, err := h.nextGen(r, id, nextgen.Share)
		err = cmp.Or(r.Fits(resp.Groups), err)
		if err != nil {
			d.ErrorCode, d.ErrorMessage = h.code(r.Key, err), message(err)
			resp.Groups = append(resp.Groups, d)
			continue
		}
		d.GroupState, d.Assignor = g.State(), g.Assignor
		d.GroupEpoch, d.AssignmentEpoch = g.Epoch, g.AssignmentEpoch
		for _, m := range g.Members {
			d.Members = append(d.Members, describedSharer(img, m))
		}
		if req.IncludeAuthorizedOperations {
			d.AuthorizedOperations = h.operations(r.Client(), groupOperations, acl.Group, id)
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

func describedSharer(img *metadata.Image, m *nextgen.Member) kmsg.ShareGroupDescribeResponseGroupMember {
	d := kmsg.ShareGroupDescribeResponseGroupMember{
		MemberID: m.ID, RackID: orNil(m.Rack), MemberEpoch: m.Epoch, ClientID: m.Client.ID, ClientHost: m.Client.Host,
		SubscribedTopicNames: m.Topics,
	}
	for _, t := range assignmentOf(img, nextgen.Partitions(m.Assigned)).TopicPartitions {
		d.Assignment.TopicPartitions = append(d.Assignment.TopicPartitions,
			kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(t))
	}
	return d
}
