package kafka

import (
	"context"
	"time"

	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
)

// Authorizer makes the decisions of a Handler about permissions for requests in other protocols (rule A18). It has no
// state, so it can exist before the Handler and the services that the Handler needs.
type Authorizer struct{ access access }

// NewAuthorizer returns an Authorizer. Its parameters are those of the Handler's Options.
func NewAuthorizer(meta Metadata, log *audit.Log, leaseExpired func(at time.Time) bool) *Authorizer {
	return &Authorizer{access{waitingMetadata{meta}, log, leaseExpired}}
}

// May reports whether a client may do something with a resource.
func (z *Authorizer) May(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	return z.access.may(c, op, typ, name)
}

// MayUseSubject is May for the topic that protects a subject of the schema registry.
func (z *Authorizer) MayUseSubject(c *acl.Client, op acl.Operation, topic string, subject audit.SubjectUse) bool {
	return z.access.mayFor(c, op, acl.Topic, topic, subject)
}

// Decide returns what the ACLs say, also in the ACL mode "audit", and records nothing. It is for a permission that has
// an alternative. The caller ends with May if the client has none of them.
func (z *Authorizer) Decide(c *acl.Client, op acl.Operation, typ acl.Resource, name string) acl.Decision {
	return z.access.decide(c, op, typ, name)
}

// Sees is May for an item of a list: a refusal is not recorded.
func (z *Authorizer) Sees(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	return z.access.sees(c, op, typ, name)
}

// SeesAll is Sees for all resources of a type. The answer does not depend on which of them exist (rule A15).
func (z *Authorizer) SeesAll(c *acl.Client, op acl.Operation, typ acl.Resource) bool {
	return z.access.seesAll(c, op, typ)
}

// Confirm is for changes, which call May afterwards. It returns nil when this node's users and ACLs are current, and
// the client's credentials are still valid. ctx must have a deadline.
func (z *Authorizer) Confirm(ctx context.Context, c *acl.Client) error {
	return z.access.confirm(ctx, c)
}
