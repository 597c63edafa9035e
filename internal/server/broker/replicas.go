package broker

import (
	"context"
	"fmt"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/txn"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/schema/registry"
	"chronik/internal/server/kafka"
	"chronik/internal/storage/replicas"
)

// replicaSet has the objects that serve the replicas of this node: partitions, coordinators and the schema registry.
// The component for a kind of Raft group registers how its replicas are opened and served. It implements
// kafka.Replicas and controller.Served.
type replicaSet struct {
	partitions      replicas.Partitions
	coordinators    replicas.Table[*group.Coordinator]
	txnCoordinators replicas.Table[*txn.Coordinator]
	// schemas has the registry of the partition _schemas-0, which is in partitions too.
	schemas replicas.Table[*registry.Registry]

	kinds   map[ident.RaftGroupKind]replicaKind
	changed *task.Signal
}

type replicaKind struct {
	opener func(raftgroup.Spec) raftgroup.OpenFunc
	serve  func(*raftgroup.Replica, raftgroup.StateMachine) error
}

func addReplicas(n *node, meta *metadataState) *replicaSet {
	s := &replicaSet{kinds: map[ident.RaftGroupKind]replicaKind{}, changed: &meta.changed}

	// The replica of the metadata serves through the cache that it fills.
	registerKind(s, ident.KindMetadata, func(raftgroup.Spec) raftgroup.OpenFunc { return metadata.Open(meta.cache) },
		func(*raftgroup.Replica, *metadata.StateMachine) {})

	n.OnStop(func(context.Context) { s.closeAll() })
	return s
}

// registerKind says how the replicas of a kind are opened, and how the object that serves one gets into its table.
func registerKind[SM raftgroup.StateMachine](
	s *replicaSet, kind ident.RaftGroupKind, opener func(raftgroup.Spec) raftgroup.OpenFunc,
	serve func(*raftgroup.Replica, SM),
) {
	s.kinds[kind] = replicaKind{opener, func(r *raftgroup.Replica, opened raftgroup.StateMachine) error {
		sm, ok := opened.(SM)
		if !ok {
			return fmt.Errorf("replica %d has a state machine of unknown kind %T", r.ID(), opened)
		}
		serve(r, sm)
		return nil
	}}
}

// opener returns the function that opens a replica's state machine, or nil for an unknown kind.
func (s *replicaSet) opener(spec raftgroup.Spec) raftgroup.OpenFunc {
	kind, known := s.kinds[spec.Kind]
	if !known {
		return nil
	}
	return kind.opener(spec)
}

// Adopt makes the object that serves a replica, if its kind has one.
func (s *replicaSet) Adopt(r *raftgroup.Replica) error {
	sm := r.StateMachine()
	if sm == nil {
		return nil // halted or quarantined: it could not be opened
	}
	return s.kinds[r.Spec().Kind].serve(r, sm)
}

// Forget ends the object of a replica that is removed or quarantined. Close waits for goroutines that may look for
// participants here, so no lock is held.
func (s *replicaSet) Forget(id ident.RaftGroupID, replica ident.ReplicaID) {
	s.partitions.Take(id, replica)
	if c, ok := s.coordinators.Take(id, replica); ok {
		c.Close()
	}
	if c, ok := s.txnCoordinators.Take(id, replica); ok {
		c.Close()
	}
	if schemas, ok := s.schemas.Take(id, replica); ok {
		schemas.Close()
	}
}

// ReplicasChanged wakes the requests that wait for a replica.
func (s *replicaSet) ReplicasChanged() { s.changed.Notify() }

// Led implements controller.Served.
func (s *replicaSet) Led() []controller.Led {
	led := s.partitions.Led()
	out := make([]controller.Led, 0, len(led))
	for _, p := range led {
		out = append(out, controller.Led{RaftGroup: p.RaftGroup, Size: p.Size, Traffic: p.Traffic()})
	}
	return out
}

// Partition implements kafka.Replicas.
func (s *replicaSet) Partition(g ident.RaftGroupID) kafka.Partition {
	if p := s.partitions.Get(g); p != nil {
		return p
	}
	return nil
}

// Coordinator implements kafka.Replicas.
func (s *replicaSet) Coordinator(g ident.RaftGroupID) kafka.Coordinator {
	if co := s.coordinators.Get(g); co != nil {
		return co
	}
	return nil
}

// TxnCoordinator implements kafka.Replicas.
func (s *replicaSet) TxnCoordinator(g ident.RaftGroupID) kafka.TxnCoordinator {
	if co := s.txnCoordinators.Get(g); co != nil {
		return co
	}
	return nil
}

// dropOffsets removes the offsets that consumer groups have committed for some topics.
func (s *replicaSet) dropOffsets(gone func(topic string) bool) {
	for _, c := range s.coordinators.All() {
		c.DropTopics(gone)
	}
}

// heldOffsets counts the offsets that only a hold keeps, by topic, for each shard that this node coordinates.
func (s *replicaSet) heldOffsets() map[ident.RaftGroupID]map[string]int {
	held := map[ident.RaftGroupID]map[string]int{}
	for shard, c := range s.coordinators.All() {
		if expired, serves := c.HeldOffsets(); serves {
			held[shard] = expired
		}
	}
	return held
}

// pendingGroups is an admin.PendingGroupsFunc.
func (s *replicaSet) pendingGroups(producer int64) []string {
	var groups []string
	for _, c := range s.coordinators.All() {
		groups = append(groups, c.PendingGroups(producer)...)
	}
	slices.Sort(groups)
	return groups
}

// closeAll ends all coordinators and the schema registry.
func (s *replicaSet) closeAll() {
	for _, schemas := range s.schemas.All() {
		schemas.Close()
	}
	for _, c := range s.txnCoordinators.All() {
		c.Close()
	}
	for _, c := range s.coordinators.All() {
		c.Close()
	}
}
