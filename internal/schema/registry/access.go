package registry

import (
	"chronik/internal/security/acl"
)

// needs returns an error unless the client has a permission on the subject's topic. For a whole context it needs the
// permission on the cluster. The error is the same whether the subject exists or not.
func (c *call) needs(op acl.Operation, subject string) error {
	if isContext(subject) {
		return c.needsOnCluster(op)
	}
	if topic := TopicOf(subject); !c.opt.Cluster.May(c.client, op, acl.Topic, topic) {
		return Forbidden.Errorf("%s needs the operation %v on the topic %s", c.client.Principal(), op, topic)
	}
	return nil
}

func (c *call) needsOnCluster(op acl.Operation) error {
	if !c.opt.Cluster.May(c.client, op, acl.Cluster, acl.ClusterName) {
		return Forbidden.Errorf("%s needs the operation %v on the cluster", c.client.Principal(), op)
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
