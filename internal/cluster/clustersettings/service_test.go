package clustersettings

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// loneNode is node 1 of a cluster whose other nodes are down. It applies each command at once.
type loneNode struct {
	peers.Cluster
	transport.Sender
	sm    raftgroup.StateMachine
	index ident.Index
}

func (*loneNode) Connected(ident.NodeID) bool { return false }

func (n *loneNode) Submit(_ context.Context, cmd metadata.Command) (any, error) {
	n.index++
	results := testkit.Must(n.sm.Apply([]raftgroup.Entry{{Index: n.index, Data: testkit.Must(metadata.Encode(cmd))}}))
	return nil, results[0].(*metadata.Reply).Err
}

func startFounder(t *testing.T, founders ident.NodeID, file config.ClusterValues) *Service {
	cache := metadata.NewNodeCache(file)
	n := &loneNode{sm: testkit.Must(metadata.Open(cache)(nil, "", nil, nil))}
	genesis := &metadata.Genesis{ClusterID: "c", Coordinators: 1, Version: feature.Latest}
	for node := ident.NodeID(1); node <= founders; node++ {
		genesis.Members = append(genesis.Members,
			metadata.GenesisMember{Node: node, DirectoryID: ident.DirectoryID{byte(node)}, Replica: ident.ReplicaID(node)})
	}
	testkit.Must(n.Submit(t.Context(), genesis))

	s := New(peers.Self{
		Cluster: n, Sender: n, Node: 1, Metadata: cache, Features: metadata.NewFeatures(1, cache.Image, nil),
		Methods: peers.NewMethods(), Log: slog.New(slog.DiscardHandler),
	}, file)
	testkit.NoErr(t, s.Start(t.Context()))
	return s
}

func TestFirstValuesWaitForAllFounders(t *testing.T) {
	for founders, isStored := range map[ident.NodeID]bool{1: true, 2: false} {
		s := startFounder(t, founders, config.ClusterValues{"topic.retention": "1h"})
		if got := s.Describe(t.Context()); got.Stored != isStored || len(got.Unknown) != int(founders)-1 {
			t.Errorf("with %d founders, stored is %v, and %v are unknown", founders, got.Stored, got.Unknown)
		}
		if got := s.self.Metadata.Image().ClusterSettings().Retention; got != time.Hour {
			t.Errorf("with %d founders, the retention is %v", founders, got)
		}
	}
}

func TestDifferences(t *testing.T) {
	const factor, least = "cluster.replication_factor", "cluster.min_replication_factor"
	got := differences(2, config.ClusterValues{factor: "2", "topic.retention": "168h"}, config.ClusterValues{least: "3"})
	want := []api.SettingDifference{
		{Node: 2, Name: factor, InForce: "3", File: "2", Conflict: least},
		{Node: 2, Name: least, InForce: "3", File: "1", Missing: true},
	}
	if !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
}
