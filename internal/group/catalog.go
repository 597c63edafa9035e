package group

import (
	"iter"
	"net/netip"
	"strings"

	"chronik/internal/acl"
	"chronik/internal/members"
	"chronik/internal/metadata"
)

// Cluster is the view that a node has of its cluster. No method blocks.
type Cluster interface {
	// Image is the newest metadata.
	Image() *metadata.Image
	// Current is false from the start of the node until Image has been as new as the cluster's.
	Current() bool
	// Upgraded reports whether all nodes know modern groups (metadata.GroupEntries).
	Upgraded() bool
}

// catalog implements members.Catalog.
type catalog struct{ img *metadata.Image }

func topicOf(t *metadata.Topic) members.Topic {
	return members.Topic{ID: t.ID, Name: t.Name, Partitions: int32(len(t.Partitions))}
}

// Topic implements members.Catalog.
func (c catalog) Topic(name string) (members.Topic, bool) {
	t := c.img.Topic(name)
	if t == nil {
		return members.Topic{}, false
	}
	return topicOf(t), true
}

// Topics implements members.Catalog.
func (c catalog) Topics(client members.Client) iter.Seq[members.Topic] {
	security := c.img.Security()
	checked := security.Mode == metadata.ACLOn && client.User != ""
	host, _ := netip.ParseAddr(strings.TrimPrefix(client.Host, "/")) // a client without a socket has none
	q := acl.Question{Principal: client.User, Host: host.Unmap(), Operation: acl.Describe, Resource: acl.Topic}
	return func(yield func(members.Topic) bool) {
		for t := range c.img.Topics() {
			q.Name = t.Name
			if (!checked || security.Rules.Decide(q).Allowed) && !yield(topicOf(t)) {
				return
			}
		}
	}
}

// partitions returns those partitions of a classic member that exist.
func (c catalog) partitions(lists []topicPartitions) []members.Owned {
	var all []members.Owned
	for _, list := range lists {
		t, _ := c.Topic(list.topic)
		for _, n := range list.partitions {
			if n >= 0 && n < t.Partitions {
				all = append(all, members.Owned{Partition: members.Partition{Topic: t.ID, Number: n}})
			}
		}
	}
	return all
}
