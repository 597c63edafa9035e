// Package serving finds the serving side of a group: a topic partition or a coordinator. It exists while the node has a
// replica of the group, on leaders and followers.
package serving

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"chronik/internal/group"
	"chronik/internal/ident"
	"chronik/internal/metadata"
	"chronik/internal/partition"
	"chronik/internal/raftgroup"
	"chronik/internal/schemaregistry"
	"chronik/internal/txn"
)

// Registry finds the serving side of a group by the group's id: the partition or the coordinator that Kafka clients
// use. No lookup holds a lock for long.
type Registry struct {
	// GroupOptions and TxnOptions are the options of new coordinators.
	GroupOptions group.Options
	TxnOptions   func(shard int32) txn.Options
	// SchemaOptions are those of the schema registry.
	SchemaOptions schemaregistry.Options

	Partitions      Sides[*partition.Partition]
	Coordinators    Sides[*group.Coordinator]
	TxnCoordinators Sides[*txn.Coordinator]
	// Schemas has the registry of the partition _schemas-0, which is in Partitions too.
	Schemas Sides[*schemaregistry.Registry]
}

// Sides has the serving sides of one kind of groups.
type Sides[T any] struct {
	mu sync.RWMutex
	of map[ident.GroupID]Side[T]
}

// Side is the serving side of a replica.
type Side[T any] struct {
	Replica ident.ReplicaID
	Serves  T
}

// Get returns the serving side of a group, nil if there is none.
func (s *Sides[T]) Get(id ident.GroupID) T {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.of[id].Serves
}

// put returns the serving side that the new one replaces, nil if there is none.
func (s *Sides[T]) put(r *raftgroup.Replica, side T) (old T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = map[ident.GroupID]Side[T]{}
	}
	old = s.of[r.Group()].Serves
	s.of[r.Group()] = Side[T]{r.ID(), side}
	return old
}

// take removes the serving side of a replica and returns it, if it is there.
func (s *Sides[T]) take(id ident.GroupID, replica ident.ReplicaID) (side T, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if had, ok := s.of[id]; ok && had.Replica == replica {
		delete(s.of, id)
		return had.Serves, true
	}
	return side, false
}

// List returns the serving sides with their replicas' ids.
func (s *Sides[T]) List() []Side[T] {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Values(s.of))
}

// All returns the serving sides by group.
func (s *Sides[T]) All() map[ident.GroupID]T {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make(map[ident.GroupID]T, len(s.of))
	for id, had := range s.of {
		all[id] = had.Serves
	}
	return all
}

// PartitionOf returns the partition of a replica, nil if the group has none here or it belongs to another replica.
func (g *Registry) PartitionOf(id ident.GroupID, replica ident.ReplicaID) *partition.Partition {
	g.Partitions.mu.RLock()
	defer g.Partitions.mu.RUnlock()
	if s := g.Partitions.of[id]; s.Replica == replica {
		return s.Serves
	}
	return nil
}

// Adopt makes a replica's serving side available, if it has one.
func (g *Registry) Adopt(r *raftgroup.Replica, log *slog.Logger) error {
	sm := r.StateMachine()
	if sm == nil {
		return nil // quarantined: it could not be opened
	}
	switch sm := sm.(type) {
	case *partition.StateMachine:
		p := partition.New(r, sm)
		g.adoptSchemas(r, p)
		g.Partitions.put(r, p)
	case *group.StateMachine:
		opt := g.GroupOptions
		opt.Logger = log
		g.Coordinators.put(r, group.New(r, sm, opt))
	case *txn.StateMachine:
		g.TxnCoordinators.put(r, txn.New(r, sm, g.TxnOptions(r.Spec().Partition)))
	case *metadata.StateMachine:
	default:
		return fmt.Errorf("replica %d has a state machine of unknown kind %T", r.ID(), sm)
	}
	return nil
}

// adoptSchemas starts the schema registry if p is its partition. This must happen before producers can find p.
func (g *Registry) adoptSchemas(r *raftgroup.Replica, p *partition.Partition) {
	spec := r.Spec()
	if spec.Topic != schemaregistry.Topic || spec.Partition != 0 {
		return
	}
	schemas := schemaregistry.New(p, strings.TrimSuffix(spec.Key, "-0"), g.SchemaOptions)
	p.SetGate(schemas.Gate)
	if old := g.Schemas.put(r, schemas); old != nil {
		old.Close()
	}
}

// Forget removes the serving side of a replica that is removed or quarantined. Close waits for goroutines that may look
// for participants here, so no lock is held.
func (g *Registry) Forget(id ident.GroupID, replica ident.ReplicaID) {
	g.Partitions.take(id, replica)
	if c, ok := g.Coordinators.take(id, replica); ok {
		c.Close()
	}
	if c, ok := g.TxnCoordinators.take(id, replica); ok {
		c.Close()
	}
	if schemas, ok := g.Schemas.take(id, replica); ok {
		schemas.Close()
	}
}

// LedPartition is a topic partition whose group this node leads.
type LedPartition struct {
	*partition.Partition
	Group ident.GroupID
}

// Led returns the topic partitions that this node leads.
func (g *Registry) Led() []LedPartition {
	g.Partitions.mu.RLock()
	defer g.Partitions.mu.RUnlock()
	var led []LedPartition
	for id, s := range g.Partitions.of {
		if ok, _ := s.Serves.Leader(); ok {
			led = append(led, LedPartition{s.Serves, id})
		}
	}
	return led
}

// Close ends all coordinators and the schema registry.
func (g *Registry) Close() {
	for _, schemas := range g.Schemas.All() {
		schemas.Close()
	}
	for _, c := range g.TxnCoordinators.All() {
		c.Close()
	}
	for _, c := range g.Coordinators.All() {
		c.Close()
	}
}
