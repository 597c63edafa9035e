package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
	"chronik/internal/server/wire"
)

// filterOf returns the filter of a DescribeAcls or DeleteAcls request.
func filterOf(
	typ kmsg.ACLResourceType, name *string, pattern kmsg.ACLResourcePatternType, principal, host *string,
	op kmsg.ACLOperation, p kmsg.ACLPermissionType,
) (acl.Filter, error) {
	f := acl.Filter{
		Resource: acl.Resource(typ), Name: name, Pattern: acl.Pattern(pattern), Principal: principal, Host: host,
		Operation: acl.Operation(op), Permission: acl.Permission(p),
	}
	tooLow := f.Resource < acl.AnyResource || f.Pattern < acl.AnyPattern || f.Operation < acl.AnyOperation ||
		f.Permission < acl.AnyPermission
	if tooLow || f.Pattern > acl.Prefixed || f.Permission > acl.Allow {
		return f, failf(kerr.InvalidRequest,
			"the filter has an unknown resource type, pattern type, operation or permission")
	}
	return f, nil
}

// scramMechanisms are the mechanisms by their numbers in this API.
var scramMechanisms = map[int8]string{1: sasl.ScramSHA256, 2: sasl.ScramSHA512}

// alterACLs submits a change of ACLs, if the request's sender may change them.
func (h *securityRequests) alterACLs(
	ctx context.Context, r *wire.Request, cmd *metadata.AlterACLs,
) (*metadata.AlterACLsResult, error) {
	if err := h.mayChangeSecurity(r.Client()); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	return submit[metadata.AlterACLsResult](ctx, h.commands, r.Client(), cmd)
}
