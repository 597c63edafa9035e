package operate

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/security/acl"
)

// ACLRows returns the ACLs in words.
func ACLRows(acls []acl.ACL) []api.ACL {
	rows := []api.ACL{}
	for _, a := range acls {
		rows = append(rows, api.ACL{
			Permission: a.Permission.String(),
			Principal:  a.Principal,
			Operation:  a.Operation.String(),
			Resource:   a.Resource.String(),
			Name:       a.Name,
			Pattern:    a.Pattern.String(),
			Host:       a.Host,
		})
	}
	return rows
}

// ACLs lists the ACLs that any of the filters selects, and without filters all.
func (c *Cluster) ACLs(ctx context.Context, filters ...acl.Filter) ([]acl.ACL, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, c.client)
	if err == nil {
		err = kafkaerr.FromCode("list ACLs", resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	list := []acl.ACL{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			one := acl.ACL{
				Resource:   acl.Resource(r.ResourceType),
				Name:       r.ResourceName,
				Pattern:    acl.Pattern(r.ResourcePatternType),
				Principal:  a.Principal,
				Host:       a.Host,
				Operation:  acl.Operation(a.Operation),
				Permission: acl.Permission(a.PermissionType),
			}
			selects := func(f acl.Filter) bool { return f.Selects(&one) }
			if len(filters) == 0 || slices.ContainsFunc(filters, selects) {
				list = append(list, one)
			}
		}
	}
	return list, nil
}

// CreateACLs creates ACLs.
func (c *Cluster) CreateACLs(ctx context.Context, acls []acl.ACL) error {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range acls {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType:        kmsg.ACLResourceType(a.Resource),
			ResourceName:        a.Name,
			ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern),
			Principal:           a.Principal,
			Host:                a.Host,
			Operation:           kmsg.ACLOperation(a.Operation),
			PermissionType:      kmsg.ACLPermissionType(a.Permission),
		})
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	var errs []error
	for i, r := range resp.Results {
		if err := kafkaerr.FromCode(acls[i].String(), r.ErrorCode, r.ErrorMessage); err != nil {
			errs = append(errs, err)
		}
	}
	return joinSame(errs)
}

// joinSame returns the first error if all have the same cause, such as a missing permission, otherwise all of them.
func joinSame(errs []error) error {
	for _, err := range errs {
		if errors.Is(err, kerr.SecurityDisabled) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return err
		}
	}
	return kafkaerr.Join(errs)
}

// DeleteACLs deletes the ACLs that any of the filters selects, and returns them.
func (c *Cluster) DeleteACLs(ctx context.Context, filters []acl.Filter) ([]acl.ACL, error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, f := range filters {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType:        kmsg.ACLResourceType(f.Resource),
			ResourceName:        f.Name,
			ResourcePatternType: kmsg.ACLResourcePatternType(f.Pattern),
			Principal:           f.Principal,
			Host:                f.Host,
			Operation:           kmsg.ACLOperation(f.Operation),
			PermissionType:      kmsg.ACLPermissionType(f.Permission),
		})
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	var gone []acl.ACL
	var errs []error
	for _, r := range resp.Results {
		if err := kafkaerr.FromCode("remove ACLs", r.ErrorCode, r.ErrorMessage); err != nil {
			errs = append(errs, err)
		}
		for _, m := range r.MatchingACLs {
			gone = append(gone, acl.ACL{
				Resource:   acl.Resource(m.ResourceType),
				Name:       m.ResourceName,
				Pattern:    acl.Pattern(m.ResourcePatternType),
				Principal:  m.Principal,
				Host:       m.Host,
				Operation:  acl.Operation(m.Operation),
				Permission: acl.Permission(m.PermissionType),
			})
		}
	}
	return gone, joinSame(errs)
}

// ListACLs returns the ACLs of any cluster in words. The error has a text for users.
func ListACLs(ctx context.Context, client *kgo.Client) ([]api.ACL, error) {
	acls, err := New(client, nil).ACLs(ctx)
	return ACLRows(acls), kafkaerr.ForUsers(err)
}
