package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"os"

	"chronik/internal/base/ident"
)

var (
	// errNotServing means that this node cannot give the bytes of a group now.
	errNotServing = errors.New("no intact replica of the Raft group here")
	// errNoReplica means that this node has no bytes of a group. Peers connect only after all replicas were opened.
	errNoReplica = fmt.Errorf("%w: %w", errNotServing, os.ErrNotExist)
)

// findCheckpoint is the snapshot server's Finder: another node's follower wants this node's bytes of a group. A
// checkpoint below index is replaced by a newer one if that takes no longer than ctx allows.
func (h *Host) findCheckpoint(
	ctx context.Context, group ident.RaftGroupID, index ident.Index,
) (string, ident.ReplicaID, error) {
	r := h.Replica(group)
	if r == nil {
		return "", 0, fmt.Errorf("Raft group %d: %w", group, errNoReplica)
	}
	if !r.released.Load() || r.dying.Load() || r.damagedOrHalted.Load() {
		return "", 0, fmt.Errorf("Raft group %d: %w", group, errNotServing)
	}
	if ident.Index(r.snapIndex.Load()) < index && ident.Index(r.applied.Load()) >= index {
		// with room for the result, so that the sender never blocks if the reader has gone
		done := make(chan struct{}, 1)
		r.TakeCheckpoint(func(ident.Index, error) { done <- struct{}{} })
		select {
		case <-done:
		case <-ctx.Done():
		case <-h.ctx.Done():
		}
	}
	return r.dir.LivePath(), r.ID(), nil
}
