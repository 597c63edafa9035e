package layout

import (
	"context"
	"fmt"
	"io"
	"sync"

	"chronik/internal/raft/snapshot"
)

// OpenAt is Cluster.Open for reads at any position. It keeps the last chunk that it has read.
func OpenAt(ctx context.Context, c *Cluster, m *Manifest, name string) (io.ReaderAt, error) {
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
