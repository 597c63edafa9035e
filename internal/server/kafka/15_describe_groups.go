package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// DescribeGroups: versions 0 to 6.
//
//	v3  authorized operations
//	v4  static members
//	v5  flexible
//	v6  a group that does not exist is an error instead of a dead group
//
// From version 6 on, a request about one group of any kind also gets its recent past and the clients that hold it up,
// in the field baseapi.DetailTag.

// dead is the state of a group that does not exist.
const dead = "Dead"

func describeGroups(
	h *groupRequests, _ context.Context, r *wire.Request, req *kmsg.DescribeGroupsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
	for _, id := range req.Groups {
		g := kmsg.NewDescribeGroupsResponseGroup()
		g.Group = id
		c, err := h.coordinator(r, id)
		err = cmp.Or(r.Fits(resp.Groups), err)
		if err == nil {
			g = c.Describe(id)
			h.counted(r.Key, g.ErrorCode)
		}
		if err == nil && g.ErrorCode == 0 && req.Version >= 6 && len(req.Groups) == 1 {
			resp.UnknownTags.Set(baseapi.DetailTag, h.visibleReport(r, id))
		}
		if err == nil && g.ErrorCode == 0 && g.State == dead && req.Version >= 6 {
			err = failf(kerr.GroupIDNotFound, "there is no classic group %s", id)
		}
		switch {
		case err != nil:
			g.ErrorCode, g.ErrorMessage = h.code(r.Key, err), message(err)
		case req.IncludeAuthorizedOperations && g.ErrorCode == 0:
			g.AuthorizedOperations = h.operations(r.Client(), groupOperations, acl.Group, id)
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

// visibleReport returns the report about a group as JSON, without the topics and quotas that the client may not see.
func (h *groupRequests) visibleReport(r *wire.Request, id string) []byte {
	report := h.groupReport(id)
	report.Removed = slices.DeleteFunc(report.Removed, func(lost baseapi.RemovedUnread) bool {
		return !h.sees(r.Client(), acl.Describe, acl.Topic, lost.Topic)
	})
	for i := range report.Throttled {
		if !h.sees(r.Client(), acl.DescribeConfigs, acl.Cluster, acl.ClusterName) {
			report.Throttled[i].Quotas = nil
		}
	}
	detail, _ := json.Marshal(report) // it has only texts, numbers and times
	return detail
}
