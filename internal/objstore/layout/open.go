package layout

import (
	"context"
	"fmt"
	"io"
	"sync"

	"chronik/internal/raft/snapshot"
)

// OpenAt is Cluster.Open for reads at any position. It keeps the last chunk that it has read.
func (c *Cluster) OpenAt(ctx context.Context, m *Manifest, name string) (io.ReaderAt, error) {
	f := m.file(name)
	if f == nil {
		return nil, fmt.Errorf("the backup of %s at index %d has no file %s", m.Name, m.Index, name)
	}
	return &fileAt{size: f.Size, read: func(i int) ([]byte, error) { return c.readChunk(ctx, m, f, i, nil) }}, nil
}

type fileAt struct {
	size int64
	read func(chunk int) ([]byte, error)

	mu    sync.Mutex
	chunk int
	bytes []byte // of chunk; nil if there is none
}

// ReadAt implements io.ReaderAt.
func (f *fileAt) ReadAt(p []byte, off int64) (n int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for n < len(p) {
		at := off + int64(n)
		if at >= f.size {
			return n, io.EOF
		}
		if chunk := int(at / snapshot.ChunkBytes); f.bytes == nil || chunk != f.chunk {
			f.chunk = chunk
			if f.bytes, err = f.read(chunk); err != nil {
				return n, err
			}
		}
		n += copy(p[n:], f.bytes[at%snapshot.ChunkBytes:])
	}
	return n, nil
}

// fileReader reads a file of a backup from its begin to its end.
type fileReader struct {
	ctx  context.Context
	c    *Cluster
	m    *Manifest
	f    *File
	next int    // chunk
	buf  []byte // of a chunk
	rest []byte
}

// Read implements io.Reader.
func (r *fileReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		if r.next == r.f.Chunks() {
			return 0, io.EOF
		}
		b, err := r.c.readChunk(r.ctx, r.m, r.f, r.next, r.buf)
		if err != nil {
			return 0, err
		}
		r.buf, r.rest = b, b
		r.next++
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// Open returns the bytes of a file of a backup. Each chunk is checked by its hash.
func (c *Cluster) Open(ctx context.Context, m *Manifest, name string) (io.Reader, error) {
	f := m.file(name)
	if f == nil {
		return nil, fmt.Errorf("the backup of %s at index %d has no file %s", m.Name, m.Index, name)
	}
	return &fileReader{ctx: ctx, c: c, m: m, f: f}, nil
}
