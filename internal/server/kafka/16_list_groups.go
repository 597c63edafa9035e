package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// ListGroups: versions 0 to 5. Each broker lists the groups it coordinates; a client asks all.
//
//	v3  flexible
//	v4  states, to choose by and in the response
//	v5  types, likewise: classic, consumer or share
//
// A client that may not describe the cluster gets only the groups that it may describe.

func listGroups(h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.ListGroupsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	resp.Groups = []kmsg.ListGroupsResponseGroup{}
	err := h.listShards(ctx, groupShardsIn, &resp.UnknownTags, func(shard ident.RaftGroupID) error {
		c := h.cluster.Coordinator(shard)
		if c == nil {
			return kerr.NotCoordinator
		}
		groups, code := c.List(req.StatesFilter, req.TypesFilter)
		resp.Groups = append(resp.Groups, groups...)
		return kerr.ErrorForCode(code)
	})
	resp.ErrorCode = h.code(r.Key, err)

	if c := r.Client(); !h.has(c, acl.Describe, acl.Cluster, acl.ClusterName) {
		resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
			return !h.sees(c, acl.Describe, acl.Group, g.Group)
		})
	}
	return resp
}
