package layout

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/snapshot"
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

// Source returns the first readable ones of a result of Backups as a source of chunks, nil if there is none.
func (c *Cluster) Source(ctx context.Context, refs []Ref) (snapshot.ChunkSource, error) {
	s := &source{c: c}
	for _, r := range refs {
		m, err := c.Manifest(ctx, r)
		if IsCorruption(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		// The second newest helps if the newest is corrupt.
		if s.manifests = append(s.manifests, m); len(s.manifests) == 2 {
			break
		}
	}
	if len(s.manifests) == 0 {
		return nil, nil
	}
	return s, nil
}

// source implements snapshot.ChunkSource.
type source struct {
	c         *Cluster
	manifests []*Manifest // newest first
}

// Name implements snapshot.ChunkSource.
func (s *source) Name() string { return "object store" }

// Close implements snapshot.ChunkSource.
func (s *source) Close() {}

var _ snapshot.RangeSource = (*source)(nil)

// ReadRange implements snapshot.RangeSource. It reads only the newest backup, because a confirmation holds for one.
func (s *source) ReadRange(ctx context.Context, name string, p []byte, off int64) (int, error) {
	return s.c.ReadUnchecked(ctx, s.manifests[0], name, p, off)
}

// ReadChunk implements snapshot.ChunkSource. Data files only grow, so a chunk can only be at the same place
// of the same file.
func (s *source) ReadChunk(ctx context.Context, f *snapshot.ManifestFile, i int, buf []byte) ([]byte, error) {
	_, n := f.Range(i)
	var errs []error
	for _, m := range s.manifests {
		have := m.file(f.Name)
		if have == nil || i >= have.Chunks() {
			continue
		}
		if _, k := have.Range(i); k != n || !bytes.Equal(have.Hash(i), f.Hash(i)) {
			continue
		}
		b, err := s.c.readChunk(ctx, m, have, i, buf)
		if err == nil {
			return b, nil
		}
		errs = append(errs, err)
		if !IsCorruption(err) {
			break
		}
	}
	if len(errs) == 0 {
		return nil, snapshot.ErrNoChunk
	}
	return nil, errors.Join(errs...)
}
