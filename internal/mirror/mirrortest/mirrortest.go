// Package mirrortest makes the metadata of a mirror, for tests without a node.
package mirrortest

import (
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// NewCache returns the metadata of a node with the mirror "old". The topics belong to it, and have two partitions.
func NewCache(topics map[string]metadata.Mirroring) *metadata.Cache {
	create := &metadata.CreateTopics{}
	for name, c := range topics {
		c.Mirror, c.Via = "old", []string{"source"}
		create.Topics = append(create.Topics, metadata.NewTopic{
			Name: name, ID: metadata.NewTopicID(), Partitions: 2, ReplicationFactor: 1, FirstTerm: 5_000_000,
			Mirroring: &c,
		})
	}

	cache, disk := metadata.NewCache(), ident.DirectoryID{1}
	sm := testkit.Must(metadata.Open(cache)(nil, "", nil, nil))
	founder := metadata.GenesisMember{Node: 1, DirectoryID: disk, Replica: 1}
	for _, cmd := range []metadata.Command{
		&metadata.Genesis{ClusterID: "here", Coordinators: 1, Members: []metadata.GenesisMember{founder}},
		&metadata.RegisterBroker{
			Node: 1, DirectoryID: disk, Previous: disk, KafkaHost: "127.0.0.1", KafkaPort: 1, RaftAddr: "r",
		},
		&metadata.PutMirror{Mirror: metadata.Mirror{
			Name: "old", From: []string{"127.0.0.1:1"}, Cluster: "source", Topics: []string{"*"},
		}},
		create,
	} {
		entry := raftgroup.Entry{Index: cache.Image().Index + 1, Term: 1, Data: testkit.Must(metadata.Encode(cmd))}
		testkit.Must(sm.Apply([]raftgroup.Entry{entry}))
	}
	return cache
}
