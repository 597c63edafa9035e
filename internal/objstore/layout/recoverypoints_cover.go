package layout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
)

// Cover is a recovery point whose notes are read.
type Cover struct {
	At time.Time
	// RaftGroups has the index of the backup of each group that a note names. It is 0 for an empty group.
	RaftGroups map[ident.RaftGroupID]ident.Index

	c *Cluster
}

// ReadRecoveryPoint reads the notes of a recovery point.
func (c *Cluster) ReadRecoveryPoint(ctx context.Context, m RecoveryPoint) (*Cover, error) {
	cv := &Cover{At: m.At, RaftGroups: map[ident.RaftGroupID]ident.Index{}, c: c}
	for _, n := range m.notes {
		groups, err := c.readNote(ctx, n)
		if err != nil {
			return nil, err
		}
		for g, index := range groups {
			cv.RaftGroups[g] = max(cv.RaftGroups[g], index) // a deposed leader may name the group, too
		}
	}
	return cv, nil
}

// Covers reports whether a note names the group.
func (cv *Cover) Covers(g ident.RaftGroupID) bool {
	_, ok := cv.RaftGroups[g]
	return ok
}

// Backup returns the backup with the group's state of the recovery point, or nil if the group was empty. It never takes
// an older one. The error is ErrNoBackup if no note names the group, or if the manifest is corrupt or gone.
func (cv *Cover) Backup(ctx context.Context, g ident.RaftGroupID) (*Manifest, error) {
	index, named := cv.RaftGroups[g]
	switch {
	case !named:
		return nil, cv.c.noBackupAt(g, cv.At)
	case index == 0:
		return nil, nil
	}
	refs, err := cv.c.Backups(ctx, g)
	if err != nil {
		return nil, err
	}
	for _, r := range refs {
		if r.Index != index {
			continue
		}
		if m, err := cv.c.Manifest(ctx, r); !IsCorruption(err) {
			return m, err
		}
	}
	// A later backup with a date before the recovery point has taken its place. That happens if the clocks differ.
	return cv.c.newestUntil(ctx, g, slices.DeleteFunc(refs, func(r Ref) bool { return r.Index <= index }), cv.At)
}

// BackupAt returns the newest backup of a group that was captured at t or before, and whose manifest can be read.
// It needs no note, so the group may have changed between that backup and t. The error is ErrNoBackup if there is
// none.
func (c *Cluster) BackupAt(ctx context.Context, g ident.RaftGroupID, t time.Time) (*Manifest, error) {
	refs, err := c.Backups(ctx, g)
	if err != nil {
		return nil, err
	}
	return c.newestUntil(ctx, g, refs, t)
}

// newestUntil bisects refs, which are sorted newest first, because only the manifests have the dates of the captures.
func (c *Cluster) newestUntil(ctx context.Context, g ident.RaftGroupID, refs []Ref, t time.Time) (*Manifest, error) {
	var best *Manifest
	for len(refs) > 0 {
		mid := len(refs) / 2
		m, err := c.Manifest(ctx, refs[mid])
		switch {
		case IsCorruption(err):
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
		return nil, c.noBackupAt(g, t)
	}
	return best, nil
}

func (c *Cluster) noBackupAt(g ident.RaftGroupID, t time.Time) error {
	return fmt.Errorf("object store %s: cluster %s, group %d: %w of %s", c.b, c.id, g, ErrNoBackup, RecoveryPointText(t))
}
