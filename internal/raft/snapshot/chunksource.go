package snapshot

import (
	"context"
	"errors"
)

// ChunkSource is another source of chunks than the node that offers the snapshot: the object store, or a
// follower that has caught up. The receiver compares its bytes with the hashes of the manifest. Safe for
// concurrent use.
type ChunkSource interface {
	// Name is for logs and status: "object store", "node 2".
	Name() string
	// ReadChunk returns chunk i of f, in buf if it fits (cap(buf) >= ChunkBytes). The error is ErrNoChunk if
	// it does not have these bytes.
	ReadChunk(ctx context.Context, f *ManifestFile, i int, buf []byte) ([]byte, error)
	// Close releases the source.
	Close()
}

// RangeSource is an optional interface of a ChunkSource. It gives bytes without their hashes, for a Plan.
type RangeSource interface {
	// ReadRange is a ReadFunc.
	ReadRange(ctx context.Context, name string, p []byte, off int64) (int, error)
}

// ErrNoChunk reports that a ChunkSource does not have the chunk.
var ErrNoChunk = errors.New("chunk is not there")
