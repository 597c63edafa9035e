// Package replicas finds the object through which a node serves one of its replicas: a topic partition or a
// coordinator. That object exists while the node has the replica, on leaders and on followers.
package replicas

import (
	"maps"
	"slices"
	"sync"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
)

// Table has the objects of one kind, by the id of their Raft group. No lookup holds a lock for long. The zero value is
// an empty table.
type Table[T any] struct {
	mu sync.RWMutex
	of map[ident.RaftGroupID]Entry[T]
}

// Entry is the object that serves a replica.
type Entry[T any] struct {
	Replica ident.ReplicaID
	Serves  T
}

// Get returns the object of a Raft group, nil if there is none.
func (t *Table[T]) Get(id ident.RaftGroupID) T {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.of[id].Serves
}

// OfReplica returns the object of a Raft group, nil if there is none or it belongs to another replica.
func (t *Table[T]) OfReplica(id ident.RaftGroupID, replica ident.ReplicaID) (serves T) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if e := t.of[id]; e.Replica == replica {
		return e.Serves
	}
	return serves
}

// Put adds the object of a replica. It returns the one that it replaces, nil if there is none.
func (t *Table[T]) Put(r *raftgroup.Replica, serves T) (old T) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of == nil {
		t.of = map[ident.RaftGroupID]Entry[T]{}
	}
	old = t.of[r.Group()].Serves
	t.of[r.Group()] = Entry[T]{r.ID(), serves}
	return old
}

// Take removes the object of a replica and returns it, if it is there.
func (t *Table[T]) Take(id ident.RaftGroupID, replica ident.ReplicaID) (serves T, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if had, ok := t.of[id]; ok && had.Replica == replica {
		delete(t.of, id)
		return had.Serves, true
	}
	return serves, false
}

// List returns the objects with the ids of their replicas.
func (t *Table[T]) List() []Entry[T] {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Collect(maps.Values(t.of))
}

// All returns the objects by Raft group.
func (t *Table[T]) All() map[ident.RaftGroupID]T {
	t.mu.RLock()
	defer t.mu.RUnlock()
	all := make(map[ident.RaftGroupID]T, len(t.of))
	for id, had := range t.of {
		all[id] = had.Serves
	}
	return all
}

// Partitions has the topic partitions of a node.
type Partitions struct{ Table[*partition.Partition] }

// LedPartition is a topic partition that this node leads.
type LedPartition struct {
	*partition.Partition
	RaftGroup ident.RaftGroupID
}

// LedOf is Led for the topics that a function selects. It does not touch the partitions of other topics.
func (p *Partitions) LedOf(img *metadata.Image, selects func(*metadata.Topic) bool) (led []LedPartition) {
	for t := range img.Topics() {
		if !selects(t) {
			continue
		}
		for _, mp := range t.Partitions {
			here := p.Get(mp.RaftGroup)
			if here == nil {
				continue
			}
			if ok, _ := here.Leader(); ok {
				led = append(led, LedPartition{here, mp.RaftGroup})
			}
		}
	}
	return led
}

// Led returns the topic partitions that this node leads.
func (p *Partitions) Led() []LedPartition {
	p.mu.RLock()
	defer p.mu.RUnlock()
	var led []LedPartition
	for id, e := range p.of {
		if ok, _ := e.Serves.Leader(); ok {
			led = append(led, LedPartition{e.Serves, id})
		}
	}
	return led
}
