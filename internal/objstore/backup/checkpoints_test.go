package backup

import (
	"context"
	"testing"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// oldPeers are nodes of a release that knows no methods.
type oldPeers struct{ transport.Sender }

func (oldPeers) Connected(ident.NodeID) bool { return true }

func (oldPeers) Call(context.Context, ident.NodeID, string, []byte) ([]byte, error) {
	return nil, transport.ErrUnknownMethod
}

// TestCheckpointsOfOldRelease: a node that does not know the request is reported with the remedy.
func TestCheckpointsOfOldRelease(t *testing.T) {
	b := New(Options{Self: peers.Self{Node: 1, Sender: oldPeers{}, Metadata: clusterOf(9)}})
	got, _ := b.TakeCheckpoints(t.Context(), "", -1, false)
	if len(got.Failed) != 1 || got.Failed[0].Error != peers.ErrOldRelease.Error() {
		t.Errorf("%+v, want %v", got, peers.ErrOldRelease)
	}
}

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
