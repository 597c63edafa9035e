package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// DescribeAcls: versions 0 to 3.
//
//	v1  types of patterns; before, only literal ones exist
//	v2  flexible
//	v3  users as resources, which have no ACLs here

func describeACLs(
	h *securityRequests, ctx context.Context, r *wire.Request, req *kmsg.DescribeACLsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	f, err := filterOf(req.ResourceType, req.ResourceName, req.ResourcePatternType, req.Principal, req.Host,
		req.Operation, req.PermissionType)
	if err == nil {
		err = h.maySeeACLs(r.Client())
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, adminTimeout)
		defer cancel()
		err = h.cluster.ReadMetadata(ctx) // another node may have changed the ACLs just before
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
		return resp
	}
	acls := h.cluster.Image().Security().Rules.ACLs()
	for i := range acls {
		if f.Selects(&acls[i]) {
			resp.Resources = appendACL(resp.Resources, &acls[i])
		}
	}
	return resp
}

// appendACL adds an ACL to a response. The ACLs are in order, so those of one resource are neighbours.
func appendACL(all []kmsg.DescribeACLsResponseResource, a *acl.ACL) []kmsg.DescribeACLsResponseResource {
	typ, pattern := kmsg.ACLResourceType(a.Resource), kmsg.ACLResourcePatternType(a.Pattern)
	if n := len(all); n == 0 || all[n-1].ResourceType != typ || all[n-1].ResourceName != a.Name ||
		all[n-1].ResourcePatternType != pattern {
		all = append(all, kmsg.DescribeACLsResponseResource{
			ResourceType: typ, ResourceName: a.Name,
			ResourcePatternType: pattern,
		})
	}
	last := &all[len(all)-1]
	last.ACLs = append(last.ACLs, kmsg.DescribeACLsResponseResourceACL{
		Principal:      a.Principal,
		Host:           a.Host,
		Operation:      kmsg.ACLOperation(a.Operation),
		PermissionType: kmsg.ACLPermissionType(a.Permission),
	})
	return all
}
