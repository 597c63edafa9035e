//go:build integration

package main

import (
	"math"
	"slices"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftlog"
)

// The checks of this file are about the references of a raftlog to blocks in segments.

// These counters are in the result of every run, so that a sweep notices if they stay 0.
const (
	placedBytes    = "placed bytes"
	misplacedBytes = "misplaced bytes"
)

// countPlaces counts the bytes that a node's raftlog has placed and misplaced since the last call.
func (r *run) countPlaces(w *world) {
	_, log := r.groups()
	if log == nil {
		return
	}
	if log != r.counted {
		r.counted, r.stats = log, raftlog.Stats{}
	}
	now := log.Stats()
	w.count(placedBytes, int64(now.PlacedBytes-r.stats.PlacedBytes))
	w.count(misplacedBytes, int64(now.MisplacedBytes-r.stats.MisplacedBytes))
	r.stats = now
}

// readEntries reads all entries of a log that was opened after a power loss. That fails if blocks to which it refers
// were not durable, or were overwritten or deleted. A failed sync is no excuse: the log then has the entries whole.
func (n *node) readEntries(log *raftlog.Log, flipped bool) {
	for _, c := range log.Creations() {
		v := log.Replica(c.Replica)
		if v == nil {
			continue
		}
		_, err := v.Entries(v.FirstIndex(), v.LastIndex()+1, math.MaxInt64)
		switch {
		case err == nil:
			places := v.Places(0, math.MaxUint64)
			n.w.count("references read on disks", int64(len(places)))
			if slices.ContainsFunc(places, func(p raftlog.Place) bool { return p.At%vfs.BlockBytes != 0 }) {
				n.w.count("replicas with shared blocks on disks", 1)
			}
		case flipped:
			n.w.count("entries not read: flipped bit", 1)
		default:
			n.w.fail("the entries on a disk are readable", "node %d: %v", n.id, err)
		}
	}
}

// removes checks a file that a node is about to remove. A power loss may keep the removal and nothing else, and the
// time until the log is trimmed is too short for readEntries to meet it often.
func (r *run) removes(n *node, file string) {
	_, log := r.groups()
	if log == nil {
		return
	}
	for _, c := range log.Creations() {
		if v := log.Replica(c.Replica); v != nil && v.LastIn(file) > 0 {
			n.w.fail("a file stays while the log refers to it", "node %d removes %s, which has blocks of entry %d",
				n.id, file, v.LastIn(file))
		}
	}
}
