package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/catalog"
	"chronik/internal/objstore/layout"
)

// This file finds the backups of a restore, and older ones in the place of corrupt ones.

// choose finds the cluster in the store.
func (r *restorer) choose(ctx context.Context) (err error) {
	if r.from, err = catalog.Choose(ctx, r.o.Archive, r.o.From); err != nil {
		return err
	}
	return r.from.CheckWhole(ctx)
}

// list finds the newest backup of each group whose manifest can be read and whose objects are there.
func (r *restorer) list(ctx context.Context) error {
	r.newest, r.notes = map[ident.RaftGroupID]*layout.Manifest{}, map[ident.RaftGroupID][]string{}
	r.terms = map[ident.RaftGroupID]ident.Term{}
	r.last = map[ident.RaftGroupID]layout.Info{}
	r.incomplete = map[ident.RaftGroupID]*layout.Manifest{}
	groups, err := r.from.RaftGroups(ctx)
	if err != nil {
		return err
	}
	for _, g := range groups {
		if r.terms[g], err = r.from.HighestTerm(ctx, g); err != nil {
			return err
		}
		err := r.from.TryNewest(ctx, g, func(ref layout.Ref) error {
			m, err := r.from.Manifest(ctx, ref)
			if errors.Is(err, codec.ErrNewer) { // no corruption, for which an older one would do
				return fmt.Errorf("the backup of Raft group %d at index %d: %w", ref.RaftGroup, ref.Index,
					codec.ErrNewer)
			}
			if ref.Index > r.last[g].Index {
				r.last[g] = layout.Info{Index: ref.Index, NextOffset: -1}
			}
			if err == nil && ref.Index == r.last[g].Index {
				r.last[g] = m.Info
			}
			if err == nil {
				err = r.from.Check(ctx, m)
				if err != nil && m.Kind == ident.KindPartition {
					r.incomplete[g] = cmp.Or(r.incomplete[g], m)
				}
			}
			if err == nil {
				r.newest[g] = m
			}
			return err
		}, r.skipped)
		if err != nil && !errors.Is(err, layout.ErrNoBackup) {
			return err
		}
	}
	return r.archived
}

// skipped notes a backup that is passed over for an older one. It is found out twice: when
// listed, and when downloaded.
func (r *restorer) skipped(ref layout.Ref, err error) {
	if errors.Is(err, bucket.ErrArchived) {
		r.archived = cmp.Or(r.archived, err)
	}
	note := skippedText(ref.Index)
	if !slices.ContainsFunc(r.notes[ref.RaftGroup], func(n string) bool { return strings.HasPrefix(n, note) }) {
		r.notes[ref.RaftGroup] = append(r.notes[ref.RaftGroup], note+err.Error())
	}
}

func skippedText(index ident.Index) string {
	return fmt.Sprintf("the backup at index %d cannot be used: ", index)
}

// raiseTerms puts the terms of each group above those of all groups with the same name. A topic may have been deleted
// and created again, and clients without topic ids ignore a leader whose epoch is lower than one that they have seen.
func (r *restorer) raiseTerms() {
	byName := map[string]ident.Term{}
	for _, m := range r.newest {
		byName[m.Name] = max(byName[m.Name], r.term(m))
	}
	for p := range r.img.RaftGroups() {
		r.terms[p.RaftGroup] = max(r.terms[p.RaftGroup], byName[p.Name()])
	}
}

// tryFrom calls use for a backup and those before it, and returns the first that is not corrupt.
func (r *restorer) tryFrom(
	ctx context.Context, first *layout.Manifest, use func(*layout.Manifest) error,
) (*layout.Manifest, error) {
	refs, err := r.from.Backups(ctx, first.RaftGroup)
	if err != nil {
		return nil, err
	}
	for _, ref := range refs {
		if ref.Index > first.Index {
			continue
		}
		m, err := r.from.Manifest(ctx, ref)
		if err == nil {
			err = use(m)
		}
		if !isCorruption(err) {
			return m, err
		}
		r.skipped(ref, err)
	}
	return nil, fmt.Errorf("%w up to index %d can be used", layout.ErrNoBackup, first.Index)
}

// isCorruption reports whether err means a backup that is corrupt or gone, and not a store that does not answer.
// A backup in an archive class is neither. It is whole again after a thaw, so no older one may take its place.
func isCorruption(err error) bool {
	if errors.Is(err, codec.ErrNewer) || errors.Is(err, bucket.ErrArchived) {
		return false
	}
	return errors.Is(err, layout.ErrCorrupt) || errors.Is(err, layout.ErrIncomplete) ||
		errors.Is(err, layout.ErrNoBackup)
}
