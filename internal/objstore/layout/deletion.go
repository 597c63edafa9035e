package layout

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

// Deletion is the note about the end of a topic. It is in the folder of the first partition, and goes with that folder.
type Deletion struct {
	At time.Time `json:"at"`
	// Ends has the offset after the last record of each partition, or UnknownEnd.
	Ends []int64 `json:"ends"`
	// Offsets has the last offsets of the topic's groups, for each shard that has answered. The backups of the shards
	// have them, too, but are thinned long before the topic's folder is removed. Package group defines the values.
	Offsets map[ident.RaftGroupID]json.RawMessage `json:"offsets,omitempty"`
}

// UnknownEnd is the end of a partition whose leader has not answered.
const UnknownEnd = -1

const (
	deletionName     = "deletion"
	maxDeletionBytes = 64 << 20
)

// NoteDeletion stores the note about a topic whose first partition is the group g.
func (m *Manager) NoteDeletion(ctx context.Context, g ident.RaftGroupID, d Deletion) error {
	if err := m.marks.usable(ctx); err != nil {
		return err
	}
	b, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return m.opt.Cluster.b.Put(ctx, m.opt.Cluster.groupDir(g)+deletionName, b)
}

// ReadDeletion returns the note about a topic whose first partition is the group g, or the zero value if there is none.
func ReadDeletion(ctx context.Context, c *Cluster, g ident.RaftGroupID) (Deletion, error) {
	name := c.groupDir(g) + deletionName
	for size := 64 << 10; size <= maxDeletionBytes; size *= 4 {
		b := make([]byte, size)
		n, err := c.b.ReadAt(ctx, name, b, 0)
		switch {
		case errors.Is(err, bucket.ErrNotFound):
			return Deletion{}, nil
		case err != nil:
			return Deletion{}, err
		case n == size:
			continue
		}
		d, err := decodeDeletion(b[:n])
		if err != nil {
			return Deletion{}, c.corrupt(name, "%v", err)
		}
		return d, nil
	}
	return Deletion{}, c.corrupt(name, "it has more than %d bytes", maxDeletionBytes)
}

func decodeDeletion(b []byte) (d Deletion, err error) {
	err = codec.UnmarshalJSON(b, &d)
	return d, err
}

// End returns the offset after the last record of a partition, or UnknownEnd.
func (d *Deletion) End(partition int) int64 {
	if partition >= len(d.Ends) {
		return UnknownEnd
	}
	return max(d.Ends[partition], UnknownEnd)
}

// UploadLast is Upload for a partition that is about to be deleted. It has no time to read a backup back.
func (m *Manager) UploadLast(ctx context.Context, l Led) (Ref, error) {
	return m.request(ctx, l, m.run)
}

// StoredEnd returns the offset after the records that this leader has uploaded. It is 0 before its first upload.
func (m *Manager) StoredEnd(l Led) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if newest := m.groupLocked(l).newest.manifest; newest != nil {
		return newest.NextOffset
	}
	return 0
}

// IsSending reports whether an upload of one of the groups has stored a full object within this time, and had more.
func (m *Manager) IsSending(groups []ident.RaftGroupID, within time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(groups, func(id ident.RaftGroupID) bool {
		g := m.groups[id]
		if g == nil || g.claim == nil || g.failure.err != nil {
			return false
		}
		at := g.claim.filled.Load()
		return at != nil && time.Since(*at) <= within
	})
}

// UploadChanged is UploadLast, but it sends no request if this leader has uploaded the present state already.
func (m *Manager) UploadChanged(ctx context.Context, l Led) (Ref, error) {
	m.mu.Lock()
	g := m.groupLocked(l)
	ref, stored := g.newest.Ref, g.led.Term == l.Term && !g.missed && g.newest.shows(l.Applied, m.opt.Wall())
	m.mu.Unlock()
	if stored {
		return ref, m.describe(ctx, g)
	}
	return m.UploadLast(ctx, l)
}
