package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// Every request is checked against the cluster's ACLs. The table in api.go has the operations that each API needs. The
// handlers name the resources: they call authorize, or a function that finds a resource and calls authorize (topic,
// coordinator, txnCoordinator). Calls inside the node, such as those of coordinators, are never checked.
//
// A client without the permission gets the same answer for a resource that exists and for one that does not. Topic ids
// are random and cannot be guessed, so an unknown id has an error of its own.

// needs has the operations that a client needs on the resources that a request names.
type needs struct {
	topic, group, txn, cluster acl.Operation
	// nothing: every client may send the request.
	nothing bool
	// administrative marks an administrative change that needs only Read, as in Kafka.
	administrative bool
}

// onEach needs the same operation on each type of resource that has settings.
func onEach(op acl.Operation) needs { return needs{topic: op, group: op, cluster: op} }

// on returns the operation that is needed on a type of resource; 0 if the API names no such resource.
func (n *needs) on(typ acl.Resource) acl.Operation {
	switch typ {
	case acl.Topic:
		return n.topic
	case acl.Group:
		return n.group
	case acl.TransactionalID:
		return n.txn
	case acl.Cluster:
		return n.cluster
	default:
		return 0
	}
}

// access decides about the permissions of clients.
type access struct {
	cluster Metadata
	record  *audit.Log
	// leaseExpired is Options.LeaseExpired.
	leaseExpired func(at time.Time) bool
}

// authorize returns nil if the request's sender has the permission on a resource that the API needs. Otherwise it
// returns Kafka's error for this type of resource.
func (a *access) authorize(r *wire.Request, typ acl.Resource, name string) error {
	if op := lookup(kmsg.Key(r.Key)).needs.on(typ); op != 0 && a.may(r.Client(), op, typ, name) {
		return nil
	}
	return refusalOf(r, typ)
}

// authorizeCluster is authorize for the cluster itself.
func (a *access) authorizeCluster(r *wire.Request) error {
	return a.authorize(r, acl.Cluster, acl.ClusterName)
}

func refusalOf(r *wire.Request, typ acl.Resource) error {
	switch c := r.Client(); {
	case r.Refusal != nil:
		return r.Refusal
	case c.Unconfirmed && typ == acl.Group:
		return errUnconfirmedGroup
	case c.Unconfirmed:
		return errUnconfirmed
	}
	switch typ {
	case acl.Topic:
		return kerr.TopicAuthorizationFailed
	case acl.Group:
		return kerr.GroupAuthorizationFailed
	case acl.TransactionalID:
		return kerr.TransactionalIDAuthorizationFailed
	default:
		return kerr.ClusterAuthorizationFailed
	}
}

// may reports whether a client may do something with a resource. A refusal is recorded. In the ACL mode "audit" it has
// no other effect.
func (a *access) may(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	return a.mayFor(c, op, typ, name, audit.SubjectUse{})
}

// mayFor is may, and names a subject of the schema registry in the record.
func (a *access) mayFor(
	c *acl.Client, op acl.Operation, typ acl.Resource, name string, subject audit.SubjectUse,
) bool {
	s := a.cluster.Image().Security()
	switch {
	case c.Unconfirmed:
		return false
	case s.Mode == metadata.ACLOff || c.Local:
		return true
	}
	q := question(c, op, typ, name)
	d := s.Rules.Decide(q)
	if d.Allowed {
		return true
	}
	enforced := s.Mode == metadata.ACLOn
	a.record.RefusedSubject(c, q, d, enforced, subject)
	return !enforced
}

// has reports whether the ACLs allow an operation, also in the ACL mode "audit". A refusal is not recorded, because the
// caller then asks for another permission that is enough.
func (a *access) has(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	return a.decide(c, op, typ, name).Allowed
}

// decide is has with the ACL that decides.
func (a *access) decide(c *acl.Client, op acl.Operation, typ acl.Resource, name string) acl.Decision {
	s := a.cluster.Image().Security()
	switch {
	case c.Unconfirmed:
		return acl.Decision{}
	case s.Mode == metadata.ACLOff || c.Local:
		return acl.Decision{Allowed: true}
	}
	return s.Rules.Decide(question(c, op, typ, name))
}

// hasAny is has for at least one resource of a type.
func (a *access) hasAny(c *acl.Client, op acl.Operation, typ acl.Resource) bool {
	s := a.cluster.Image().Security()
	return !c.Unconfirmed &&
		(s.Mode == metadata.ACLOff || c.Local || s.Rules.DecideAny(question(c, op, typ, "")).Allowed)
}

// sees reports whether a list for the client contains a resource, or an operation. Omissions are not recorded, because
// the client has not named the resource.
func (a *access) sees(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	return a.cluster.Image().Security().Mode != metadata.ACLOn || a.has(c, op, typ, name)
}

// seesAll is sees for all resources of a type.
func (a *access) seesAll(c *acl.Client, op acl.Operation, typ acl.Resource) bool {
	s := a.cluster.Image().Security()
	return s.Mode != metadata.ACLOn || c.Local || s.Rules.AllowsAll(question(c, op, typ, ""))
}

func question(c *acl.Client, op acl.Operation, typ acl.Resource, name string) acl.Question {
	return acl.Question{Principal: c.Principal(), Host: c.Addr, Operation: op, Resource: typ, Name: name}
}

// Bits of the operations that exist for each type of resource (KIP-430).
const (
	clusterOperations = 1<<acl.Create | 1<<acl.Alter | 1<<acl.Describe | 1<<acl.ClusterAction |
		1<<acl.DescribeConfigs | 1<<acl.AlterConfigs | 1<<acl.IdempotentWrite
	groupOperations = 1<<acl.Read | 1<<acl.Delete | 1<<acl.Describe | 1<<acl.DescribeConfigs | 1<<acl.AlterConfigs
	topicOperations = groupOperations | 1<<acl.Write | 1<<acl.Create | 1<<acl.Alter
)

// operations returns the bits of those operations that the client may do with a resource.
func (a *access) operations(c *acl.Client, existing int32, typ acl.Resource, name string) int32 {
	var allowed int32
	for op := acl.Read; op <= acl.IdempotentWrite; op++ {
		if bit := int32(1) << op; existing&bit != 0 && a.sees(c, op, typ, name) {
			allowed |= bit
		}
	}
	return allowed
}

// ofCluster returns the bits of the operations on the cluster. A client that may not describe the cluster gets none.
func (a *access) ofCluster(c *acl.Client) int32 {
	if !a.may(c, acl.Describe, acl.Cluster, acl.ClusterName) {
		return 0
	}
	return a.operations(c, clusterOperations, acl.Cluster, acl.ClusterName)
}

// topic is findTopic for a client. The error is the same for a topic that the client may not use and for one that does
// not exist.
func (a *access) topic(
	r *wire.Request, img *metadata.Image, name string, id metadata.TopicID, byID bool,
) (*metadata.Topic, error) {
	return a.cachedTopic(nil, r, img, name, id, byID)
}

// cachedTopic is topic with a cache of the decisions, which may be nil.
func (a *access) cachedTopic(
	cache *aclCache, r *wire.Request, img *metadata.Image, name string, id metadata.TopicID, byID bool,
) (*metadata.Topic, error) {
	t, err := findTopic(img, name, id, byID)
	var refused error
	switch {
	case r.Client().Unconfirmed:
		refused = refusalOf(r, acl.Topic)
	case t != nil:
		refused = a.authorizeTopic(cache, r, t)
	case !byID:
		refused = a.authorize(r, acl.Topic, name)
	}
	if refused != nil {
		return nil, refused
	}
	return t, err
}

// mayCreate returns nil if the client may create a topic: with the operation Create on the cluster or on the topic.
func (a *access) mayCreate(r *wire.Request, topic string) error {
	if c := r.Client(); a.has(c, acl.Create, acl.Cluster, acl.ClusterName) || a.may(c, acl.Create, acl.Topic, topic) {
		return nil
	}
	return refusalOf(r, acl.Topic)
}

// authorizeConfigs checks the permission to the settings of a resource. Those that belong to no topic and no consumer
// group belong to the cluster.
func (a *access) authorizeConfigs(r *wire.Request, typ kmsg.ConfigResourceType, name string) error {
	switch typ {
	case kmsg.ConfigResourceTypeTopic:
		return a.authorize(r, acl.Topic, name)
	case kmsg.ConfigResourceTypeGroupConfig:
		if r.Client().Unconfirmed { // no coordinator has the settings of a group
			return refusalOf(r, acl.Cluster)
		}
		return a.authorize(r, acl.Group, name)
	default:
		return a.authorizeCluster(r)
	}
}

// mayChangeSecurity returns nil if a client may change users and ACLs. Before the ACL mode is "on", only superusers and
// local clients may: otherwise any client of a cluster without ACLs could make itself the administrator.
func (a *access) mayChangeSecurity(c *acl.Client) error {
	s := a.cluster.Image().Security()
	q := acl.Question{
		Principal: c.Principal(), Host: c.Addr, Operation: acl.Alter, Resource: acl.Cluster, Name: acl.ClusterName,
	}
	switch {
	case c.Unconfirmed:
		return errUnconfirmed
	case isSuperuser(s, c):
		return nil
	case s.Mode != metadata.ACLOn:
		a.record.Refused(c, q, acl.Decision{}, true)
		return errNotSuperuser
	case !a.may(c, q.Operation, q.Resource, q.Name):
		return kerr.ClusterAuthorizationFailed
	default:
		return nil
	}
}

// isSuperuser reports whether no ACL is checked for a client.
func isSuperuser(s *metadata.Security, c *acl.Client) bool {
	return c.Local || s.Superuser(c.Principal().Name)
}

// maySeeACLs returns nil if a client may list the ACLs.
func (a *access) maySeeACLs(c *acl.Client) error {
	s := a.cluster.Image().Security()
	switch {
	case s.Mode == metadata.ACLOff && !isSuperuser(s, c):
		return errACLsOff
	case !a.may(c, acl.Describe, acl.Cluster, acl.ClusterName):
		return kerr.ClusterAuthorizationFailed
	default:
		return nil
	}
}

// maySeeUsers returns nil if a client may list the users. A cluster without security has none, and any client may know
// that.
func (a *access) maySeeUsers(c *acl.Client) error {
	if s := a.cluster.Image().Security(); s.Mode == metadata.ACLOff && len(s.Users) == 0 {
		return nil
	}
	return a.maySeeACLs(c)
}
