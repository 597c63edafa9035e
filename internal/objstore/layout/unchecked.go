package layout

import "context"

// ReadUnchecked reads bytes of a file of a backup, for a caller that checks each batch. The hash of a chunk would also
// reject the sound batches beside a damaged one. It reads from one object, so it may return fewer bytes than len(p).
// It returns none if the backup does not have them.
func ReadUnchecked(ctx context.Context, c *Cluster, m *Manifest, name string, p []byte, off int64) (int, error) {
	f := m.file(name)
	if f == nil || off >= f.Size || len(p) == 0 {
		return 0, nil
	}
	all := cursor{extents: f.Extents}
	first := all.take(nil, off, int(min(int64(len(p)), f.Size-off)))[:1]
	switch err := c.readExtents(ctx, m, first, p); {
	case isDamage(err):
		return 0, nil
	case err != nil:
		return 0, err
	}
	return int(first[0].Len), nil
}
