package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/schema/registry"
	"chronik/internal/storage/partition"
)

// This file loads the chosen backup of a group, or another one in the place of a corrupt one.

// loaded is the open state of a backup.
type loaded struct {
	*salvage.Loaded
	m   *layout.Manifest
	bad badBatches
}

// breakEven returns the end that an earlier, intact backup needs to be as good as this corrupt one.
func (l *loaded) breakEven() int64 {
	start, next := l.offsets()
	if l.m.Topic == registry.Topic { // the registry cannot skip a batch
		return start + 1
	}
	for _, o := range l.bad.lost {
		next -= o.To - o.From
	}
	return max(next, start+1)
}

// offsets returns those of a partition.
func (l *loaded) offsets() (start, next int64) { return l.SM.(*partition.StateMachine).Offsets() }

// opener downloads a backup from a folder and opens its state.
type opener func(*layout.Cluster, *layout.Manifest) (*loaded, error)

// firstChoice returns the backup with which the search for a group's state begins, or nil. A backup that lacks objects
// may have far more records than the last whole one.
func (r *restorer) firstChoice(g ident.RaftGroupID) *layout.Manifest {
	m := r.chosen[g]
	reachesBase := m != nil && r.base != nil && m.Index >= r.base.RaftGroups[g]
	if reachesBase || r.heldBack[g] || r.recoveryPoint != nil {
		return m
	}
	return cmp.Or(r.incomplete[g], m)
}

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
		case latest == nil && r.recoveryPoint == nil:
			latest = append(latest, ref)
		}
	}
	if chosen.Kind == ident.KindPartition {
		return slices.Concat(same, latest, earlier), len(same) + len(latest), err
	}
	return slices.Concat(same, earlier, latest), len(same), err
}

// loadBest returns the first intact candidate. It returns the first whose only fault is in its batches instead, if that
// has more records that can be read. The error is layout.ErrNoBackup if there is neither.
func (r *restorer) loadBest(ctx context.Context, chosen *layout.Manifest, open opener) (*loaded, error) {
	if chosen == nil {
		return nil, layout.ErrNoBackup
	}
	refs, older, err := r.candidates(ctx, chosen)
	if err != nil {
		return nil, err
	}
	t := &trial{restorer: r, open: open, corruption: layout.ErrNoBackup}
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
		return t.openSpoiled()
	case r.exact():
		return nil, corruptRecoveryPoint(t.corruption)
	}
	return nil, fmt.Errorf("%w of it can be used, of %d", layout.ErrNoBackup, len(refs))
}

// trial is the search for an intact backup of one group.
type trial struct {
	*restorer
	open opener
	// spoiled is the first backup with a corrupt batch. corruption is the fault of the last backup that was tried.
	spoiled    *layout.Manifest
	corruption error
	// breakEven is that of spoiled.
	breakEven int64
}

// try returns nil for a backup that is not intact.
func (t *trial) try(ctx context.Context, ref layout.Ref) (l *loaded, err error) {
	m, err := t.from.Manifest(ctx, ref)
	if err == nil {
		l, err = t.open(t.from, m)
		if isCorruption(err) && m.Kind == ident.KindPartition && t.spoiled == nil && !t.exact() {
			t.skipped(ref, err)
			l, err = t.open(t.from.Unchecked(), m)
		}
	}
	switch {
	case isCorruption(err):
		t.corruption = err
		t.skipped(ref, err)
		return nil, nil
	case err != nil || l.bad.cause == nil:
		return l, err
	}
	if t.spoiled == nil {
		t.spoiled = m
		t.breakEven = l.breakEven()
	}
	t.skipped(ref, l.bad.cause)
	return nil, l.Close()
}

// openSpoiled takes the corrupt backup after all.
func (t *trial) openSpoiled() (*loaded, error) {
	m := t.spoiled
	for i, note := range t.notes[m.RaftGroup] {
		if cause, ok := strings.CutPrefix(note, skippedText(m.Index)); ok {
			t.notes[m.RaftGroup][i] = fmt.Sprintf("the backup at index %d is used in part: %s", m.Index, cause)
		}
	}
	return t.open(t.from.Unchecked(), m)
}

// bisect finds the last backup from before a batch was corrupt. Hundreds of backups may share that batch.
func (t *trial) bisect(ctx context.Context, refs []layout.Ref) (*loaded, error) {
	var best *layout.Manifest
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
		if _, next := l.offsets(); next >= t.breakEven {
			best = l.m
		}
		refs = refs[:mid]
		if err := l.Close(); err != nil {
			return nil, err
		}
	}
	if best == nil {
		return t.openSpoiled()
	}
	return t.open(t.from, best)
}

// openReplica downloads a backup into the directory of a replica, and checks its records.
func (r *restorer) openReplica(
	ctx context.Context, spec raftgroup.Spec, from *layout.Cluster, m *layout.Manifest,
) (*loaded, error) {
	if err := r.stage(ctx, from, m, salvage.Dir(raftgroup.ReplicaDir(r.target.replicas, spec))); err != nil {
		return nil, err
	}
	l, err := salvage.LoadStaged(r.term(m), r.target.options(spec))
	if err != nil {
		return nil, cmp.Or(r.otherCause(ctx, err), fmt.Errorf("%w: %w", layout.ErrCorrupt, err))
	}
	bad, err := findBadBatches(ctx, l)
	if err := cmp.Or(r.otherCause(ctx, bad.cause), err); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return &loaded{Loaded: l, m: m, bad: bad}, nil
}

// otherCause returns the reason for which a downloaded backup cannot be read although it may be intact, or nil.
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
