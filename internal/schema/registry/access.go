package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/security/acl"
)

// needs returns an error unless the client has a permission on the subject's topic. For a whole context it needs the
// permission on the cluster. The error is the same whether the subject exists or not.
func (c *call) needs(op acl.Operation, subject string) error {
	if isContext(subject) {
		return c.needsOnCluster(op)
	}
	if topic := TopicOf(subject); !c.may(op, acl.Topic, topic) {
		return Forbidden.Errorf("%s needs the operation %v on the topic %s", c.client.Principal(), op, topic)
	}
	return nil
}

func (c *call) needsOnCluster(op acl.Operation) error {
	if !c.may(op, acl.Cluster, acl.ClusterName) {
		return Forbidden.Errorf("%s needs the operation %v on the cluster", c.client.Principal(), op)
	}
	return nil
}

// permission is an operation on a resource.
type permission struct {
	op   acl.Operation
	typ  acl.Resource
	name string
}

// may reports whether the client has a permission, and notes it for reauthorize.
func (c *call) may(op acl.Operation, typ acl.Resource, name string) bool {
	allowed := c.opt.Cluster.May(c.client, op, typ, name)
	if allowed {
		c.granted = append(c.granted, permission{op, typ, name})
	}
	return allowed
}

// confirmWait bounds the read of the metadata before a write. It leaves time for another attempt of the request.
const confirmWait = 2 * time.Second

// reauthorize checks the permissions of a write again, with users and ACLs that are current (rule A29). It is not the
// first check, because most registrations find their schema, and so need no majority of the metadata.
func (c *call) reauthorize() error {
	ctx, cancel := context.WithTimeout(c.ctx, confirmWait)
	defer cancel()
	switch err := c.opt.Cluster.Confirm(ctx, c.client); {
	case errors.Is(err, acl.ErrCredentialsRevoked):
		return NoLogin.Errorf("%v", err)
	case err != nil:
		return fmt.Errorf("%w: %s", ErrAgain, err.Error())
	}

	for _, p := range c.granted {
		// Sees comes first, because May would record a refusal of the ACL mode "audit" a second time.
		if !c.opt.Cluster.Sees(c.client, p.op, p.typ, p.name) && !c.opt.Cluster.May(c.client, p.op, p.typ, p.name) {
			return Forbidden.Errorf("%s needs the operation %v on %v %s", c.client.Principal(), p.op, p.typ, p.name)
		}
	}
	return nil
}

// sees reports whether a subject appears in the client's lists.
func (c *call) sees(subject string) bool {
	return c.opt.Cluster.Sees(c.client, acl.Describe, acl.Topic, TopicOf(subject))
}

// reaches reports whether the client sees a version, or one that imports it directly or through others.
func (c *call) reaches(v *version) bool {
	seen := map[*version]bool{v: true}
	for queue := []*version{v}; len(queue) > 0; queue = queue[1:] {
		if c.sees(queue[0].subject) {
			return true
		}
		for _, importer := range c.view.importersOf(queue[0].slot) {
			if !seen[importer] {
				seen[importer], queue = true, append(queue, importer)
			}
		}
	}
	return false
}

// needsVersion returns an error unless the client may read a version.
func (c *call) needsVersion(place slot) error {
	if v := c.view.at(place); v != nil && !c.sees(place.subject) && c.reaches(v) {
		return nil
	}
	return c.needs(acl.Describe, place.subject)
}
