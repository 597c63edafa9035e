package layout

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"chronik/internal/raft/checkpoint"
)

// readers is the number of chunks that are read at a time.
const readers = 4

// readExtents fills buf from extents of m's objects.
func (c *Cluster) readExtents(ctx context.Context, m *Manifest, extents []Extent, buf []byte) error {
	for _, e := range extents {
		name := c.ObjectName(m.RaftGroup, m.Objects[e.Object].Sum)
		n, err := c.b.ReadAt(ctx, name, buf[:e.Len], int64(e.Off))
		switch {
		case isUnreadable(err):
			return fmt.Errorf("%w: %w", ErrIncomplete, err)
		case err != nil:
			return err
		case n < int(e.Len):
			return c.corrupt(name, "it ends at byte %d of %d", int64(e.Off)+int64(n), m.Objects[e.Object].Size)
		}
		buf = buf[e.Len:]
	}
	return nil
}

// readChunk reads chunk i of f into buf and checks its hash.
func (c *Cluster) readChunk(ctx context.Context, m *Manifest, f *File, i int, buf []byte) ([]byte, error) {
	_, n := f.Range(i)
	if cap(buf) < n {
		buf = make([]byte, n)
	}
	buf = buf[:n]
	extents := f.chunkExtents(i)
	var err error
	for range 2 { // wrong bytes may come from the network once; corruption would cost the whole backup
		if err = c.readExtents(ctx, m, extents, buf); err != nil && !errors.Is(err, ErrCorrupt) {
			break
		}
		if sum := sha256.Sum256(buf); err == nil && bytes.Equal(sum[:], f.Hash(i)) {
			return buf, nil
		}
	}
	if c.unchecked && f.Name != checkpoint.FileName && (err == nil || IsCorruption(err)) {
		return c.readRemains(ctx, m, extents, buf)
	}
	if err == nil {
		err = c.blame(ctx, m, extents)
	}
	return nil, fmt.Errorf("file %s, chunk %d: %w", f.Name, i, err)
}

// blame finds the corrupt object of a bad chunk: its SHA-256 is not its name. The error names the chunk's
// part of the object, because there is no finer hash.
func (c *Cluster) blame(ctx context.Context, m *Manifest, extents []Extent) error {
	for _, e := range extents {
		o := m.Objects[e.Object]
		name := c.ObjectName(m.RaftGroup, o.Sum)
		buf := make([]byte, o.Size)
		n, err := c.b.ReadAt(ctx, name, buf, 0)
		if err != nil {
			return err
		}
		if sum := sha256.Sum256(buf[:n]); sum != o.Sum || n != int(o.Size) {
			err = c.corrupt(name, "bytes %d to %d are not what their SHA-256 says", e.Off, e.Off+e.Len)
			return &objectError{err, o.Sum}
		}
	}
	e := extents[0]
	return c.corrupt(c.ObjectName(m.RaftGroup, m.Objects[e.Object].Sum),
		"bytes %d to %d were wrong when read before, or the manifest's hash of them is", e.Off, e.Off+e.Len)
}
