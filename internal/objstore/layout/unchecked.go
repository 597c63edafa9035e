package layout

import (
	"context"
	"errors"

	"chronik/internal/objstore/bucket"
)

// Unchecked returns a view of c for a caller that checks each batch. It delivers the chunks of data files in spite of
// their hashes, with zeros for missing bytes. Manifests and checkpoints are still checked.
func (c *Cluster) Unchecked() *Cluster { return &Cluster{b: c.b, id: c.id, unchecked: true} }

// readRemains fills buf with what the store still has of the extents.
func (c *Cluster) readRemains(ctx context.Context, m *Manifest, extents []Extent, buf []byte) ([]byte, error) {
	rest := buf
	for _, e := range extents {
		n, err := c.b.ReadAt(ctx, c.ObjectName(m.RaftGroup, m.Objects[e.Object].Sum), rest[:e.Len], int64(e.Off))
		if err != nil && !errors.Is(err, bucket.ErrNotFound) {
			return nil, err
		}
		clear(rest[n:e.Len])
		rest = rest[e.Len:]
	}
	return buf, nil
}

// ReadUnchecked reads bytes of a file of a backup, for a caller that checks each batch. The hash of a chunk would also
// reject the intact batches beside a corrupt one. It reads from one object, so it may return fewer bytes than len(p).
// It returns none if the backup does not have them.
func (c *Cluster) ReadUnchecked(ctx context.Context, m *Manifest, name string, p []byte, off int64) (int, error) {
	f := m.file(name)
	if f == nil || off >= f.Size || len(p) == 0 {
		return 0, nil
	}
	all := cursor{extents: f.Extents}
	first := all.take(nil, off, int(min(int64(len(p)), f.Size-off)))[:1]
	switch err := c.readExtents(ctx, m, first, p); {
	case IsCorruption(err):
		return 0, nil
	case err != nil:
		return 0, err
	}
	return int(first[0].Len), nil
}
