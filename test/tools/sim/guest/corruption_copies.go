//go:build integration

package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
)

// This file knows which copies on the disks of stopped nodes are intact, and so whether the cluster must heal.

// inventory has the replicas of a disk that can be opened, and are sure.
type inventory map[ident.RaftGroupID]*storedReplica

type storedReplica struct {
	spec       raftgroup.Spec
	hardState  raftlog.HardState
	checkpoint ident.Index
	// entries are those of the log, and payloads has the readable ones.
	entries  []entryID
	payloads map[entryID][]byte
	// batches says which of those in the checkpoint's segments are intact.
	batches map[extent]bool
	// isWitness: it may drop its segments before a repair needs them.
	isWitness bool
}

type entryID struct {
	index ident.Index
	term  ident.Term
}

// takeInventory reads mem. clean is the same disk before the corruption.
func (w *world) takeInventory(mem, clean *vfs.MemFS) inventory {
	all, files := inventory{}, logFiles(clean)
	if len(files) == 0 {
		return all
	}
	log, err := raftlog.OpenReadOnly(raftlog.Options{
		FS: mem, Dir: logDir, Root: "data", DirectoryID: ident.DirectoryID(contents(clean, files[0])[16:]),
		FileBytes: logFileBytes, MaxBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return all
	}
	defer func() { _ = log.Close() }() // it was only read
	if log.Recovery().Loss != nil {
		return all // its votes count only with all others
	}

	for _, c := range log.Creations() {
		r := &storedReplica{payloads: map[entryID][]byte{}, batches: map[extent]bool{}}
		isOwn := func(d raftlog.Corruption) bool { return d.Replica == c.Replica }
		if slices.ContainsFunc(log.Recovery().Quarantined, isOwn) || json.Unmarshal(c.Info, &r.spec) != nil {
			continue
		}
		if v := log.Replica(c.Replica); r.readState(mem, clean, v) == nil {
			r.readLog(v)
			r.isWitness = w.witnesses.is(c.Replica)
			all[c.Group] = r
		}
	}
	return all
}

func (r *storedReplica) readLog(v *raftlog.View) {
	r.hardState = v.HardState()
	for i := v.FirstIndex(); i <= v.LastIndex(); i++ {
		term, _ := v.Term(i) // 0 differs from each term
		r.entries = append(r.entries, entryID{i, term})
		if es, err := v.Entries(i, i+1, 0); err == nil {
			r.payloads[entryID{i, term}] = es[0].Data
		}
	}
}

func (r *storedReplica) readState(mem, clean *vfs.MemFS, v *raftlog.View) error {
	dir := checkpoint.GenDir(raftgroup.ReplicaDir("data/replicas", r.spec), raftgroup.LiveGeneration(v))
	state, err := raftgroup.ReadState(mem, dir, v)
	if state == nil {
		return err
	}

	const lengthEnd = 12 // of a record batch
	r.checkpoint = state.Point.Index
	for _, f := range state.Files {
		was, is := contents(clean, path.Join(dir, f.Name)), contents(mem, path.Join(dir, f.Name))
		for at := 0; at < min(int(f.Size), len(was)); {
			end := at + lengthEnd + int(binary.BigEndian.Uint32(was[at+lengthEnd-4:]))
			r.batches[extent{f.Name, at, end - at}] = bytes.Equal(was[at:end], is[at:end])
			at = end
		}
	}
	_, err = checkpoint.ReadMissing(mem, dir)
	return err
}

func (r *storedReplica) hasPayload(e entryID) bool {
	_, ok := r.payloads[e]
	return ok
}

// remembers returns nil if each replica that still opens has its vote, and the indexes and terms of its entries.
func (now inventory) remembers(before inventory) error {
	for group, r := range now {
		if was := before[group]; was == nil || r.hardState != was.hardState || !slices.Equal(r.entries, was.entries) {
			return fmt.Errorf("%s has changed to %+v with the entries %v", r.spec.Name, r.hardState, r.entries)
		}
	}
	return nil
}

// hasAllOf returns nil if no replica and no payload is lost or changed.
func (now inventory) hasAllOf(before inventory) error {
	for group, was := range before {
		if r := now[group]; r == nil || !maps.EqualFunc(r.payloads, was.payloads, bytes.Equal) {
			return fmt.Errorf("%s has lost entries", was.spec.Name)
		}
	}
	return nil
}

// remedy is what a replica needs. A greater one includes the others.
type remedy int

const (
	byRepair remedy = iota
	byReplacement
	byOperator
)

// replicaSet has the replicas of a group that can be opened.
type replicaSet []*storedReplica

func replicasIn(disks []inventory, group ident.RaftGroupID) (set replicaSet) {
	for _, d := range disks {
		if r := d[group]; r != nil {
			set = append(set, r)
		}
	}
	return set
}

func (set replicaSet) count(is func(*storedReplica) bool) (n int) {
	for _, r := range set {
		if is(r) {
			n++
		}
	}
	return n
}

// mustHeal reports whether docs/start/guarantees.md promises that the group recovers without an operator.
func (set replicaSet) mustHeal() bool {
	repaired := set.count(func(r *storedReplica) bool { return set.remedyOf(r) == byRepair })
	return repaired > groupSize/2 && !set.needsOperator()
}

func (set replicaSet) needsOperator() bool {
	return set.count(func(r *storedReplica) bool { return set.remedyOf(r) == byOperator }) > 0
}

func (set replicaSet) remedyOf(r *storedReplica) (need remedy) {
	for _, e := range r.entries {
		if !r.hasPayload(e) && e.index > r.checkpoint {
			need = max(need, set.remedyOfEntry(e))
		}
	}

	for batch, isIntact := range r.batches {
		if !isIntact && set.count(func(o *storedReplica) bool { return o.batches[batch] && !o.isWitness }) == 0 {
			return byOperator
		}
	}
	return need
}

func (set replicaSet) remedyOfEntry(e entryID) remedy {
	switch {
	case set.count(func(o *storedReplica) bool { return o.hasPayload(e) }) > 0:
		return byRepair
	case set.count(func(o *storedReplica) bool { return o.checkpoint >= e.index }) > 0:
		return byReplacement
	case set.count(func(o *storedReplica) bool { return !slices.Contains(o.entries, e) }) > groupSize/2:
		return byReplacement // the others must elect a leader, which truncates it
	}
	return byOperator
}
