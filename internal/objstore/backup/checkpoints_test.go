package backup

import (
	"testing"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// clusterOf returns the metadata of a cluster with these nodes.
func clusterOf(nodes ...ident.NodeID) *metadata.Cache {
	cache := metadata.NewCache()
	sm := testkit.Must(metadata.Open(cache)(nil, "", nil, nil))
	apply := func(cmd metadata.Command) {
		entry := raftgroup.Entry{Index: cache.Image().Index + 1, Term: 1, Data: testkit.Must(metadata.Encode(cmd))}
		testkit.Must(sm.Apply([]raftgroup.Entry{entry}))
	}
	first := metadata.GenesisMember{Node: nodes[0], DirectoryID: ident.DirectoryID{byte(nodes[0])}, Replica: 1}
	apply(&metadata.Genesis{ClusterID: "c", Members: []metadata.GenesisMember{first}, Coordinators: 1, Level: 1})
	for _, node := range nodes {
		apply(&metadata.RegisterBroker{
			Node: node, DirectoryID: ident.DirectoryID{byte(node)}, KafkaHost: "h", KafkaPort: 1, RaftAddr: "r",
		})
	}
	return cache
}

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}
