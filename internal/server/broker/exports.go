package broker

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/client/adminapi"
	"chronik/internal/coordinator/group"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/server/admin"
	"chronik/internal/server/observe"
	"chronik/internal/storage/partition"
)

// exports is what the list of components hands to the Broker. No component gets it.
type exports struct {
	source Source

	// These are for the methods of the Broker.
	meta    *metadataState
	store   *storage
	served  *replicaSet
	raft    *raftGroups
	cluster *cluster
	leaders *leaderView

	// forTests has further components. Only the tests of this package read it.
	forTests []any
}

// openNode is a node whose components exist.
type openNode struct {
	*node
	exports *exports
}

// Source has the services of a node for callers in its process: drills, simulations and tests. They are the ones
// behind the admin API, but check no permissions of that API.
type Source struct {
	*observe.View
	Backups   admin.Backups
	Placement admin.Placement
	Kafka     admin.KafkaFunc
	MayStop   admin.MayStopFunc
	Compact   admin.CompactFunc
	Release   admin.ReleaseFunc
	Clone     admin.CloneFunc
	Complain  admin.ComplainFunc
	Security  func() api.Security

	ConfirmRestored func(ctx context.Context, resumeRetention bool) (adminapi.ConfirmedRestore, error)
}

// Source returns the services of the node that runs. After a new identity, it must be called again.
func (b *Broker) Source() *Source { return &b.exports().source }

func (b *Broker) exports() *exports { return b.current.Load().exports }

// RaftGroups returns the node's groups and their shared log, nil after its end. A simulation compares sent frames with
// the log, and moves leaderships.
func (b *Broker) RaftGroups() (*raftgroup.Host, *raftlog.Log) {
	select {
	case <-b.done:
		return nil, nil
	default:
		e := b.exports()
		return e.raft.host, e.store.raftlog
	}
}

// Coordinator returns the node's replica of a shard of the consumer groups, or nil. A simulation checks its state.
func (b *Broker) Coordinator(g ident.RaftGroupID) *group.Coordinator {
	return b.exports().served.coordinators.Get(g)
}

// Partition returns the node's replica of a topic partition, or nil. A simulation checks its segments.
func (b *Broker) Partition(g ident.RaftGroupID) *partition.Partition {
	return b.exports().served.partitions.Get(g)
}
