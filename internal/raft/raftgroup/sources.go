package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/snapshot"
)

// backupTimeout bounds the wait for the object store before a transfer begins.
const backupTimeout = 10 * time.Second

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

// openBackup opens the backup of the group. It returns nil if there is none, or if the object store does not answer in
// time.
func (r *shared) openBackup(ctx context.Context, size int64) snapshot.ChunkSource {
	open := r.h.opt.OpenBackup
	if open == nil {
		return nil
	}
	type opened struct {
		src snapshot.ChunkSource
		err error
	}
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	ch := make(chan opened)
	go func() {
		src, err := open(ctx, r.spec.Group, size)
		select {
		case ch <- opened{src, err}:
		case <-ctx.Done():
			if src != nil {
				src.Close()
			}
		}
	}()
	var o opened
	select {
	case o = <-ch:
	case <-ctx.Done():
		o.err = ctx.Err()
	}
	if o.err != nil {
		if !errors.Is(o.err, context.Canceled) {
			r.log.Warn("snapshot's bytes are not taken from the object store", "err", o.err)
		}
		return nil
	}
	return o.src
}

// priority returns how urgent an offered snapshot is for this replica. The leader and the peers that it names are in
// sync. If they are fewer than a write needs, writes wait for this replica.
func (r *shared) priority(voter bool, offer snapshot.Offer) snapshot.Priority {
	need := r.h.opt.MinReplicas
	switch {
	case r.spec.Group == ident.MetaRaftGroup:
		return snapshot.PriorityMeta
	case r.spec.Priority || r.spec.Kind.IsCoordinator():
		return snapshot.PriorityCoordinator
	case !voter:
		return snapshot.PriorityLearner
	case need != nil && 1+len(offer.Peers) < need(r.spec):
		return snapshot.PriorityUnderMinISR
	}
	return snapshot.PriorityVoter
}

// donors returns the generations of the group's other replicas on this disk.
func (r *shared) donors() []string {
	dirs, err := r.dir.Donors()
	if err != nil {
		r.log.Warn("no donor directories", "err", err)
	}

	for _, other := range r.earlier {
		if dir := other.dir.LivePath(); !slices.Contains(dirs, dir) {
			dirs = slices.Insert(dirs, 0, dir)
		}
	}
	return dirs
}
