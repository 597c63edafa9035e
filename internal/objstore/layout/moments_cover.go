package layout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
)

// Cover is a moment whose notes are read.
type Cover struct {
	At time.Time
	// Groups has the index of the snapshot of each group that a note names. It is 0 for an empty group.
	Groups map[ident.GroupID]ident.Index

	c *Cluster
}

// ReadMoment reads the notes of a moment.
func (c *Cluster) ReadMoment(ctx context.Context, m Moment) (*Cover, error) {
	cv := &Cover{At: m.At, Groups: map[ident.GroupID]ident.Index{}, c: c}
	for _, n := range m.notes {
		groups, err := c.readNote(ctx, n)
		if err != nil {
			return nil, err
		}
		for g, index := range groups {
			cv.Groups[g] = max(cv.Groups[g], index) // a deposed leader may name the group, too
		}
	}
	return cv, nil
}

// Covers reports whether a note names the group.
func (cv *Cover) Covers(g ident.GroupID) bool {
	_, ok := cv.Groups[g]
	return ok
}

// Snapshot returns the snapshot with the group's state of the moment, or nil if the group was empty. It never takes an
// older one. The error is ErrNoSnapshot if no note names the group, or if the manifest is damaged or gone.
func (cv *Cover) Snapshot(ctx context.Context, g ident.GroupID) (*Manifest, error) {
	index, named := cv.Groups[g]
	switch {
	case !named:
		return nil, cv.c.noSnapshotAt(g, cv.At)
	case index == 0:
		return nil, nil
	}
	refs, err := cv.c.Snapshots(ctx, g)
	if err != nil {
		return nil, err
	}
	for _, r := range refs {
		if r.Index != index {
			continue
		}
		if m, err := cv.c.Manifest(ctx, r); !isDamage(err) {
			return m, err
		}
	}
	// A later snapshot with a date before the moment has taken its place. That happens if the clocks differ.
	return cv.c.newestUntil(ctx, g, slices.DeleteFunc(refs, func(r Ref) bool { return r.Index <= index }), cv.At)
}

// SnapshotAt returns the newest snapshot of a group that was captured at t or before, and whose manifest can be read.
// It needs no note, so the group may have changed between that snapshot and t. The error is ErrNoSnapshot if there is
// none.
func (c *Cluster) SnapshotAt(ctx context.Context, g ident.GroupID, t time.Time) (*Manifest, error) {
	refs, err := c.Snapshots(ctx, g)
	if err != nil {
		return nil, err
	}
	return c.newestUntil(ctx, g, refs, t)
}

// newestUntil bisects refs, which are sorted newest first, because only the manifests have the dates of the captures.
func (c *Cluster) newestUntil(ctx context.Context, g ident.GroupID, refs []Ref, t time.Time) (*Manifest, error) {
	var best *Manifest
	for len(refs) > 0 {
		mid := len(refs) / 2
		m, err := c.Manifest(ctx, refs[mid])
		switch {
		case isDamage(err):
			refs = slices.Delete(refs, mid, mid+1)
		case err != nil:
			return nil, err
		case m.CreatedAt.After(t):
			refs = refs[mid+1:]
		default:
			best, refs = m, refs[:mid]
		}
	}
	if best == nil {
		return nil, c.noSnapshotAt(g, t)
	}
	return best, nil
}

func (c *Cluster) noSnapshotAt(g ident.GroupID, t time.Time) error {
	return fmt.Errorf("object store %s: cluster %s, group %d: %w of %s", c.b, c.id, g, ErrNoSnapshot, MomentText(t))
}
