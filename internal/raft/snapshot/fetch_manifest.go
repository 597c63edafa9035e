package snapshot

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync/atomic"

	"chronik/internal/base/task"
	"chronik/internal/raft/checkpoint"
)

// listing is a manifest whose hashes arrive in order. The source still hashes later chunks while the receiver fetches
// earlier ones.
type listing struct {
	man Manifest
	// source is the source of the offer that listed the files. The hashes may come from another one if it
	// lists the same files.
	source int
	// known has the number of hashes that have arrived for each file.
	known map[*ManifestFile]*atomic.Int64
	// arrived wakes the planner when one of these has grown.
	arrived chan struct{}
}

// awaitHash returns when the hash of a chunk has arrived. Only the planner calls it.
func (t *fetch) awaitHash(f *ManifestFile, chunk int) error {
	for known := t.listing.known[f]; known != nil && known.Load() <= int64(chunk); {
		select {
		case <-t.listing.arrived:
		case <-t.ctx.Done():
			return context.Cause(t.ctx)
		}
	}
	return nil
}

// fetchListing fetches names and sizes.
func (t *fetch) fetchListing() (*listing, error) {
	l := &t.listing
	err := t.retry(func(source int) (err error) {
		l.source = source
		l.man.Files, err = t.askFiles(source)
		return err
	})
	return l, err
}

// startHashes starts to fetch the hashes of a listing.
func (t *fetch) startHashes(l *listing) {
	l.known = make(map[*ManifestFile]*atomic.Int64)
	l.arrived = make(chan struct{}, 1)
	for i := range l.man.Files {
		f := &l.man.Files[i]
		f.Hashes = make([]byte, f.Chunks()*sha256.Size) // stageByHashes has checked the sum
		l.known[f] = new(atomic.Int64)
	}
	t.hashing.Go(func() {
		for i := range l.man.Files {
			if err := t.fetchHashes(l, &l.man.Files[i]); err != nil {
				t.cancel(err)
				return
			}
		}
	})
}

// askFiles fetches the list of files, without hashes.
func (t *fetch) askFiles(source int) ([]ManifestFile, error) {
	b, err := t.call(source, MethodFiles, request{}, nil)
	if err != nil {
		return nil, err
	}
	t.addReceived(len(b), t.sources[source].name)
	fail := func(err error) ([]ManifestFile, error) {
		return nil, fmt.Errorf("files of %s: %w", t.sources[source].name, err)
	}
	o, err := decodeOpenedPin(b)
	if err != nil {
		return fail(err)
	}
	if len(o.files) == 0 || o.files[0].Name != checkpoint.FileName {
		return fail(fmt.Errorf("%w: the first is not the checkpoint", checkpoint.ErrCorrupt))
	}
	if err := checkpoint.CheckFiles(o.files[1:]); err != nil {
		return fail(fmt.Errorf("%w: %w", checkpoint.ErrCorrupt, err))
	}
	files := make([]ManifestFile, 0, len(o.files))
	for _, f := range o.files {
		files = append(files, ManifestFile{Name: f.Name, Size: f.Size})
	}
	return files, nil
}

// fetchHashes fetches the missing hashes of a file.
func (t *fetch) fetchHashes(l *listing, f *ManifestFile) error {
	for count := l.known[f]; count.Load() < int64(f.Chunks()); {
		known := int(count.Load())
		err := t.retry(func(source int) error {
			if err := t.sameListing(l, source); err != nil {
				return err
			}
			b, err := t.call(source, MethodHashes,
				request{offset: int64(known), length: min(f.Chunks()-known, maxHashes), name: f.Name}, nil)
			if err != nil {
				return err
			}
			if len(b) == 0 || len(b)%sha256.Size != 0 || len(b)/sha256.Size > f.Chunks()-known {
				return fmt.Errorf("hashes of file %s from chunk %d from %s: %w: %d bytes", f.Name, known,
					t.sources[source].name, checkpoint.ErrCorrupt, len(b))
			}
			t.addReceived(len(b), t.sources[source].name)
			copy(f.Hashes[known*sha256.Size:], b)
			count.Add(int64(len(b) / sha256.Size))
			task.Nudge(l.arrived)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sameListing returns an error unless source lists the files that are being fetched.
func (t *fetch) sameListing(l *listing, source int) error {
	if source == l.source {
		return nil
	}
	files, err := t.askFiles(source)
	if err != nil {
		return err
	}
	same := func(a, b ManifestFile) bool { return a.Name == b.Name && a.Size == b.Size }
	if !slices.EqualFunc(files, l.man.Files, same) {
		return fmt.Errorf("files of %s: %w", t.sources[source].name, ErrMismatch)
	}
	l.source = source
	return nil
}
