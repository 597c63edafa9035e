package layout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/storage/segment"
)

// This file has the calls with which a topic is copied. Package clone has the rules.

// IsLoss reports whether an error means that objects are missing or damaged, and not that the store does not answer.
func IsLoss(err error) bool {
	return isDamage(err) || errors.Is(err, ErrNoBackup) || errors.Is(err, bucket.ErrNotFound) ||
		errors.Is(err, segment.ErrCorrupt)
}

// State returns the blob in the checkpoint of a backup: the state of the group's state machine.
func (c *Cluster) State(ctx context.Context, m *Manifest) ([]byte, error) {
	r, err := c.Open(ctx, m, m.Files[0].Name)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	fs := vfs.NewScratch(vfs.Default)
	if err := vfs.WriteFileSync(fs, "/"+checkpoint.FileName, b); err != nil {
		return nil, err
	}
	_, blob, err := checkpoint.Read(fs, "/")
	return blob, err
}

// BackupOf returns a backup of a group at an index. Those of different leaders have the same state. The error is
// ErrNoBackup if none can be read.
func (c *Cluster) BackupOf(ctx context.Context, g ident.RaftGroupID, index ident.Index) (*Manifest, error) {
	refs, err := c.Backups(ctx, g)
	if err != nil {
		return nil, err
	}
	for _, r := range refs {
		if r.Index != index {
			continue
		}
		if m, err := c.Manifest(ctx, r); !isDamage(err) {
			return m, err
		}
	}
	return nil, fmt.Errorf("object store %s: cluster %s, group %d: %w at index %d", c.b, c.id, g, ErrNoBackup, index)
}

// CopySegment has the store copy a remote segment of the group source in the cluster from to the group g. The index
// comes last (rule K5). Each part that is under way has a token in slots.
func (c *Cluster) CopySegment(
	ctx context.Context, g ident.RaftGroupID, i segment.Info, from *Cluster, source ident.RaftGroupID,
	slots chan struct{},
) error {
	parts, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var copying sync.WaitGroup
	for part := 0; part < i.Parts() && parts.Err() == nil; part++ {
		select {
		case slots <- struct{}{}:
			copying.Go(func() {
				defer func() { <-slots }()
				if err := c.b.Copy(parts, from.partName(source, i, part), c.partName(g, i, part)); err != nil {
					fail(err)
				}
			})
		case <-parts.Done():
		}
	}
	copying.Wait()
	if err := context.Cause(parts); err != nil {
		return err
	}
	return c.b.Copy(ctx, from.indexName(source, i), c.indexName(g, i))
}

// CopyFile makes a remote segment of the group g from the file that it has in a backup of the cluster from.
func (c *Cluster) CopyFile(ctx context.Context, g ident.RaftGroupID, i segment.Info, from *Cluster, m *Manifest) error {
	r, err := from.Open(ctx, m, i.Name())
	if err != nil {
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return c.PutSegment(ctx, g, i, r)
}

// Newest returns the date of the topic's newest backup.
func (t *StoredTopic) Newest() (newest time.Time) {
	for _, p := range t.Parts {
		if p.CreatedAt.After(newest) {
			newest = p.CreatedAt
		}
	}
	return newest
}

// Records returns the number of offsets in the topic's newest backups.
func (t *StoredTopic) Records() (n int64) {
	for _, p := range t.Parts {
		n += max(0, p.NextOffset-max(0, p.LogStartOffset))
	}
	return n
}

// generations splits a topic whose id was used more than once, oldest first. A mirror gives each copy the id of its
// source, also one that replaces an earlier copy. The groups of a topic have rising ids.
func (t StoredTopic) generations() (all []StoredTopic) {
	parts := slices.SortedFunc(slices.Values(t.Parts), func(a, b Info) int {
		return cmp.Compare(a.RaftGroup, b.RaftGroup)
	})
	t.Parts = nil
	for _, p := range parts {
		if n := len(t.Parts); n > 0 && p.Partition <= t.Parts[n-1].Partition {
			all, t.Parts = append(all, t), nil
		}
		t.Parts = append(t.Parts, p)
	}
	return append(all, t)
}

// ChooseTopic returns the topic with this name or id. If several topics had the name, it returns the only deleted one,
// or the only deleted one with records.
func ChooseTopic(topics []StoredTopic, name string, live func(id string) bool) (StoredTopic, error) {
	var found, deleted []StoredTopic
	for _, t := range topics {
		if t.Name != name && t.ID != name {
			continue
		}
		all := t.generations()
		if live(t.ID) {
			found, all = append(found, all[len(all)-1]), all[:len(all)-1]
		}
		if len(all) > 0 {
			deleted = append(deleted, all[len(all)-1])
		}
	}
	filled := slices.DeleteFunc(slices.Clone(deleted), func(t StoredTopic) bool { return t.Records() == 0 })
	if len(filled) > 0 {
		found = filled
	} else if len(deleted) > 0 {
		found = deleted
	}
	switch len(found) {
	case 0:
		return StoredTopic{}, hint.With(fmt.Errorf("the object store has no topic %s", name),
			"'chronik backup list' shows those that it has; --cluster chooses the backups of an earlier cluster")
	case 1:
		return found[0], nil
	}
	var ids []string
	for _, t := range found {
		ids = append(ids, fmt.Sprintf("%s (until %s, partitions: %d, records: %d)", t.ID,
			t.Newest().UTC().Format(time.RFC3339), t.Partitions, t.Records()))
	}
	return StoredTopic{}, hint.With(fmt.Errorf("the object store has %d deleted topics %s: %s", len(found), name,
		strings.Join(ids, ", ")), "--at chooses the topic that had this name at a time; or give the id in place of "+
		"the name: chronik backup restore -- ID")
}
