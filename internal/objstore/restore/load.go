package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftgroup/salvage"
)

// This file loads the chosen backup of a group, or another one in the place of a damaged one.

// loaded is the open state of a backup.
type loaded struct {
	*salvage.Loaded
	m *layout.Manifest
	// badBatch is the error of a batch that was damaged before its upload, so that the hashes fit.
	badBatch error
}

// opener downloads a backup and opens its state.
type opener func(*layout.Manifest) (*loaded, error)

// candidates returns the backups to try, in order, and the position of the first one that is older than the chosen
// state. A partition loses nothing by a later backup. Later offsets are only the last resort (rule P12).
func (r *restorer) candidates(ctx context.Context, chosen *layout.Manifest) (all []layout.Ref, older int, err error) {
	g, index := chosen.RaftGroup, chosen.Index
	if r.heldBack[g] {
		index = r.base.RaftGroups[g]
	}
	refs, err := r.from.Backups(ctx, g)
	var same, earlier, latest []layout.Ref
	for _, ref := range refs {
		switch {
		case ref.Index == index:
			same = append(same, ref)
		case ref.Index < index && !r.exact():
			earlier = append(earlier, ref)
		case latest == nil && r.restorePoint == nil:
			latest = append(latest, ref)
		}
	}
	if chosen.Kind == ident.KindPartition {
		return slices.Concat(same, latest, earlier), len(same) + len(latest), err
	}
	return slices.Concat(same, earlier, latest), len(same), err
}

// loadBest returns the first sound candidate. If there is none with records, it returns the first whose only fault is
// a damaged batch. The error is layout.ErrNoBackup if there is neither.
func (r *restorer) loadBest(ctx context.Context, chosen *layout.Manifest, open opener) (*loaded, error) {
	if chosen == nil {
		return nil, layout.ErrNoBackup
	}
	refs, older, err := r.candidates(ctx, chosen)
	if err != nil {
		return nil, err
	}
	t := &trial{restorer: r, open: open, damage: layout.ErrNoBackup}
	for i, ref := range refs {
		if t.spoiled != nil && i >= older {
			return t.bisect(ctx, refs[i:])
		}
		if l, err := t.try(ctx, ref); l != nil || err != nil {
			return l, err
		}
	}
	switch {
	case t.spoiled != nil:
		return open(t.spoiled)
	case r.exact():
		return nil, damagedRestorePoint(t.damage)
	}
	return nil, fmt.Errorf("%w of it can be used, of %d", layout.ErrNoBackup, len(refs))
}

// trial is the search for a sound backup of one group.
type trial struct {
	*restorer
	open opener
	// spoiled is the first backup with a damaged batch. damage is the fault of the last backup that was tried.
	spoiled *layout.Manifest
	damage  error
}

// try returns nil for a backup that is not sound.
func (t *trial) try(ctx context.Context, ref layout.Ref) (l *loaded, err error) {
	m, err := t.from.Manifest(ctx, ref)
	if err == nil {
		l, err = t.open(m)
	}
	switch {
	case isDamage(err):
		t.damage = err
		t.skipped(ref, err)
		return nil, nil
	case err != nil || l.badBatch == nil:
		return l, err
	}
	t.spoiled = cmp.Or(t.spoiled, m)
	t.skipped(ref, l.badBatch)
	return nil, l.Close()
}

// bisect finds the last backup from before a batch was damaged. Hundreds of backups may share that batch.
func (t *trial) bisect(ctx context.Context, refs []layout.Ref) (*loaded, error) {
	best := t.spoiled
	for len(refs) > 0 {
		mid := len(refs) / 2
		l, err := t.try(ctx, refs[mid])
		if err != nil {
			return nil, err
		}
		if l == nil {
			refs = refs[mid+1:]
			continue
		}
		if l.m.NextOffset > t.spoiled.LogStartOffset {
			best = l.m
		}
		refs = refs[:mid]
		if err := l.Close(); err != nil {
			return nil, err
		}
	}
	return t.open(best)
}

// openReplica downloads a backup into the directory of a replica, and checks its records.
func (r *restorer) openReplica(ctx context.Context, spec raftgroup.Spec, m *layout.Manifest) (*loaded, error) {
	if err := r.stage(ctx, m, salvage.Dir(raftgroup.ReplicaDir(r.target.replicas, spec))); err != nil {
		return nil, err
	}
	l, err := salvage.LoadStaged(r.term(m), r.target.options(spec))
	if err != nil {
		return nil, cmp.Or(r.otherCause(ctx, err), fmt.Errorf("%w: %w", layout.ErrCorrupt, err))
	}
	badBatch := verify(ctx, l)
	if err := r.otherCause(ctx, badBatch); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return &loaded{Loaded: l, m: m, badBatch: badBatch}, nil
}

// otherCause returns the reason for which a downloaded backup cannot be read although it may be sound, or nil.
func (r *restorer) otherCause(ctx context.Context, err error) error {
	if err == nil || errors.Is(err, codec.ErrNewer) {
		return err
	}
	if cause := cmp.Or(ctx.Err(), r.target.backup.failure()); cause != nil {
		return cause
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok { // err may wrap ErrCorrupt, too
		return fmt.Errorf("this disk: %w: %s", errno, err.Error())
	}
	return nil
}
