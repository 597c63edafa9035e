package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// CreateAcls: versions 0 to 3, as in DescribeAcls. An ACL that exists already is not an error.

func createACLs(h *securityRequests, ctx context.Context, r *wire.Request, req *kmsg.CreateACLsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	resp.Results = make([]kmsg.CreateACLsResponseResult, len(req.Creations))
	cmd := &metadata.AlterACLs{Create: make([]acl.ACL, len(req.Creations)), At: h.wall().UnixMilli()}
	for i := range req.Creations {
		c := &req.Creations[i]
		cmd.Create[i] = acl.ACL{
			Resource:   acl.Resource(c.ResourceType),
			Name:       c.ResourceName,
			Pattern:    acl.Pattern(c.ResourcePatternType),
			Principal:  c.Principal,
			Host:       c.Host,
			Operation:  acl.Operation(c.Operation),
			Permission: acl.Permission(c.PermissionType),
		}
	}
	made, err := h.alterACLs(ctx, r, cmd)
	for i := range resp.Results {
		each := err
		if err == nil && made.Errs[i] != nil {
			each = made.Errs[i]
		}
		resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = h.code(r.Key, each), message(each)
	}
	return resp
}
