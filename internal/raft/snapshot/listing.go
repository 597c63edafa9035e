package snapshot

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync/atomic"

	"chronik/internal/base/task"
	"chronik/internal/raft/checkpoint"
)

// This file fetches what defines a snapshot: the names and sizes of its files, and their hashes if it needs them.

// filesAhead is the number of files whose hashes a transfer holds before it works on them. So the source hashes later
// files while earlier ones move, and no size of a snapshot needs more memory.
const filesAhead = 16

// hashedFile is a file whose hashes arrive in order.
type hashedFile struct {
	ManifestFile
	// known is the number of those that have arrived. arrived tells the planner that it has grown.
	known   atomic.Int64
	arrived chan struct{}
}

// awaitHash returns when the hash of a chunk has arrived. Only the planner calls it.
func (t *transfer) awaitHash(f *hashedFile, chunk int) error {
	for f.known.Load() <= int64(chunk) {
		select {
		case <-f.arrived:
		case <-t.ctx.Done():
			return context.Cause(t.ctx)
		}
	}
	return nil
}

// fetchListing returns the files without their hashes.
func (t *transfer) fetchListing() (*Manifest, error) {
	b, err := t.askLeader(MethodFiles, request{})
	if err != nil {
		return nil, err
	}
	l, err := decodeListing(b)
	if err != nil {
		return nil, malformed(MethodFiles, t.offer.Node, "%v", err)
	}
	if len(l.files) == 0 || l.files[0].Name != checkpoint.FileName {
		return nil, malformed(MethodFiles, t.offer.Node, "the first is not the checkpoint")
	}
	if err := checkpoint.CheckFiles(l.files[1:]); err != nil {
		return nil, malformed(MethodFiles, t.offer.Node, "%v", err)
	}

	man := &Manifest{Files: make([]ManifestFile, len(l.files))}
	for i, f := range l.files {
		man.Files[i] = ManifestFile{Name: f.Name, Size: f.Size}
	}
	return man, nil
}

// askLeader sends a request about the pin, and counts the bytes of the answer.
func (t *transfer) askLeader(method string, req request) ([]byte, error) {
	b, err := t.pinned.request(t.ctx, method, req)
	t.leader.Count(len(b))
	return b, err
}

// startHashes sends each file as soon as it begins to fetch its hashes. It stops when the transfer ends.
func (t *transfer) startHashes(man *Manifest) <-chan *hashedFile {
	files := make(chan *hashedFile, filesAhead)
	t.tasks.Go(func() {
		defer close(files)
		for _, listed := range man.Files {
			f := &hashedFile{ManifestFile: listed, arrived: make(chan struct{}, 1)}
			f.Hashes = make([]byte, f.Chunks()*sha256.Size)
			select {
			case files <- f:
			case <-t.ctx.Done():
				return
			}
			if err := t.fetchHashes(f); err != nil {
				t.cancel(err)
				return
			}
		}
	})
	return files
}

func (t *transfer) fetchHashes(f *hashedFile) error {
	for known := 0; known < f.Chunks(); {
		rest := f.Chunks() - known
		b, err := t.askLeader(MethodHashes, request{offset: int64(known), length: min(rest, maxHashes), name: f.Name})
		if err != nil {
			return err
		}
		if len(b) == 0 || len(b)%sha256.Size != 0 || len(b)/sha256.Size > rest {
			return malformed(MethodHashes, t.offer.Node, "%d bytes for file %s from chunk %d", len(b), f.Name, known)
		}
		known += copy(f.Hashes[known*sha256.Size:], b) / sha256.Size
		f.known.Store(int64(known))
		task.Nudge(f.arrived)
	}
	return nil
}

// checkHashable refuses a file whose hashes alone would take much memory. No replica has such a file.
func checkHashable(man *Manifest) error {
	for _, f := range man.Files {
		if f.Size > maxHashedBytes {
			return fmt.Errorf("%w: file %s has %d bytes", checkpoint.ErrTooLarge, f.Name, f.Size)
		}
	}
	return nil
}
