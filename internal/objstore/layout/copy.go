package layout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/storage/segment"
)

// This file has the calls with which a topic is copied. Package clone has the rules.

// IsLoss reports whether an error means that objects are missing or corrupt, and not that the store does not answer.
func IsLoss(err error) bool {
	return IsCorruption(err) || errors.Is(err, ErrNoBackup) || errors.Is(err, bucket.ErrNotFound) ||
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
	_, blob, err := checkpoint.Decode(b)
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
		if m, err := c.Manifest(ctx, r); !IsCorruption(err) {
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
