package broker

import (
	"fmt"
	"log/slog"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/txn"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/schema/registry"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
)

// served has the partitions, the coordinators and the schema registry that serve the replicas of a node.
type served struct {
	// These are the options of new coordinators, and of the schema registry.
	groupOptions  group.Options
	txnOptions    func(shard int32) txn.Options
	schemaOptions registry.Options

	partitions      replicas.Partitions
	coordinators    replicas.Table[*group.Coordinator]
	txnCoordinators replicas.Table[*txn.Coordinator]
	// schemas has the registry of the partition _schemas-0, which is in partitions too.
	schemas replicas.Table[*registry.Registry]
}

// add makes the object that serves a replica, if its kind has one.
func (s *served) add(r *raftgroup.Replica, log *slog.Logger) error {
	sm := r.StateMachine()
	if sm == nil {
		return nil // quarantined: it could not be opened
	}
	switch sm := sm.(type) {
	case *partition.StateMachine:
		p := partition.New(r, sm)
		s.addSchemas(r, p)
		s.partitions.Put(r, p)
	case *group.StateMachine:
		opt := s.groupOptions
		opt.Logger = log
		s.coordinators.Put(r, group.New(r, sm, opt))
	case *txn.StateMachine:
		s.txnCoordinators.Put(r, txn.New(r, sm, s.txnOptions(r.Spec().Partition)))
	case *metadata.StateMachine:
	default:
		return fmt.Errorf("replica %d has a state machine of unknown kind %T", r.ID(), sm)
	}
	return nil
}

// addSchemas starts the schema registry if p is its partition. This must happen before producers can find p.
func (s *served) addSchemas(r *raftgroup.Replica, p *partition.Partition) {
	spec := r.Spec()
	if spec.Topic != registry.Topic || spec.Partition != 0 {
		return
	}
	schemas := registry.New(p, strings.TrimSuffix(spec.Key, "-0"), s.schemaOptions)
	p.SetGate(schemas.Gate)
	if old := s.schemas.Put(r, schemas); old != nil {
		old.Close()
	}
}

// remove ends the object of a replica that is removed or quarantined. Close waits for goroutines that may look for
// participants here, so no lock is held.
func (s *served) remove(id ident.RaftGroupID, replica ident.ReplicaID) {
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

// dropOffsets removes the offsets that consumer groups have committed for some topics.
func (s *served) dropOffsets(gone func(topic string) bool) {
	for _, c := range s.coordinators.All() {
		c.DropTopics(gone)
	}
}

// heldOffsets counts the offsets that only a hold keeps, by topic, for each shard that this node coordinates.
func (s *served) heldOffsets() map[ident.RaftGroupID]map[string]int {
	held := map[ident.RaftGroupID]map[string]int{}
	for shard, c := range s.coordinators.All() {
		if expired, serves := c.HeldOffsets(); serves {
			held[shard] = expired
		}
	}
	return held
}

// close ends all coordinators and the schema registry.
func (s *served) close() {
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
