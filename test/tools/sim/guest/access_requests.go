//go:build integration

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

// ask sends a request that changes something, and returns the first error in the answer.
func (a *access) ask(ctx context.Context, node int, req kmsg.Request) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	got, err := a.admins[node].SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return err
	}
	code := int16(0)
	see := func(one int16) {
		if code == 0 {
			code = one
		}
	}
	switch r := got.(type) {
	case *kmsg.AlterUserSCRAMCredentialsResponse:
		for _, one := range r.Results {
			if one.ErrorCode != kerr.ResourceNotFound.Code { // an earlier attempt has deleted the user
				see(one.ErrorCode)
			}
		}
	case *kmsg.CreateACLsResponse:
		for _, one := range r.Results {
			see(one.ErrorCode)
		}
	case *kmsg.DeleteACLsResponse:
		for _, one := range r.Results {
			see(one.ErrorCode)
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		for _, one := range r.Resources {
			see(one.ErrorCode)
		}
	default:
		return fmt.Errorf("an answer of the type %T", got)
	}
	return kerr.ErrorForCode(code)
}

// upsert creates a user.
func (a *access) upsert(name string) kmsg.Request {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
	u.Name = name
	u.Mechanism = scramSHA256
	u.Iterations = sasl.GeneratedIterations
	u.Salt = a.salt
	u.SaltedPassword = a.salted
	req.Upsertions = append(req.Upsertions, u)
	return req
}

// rule allows or denies a user to read the load's topic.
func rule(name string, permission acl.Permission) kmsg.Request {
	return create(kmsg.ACLResourceTypeTopic, topic, acl.User(name), kmsg.ACLOperationRead,
		kmsg.ACLPermissionType(permission))
}

// taking returns a request that takes the user's right away: without the ACL, with another ACL that denies, or without
// the user.
func taking(rng *rand.Rand, name string) kmsg.Request {
	switch rng.IntN(3) {
	case 0:
		return rule(name, acl.Deny)
	case 1:
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		d := kmsg.NewAlterUserSCRAMCredentialsRequestDeletion()
		d.Name, d.Mechanism = name, scramSHA256
		req.Deletions = append(req.Deletions, d)
		return req
	default:
		req := kmsg.NewPtrDeleteACLsRequest()
		f := kmsg.NewDeleteACLsRequestFilter()
		principal := acl.User(name)
		f.Principal = &principal
		f.ResourceType, f.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
		f.Operation, f.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		req.Filters = append(req.Filters, f)
		return req
	}
}

// everything allows clients without a login everything.
func everything() kmsg.Request {
	req := create(kmsg.ACLResourceTypeCluster, acl.ClusterName, acl.Anonymous, kmsg.ACLOperationAll,
		kmsg.ACLPermissionTypeAllow)
	for _, typ := range []kmsg.ACLResourceType{
		kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId,
	} {
		more := create(typ, acl.Wildcard, acl.Anonymous, kmsg.ACLOperationAll, kmsg.ACLPermissionTypeAllow)
		req.Creations = append(req.Creations, more.Creations...)
	}
	return req
}

func create(
	typ kmsg.ACLResourceType, name, principal string, op kmsg.ACLOperation, permission kmsg.ACLPermissionType,
) *kmsg.CreateACLsRequest {
	req := kmsg.NewPtrCreateACLsRequest()
	c := kmsg.NewCreateACLsRequestCreation()
	c.ResourceType, c.ResourceName, c.ResourcePatternType = typ, name, kmsg.ACLResourcePatternTypeLiteral
	c.Principal = principal
	c.Host = acl.Wildcard
	c.Operation = op
	c.PermissionType = permission
	req.Creations = append(req.Creations, c)
	return req
}

// setting changes a setting of the whole cluster.
func setting(name, value string) kmsg.Request {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType = kmsg.ConfigResourceTypeBroker
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	c.Name, c.Op, c.Value = name, kmsg.IncrementalAlterConfigOpSet, &value
	r.Configs = append(r.Configs, c)
	req.Resources = append(req.Resources, r)
	return req
}
