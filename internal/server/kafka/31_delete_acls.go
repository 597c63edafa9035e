package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// DeleteAcls: versions 0 to 3, as in DescribeAcls. A filter that selects no ACL is not an error.

func deleteACLs(h *securityRequests, ctx context.Context, r *wire.Request, req *kmsg.DeleteACLsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	resp.Results = make([]kmsg.DeleteACLsResponseResult, len(req.Filters))
	cmd := &metadata.AlterACLs{At: h.wall().UnixMilli()}
	errs := make([]error, len(req.Filters))
	for i := range req.Filters {
		f := &req.Filters[i]
		filter, err := filterOf(f.ResourceType, f.ResourceName, f.ResourcePatternType, f.Principal, f.Host, f.Operation,
			f.PermissionType)
		errs[i] = err
		if err == nil {
			cmd.Delete = append(cmd.Delete, filter)
		}
	}
	done, err := h.alterACLs(ctx, r, cmd)
	if err == nil && len(done.Deleted) != len(cmd.Delete) {
		err = errWrongResult(cmd, done)
	}
	next := 0 // position in done.Deleted
	for i := range resp.Results {
		res := &resp.Results[i]
		errs[i] = cmp.Or(err, errs[i])
		res.ErrorCode, res.ErrorMessage = h.code(r.Key, errs[i]), message(errs[i])
		if errs[i] != nil {
			continue
		}
		for _, a := range done.Deleted[next] {
			res.MatchingACLs = append(res.MatchingACLs, deletedACL(&a))
		}
		next++
	}
	return resp
}

func deletedACL(a *acl.ACL) kmsg.DeleteACLsResponseResultMatchingACL {
	return kmsg.DeleteACLsResponseResultMatchingACL{
		ResourceType:        kmsg.ACLResourceType(a.Resource),
		ResourceName:        a.Name,
		ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern),
		Principal:           a.Principal,
		Host:                a.Host,
		Operation:           kmsg.ACLOperation(a.Operation),
		PermissionType:      kmsg.ACLPermissionType(a.Permission),
	}
}
