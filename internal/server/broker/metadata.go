package broker

import (
	"context"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// metadataState is what this node knows about its cluster: the Image, and the leaders of the Raft groups. It
// implements group.Cluster.
type metadataState struct {
	cache    *metadata.Cache
	features *metadata.Features
	leaders  *leaders.Table
	lagging  *leaders.Lagging

	// current is closed once the Image has been as new as the cluster's.
	current chan struct{}
	// changed wakes all that wait for a change of the Image, of replicas or of connections.
	changed task.Signal
}

func addMetadata(n *node) *metadataState {
	m := &metadataState{
		leaders: leaders.New(n.id),
		lagging: leaders.NewLagging(),
		cache:   metadata.NewNodeCache(n.cfg.ClusterValues()),
		current: make(chan struct{}),
	}
	m.features = metadata.NewFeatures(n.id, m.cache.Image, m.current)
	n.Go(m.pruning(m.leaders.Prune))
	return m
}

const pruneEvery = time.Minute

// pruning returns the work that removes the deleted Raft groups from a table. It repeats, because a late message or
// request can add a group after its deletion.
func (m *metadataState) pruning(prune func(deleted func(ident.RaftGroupID) bool)) func(context.Context) {
	return func(ctx context.Context) {
		for range task.Every(ctx, pruneEvery) {
			prune(m.Image().Deleted)
		}
	}
}

// Image implements group.Cluster.
func (m *metadataState) Image() *metadata.Image { return m.cache.Image() }

// settings returns the cluster settings in force.
func (m *metadataState) settings() *metadata.ClusterSettings { return m.Image().ClusterSettings() }

// Current implements group.Cluster.
func (m *metadataState) Current() bool {
	select {
	case <-m.current:
		return true
	default:
		return false
	}
}

// Supports implements group.Cluster.
func (m *metadataState) Supports(f feature.Feature) bool { return m.features.Supports(f) }

// lags reports whether the replica of a group on a node is not in sync. A leader has all committed records, even if it
// lagged behind the one before.
func (m *metadataState) lags(g ident.RaftGroupID, node ident.NodeID) bool {
	return m.leaders.Get(g).Node != node && m.lagging.Has(leaders.Voter{RaftGroup: g, Node: node})
}

// minReplicas returns the number of replicas that a write to a partition waits for.
func (m *metadataState) minReplicas(spec raftgroup.Spec) int {
	img := m.Image()
	t, p := img.TopicOf(spec.Group)
	if t == nil {
		return 1
	}
	setting := img.TopicSettings(t.Configs).MinInsyncReplicas
	return availability.MinInsync(setting, len(p.ReplicaNodes()))
}

// succession returns the nodes that shall lead a group, in the order of its replicas, but incomplete ones and the
// witness last. The metadata group has no such order.
func (m *metadataState) succession(group ident.RaftGroupID) []ident.NodeID {
	p := m.Image().Partition(group)
	if p == nil || p.Kind == ident.KindMetadata {
		return nil
	}

	var complete, incomplete []ident.NodeID
	for _, r := range p.Replicas {
		switch {
		case r.Incomplete || r.Witness:
			incomplete = append(incomplete, r.Node)
		case r.Voter():
			complete = append(complete, r.Node)
		}
	}
	// The lost voter that an incomplete replica replaces has the same node.
	complete = slices.DeleteFunc(complete, func(n ident.NodeID) bool { return slices.Contains(incomplete, n) })
	return append(complete, incomplete...)
}
