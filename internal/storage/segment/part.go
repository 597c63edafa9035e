package segment

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// This file fetches the end of one segment from other copies, for a backfill or a snapshot.

const (
	partSuffix = ".part"
	// partSyncBytes is how much of a part a power cut may cost.
	partSyncBytes = 32 << 20
)

// ErrMustCopy means that a file cannot be linked, or that its sync has failed and it is still there.
var ErrMustCopy = errors.New("the file must be checked and copied")

// Source is another replica or a backup. Its bytes may be corrupt.
type Source interface {
	// Open returns the bytes of a segment from a position to its end. An error ends the fetch.
	Open(i Info, from int64) (io.ReadCloser, error)
	// Failed receives the reason why a reader has failed. It wraps ErrCorrupt only if the bytes were wrong at a
	// position where a batch must begin in this source.
	Failed(err error)
}

// forkError means that no source continues a part, and that one has batches of another history in its place. The
// fetched bytes are dropped then.
type forkError struct {
	source Source
	offset int64
}

func (e *forkError) Error() string {
	return fmt.Sprintf("%v from offset %d: the fetched ones before it belong to another history", ErrNoSource, e.offset)
}

func (e *forkError) Unwrap() error { return ErrNoSource }

// fetchAgainAfterFork calls fetch, and once more if that has dropped its bytes. The source that has contradicted them
// comes first then, so that the same bytes do not arrive again.
func fetchAgainAfterFork(sources []Source, fetch func([]Source) error) error {
	err := fetch(sources)
	if fork, ok := errors.AsType[*forkError](err); ok && !errors.Is(err, ErrMustCopy) {
		return fetch(append([]Source{fork.source}, sources...))
	}
	return err
}

// progress is how far a part is.
type progress struct {
	// filled is the size of the written batches.
	filled atomic.Int64
	// x is their index. They are all durable while the part is closed. nil: the part is unknown.
	x *indexer
	// writeFailed: a write to this file has failed with an I/O error before.
	writeFailed bool
}

// part is the file of a segment while it is fetched. It only gets batches that have passed all checks.
type part struct {
	fs    vfs.FS
	info  Info
	path  string
	check func(record.Batch) error
	// isUnwanted reports whether the log has closed, or has dropped the segment. It may be nil.
	isUnwanted func() bool
	// shared: it is a link to a file that this replica has appended to. Behind the checked bytes, such a file may have
	// valid batches that were never applied (rule V8). So it is never searched for its end, and never removed.
	shared bool
	// applied is the number of bytes at its start that are known to be applied, and not fetched.
	applied int64
	*progress

	f vfs.File
	// from is where this fetch has begun.
	from int64
	// buf has the batches at the end of x that are not written yet. unsynced counts written bytes.
	buf      []byte
	unsynced int64
	// named: the name of the file is durable. syncFailed: its bytes may never be.
	named, syncFailed bool
	// forked: its fetched bytes must be dropped, see forkError.
	forked bool
}

// open opens the part. If its progress is unknown, the intact batches at its start count.
func (p *part) open(ctx context.Context) (err error) {
	if p.f, err = p.fs.OpenReadWrite(p.path); err != nil {
		return err
	}
	st, err := p.f.Stat()
	if err != nil {
		return errors.Join(err, p.f.Close())
	}
	// If someone has removed the part, the next write would leave zeros in the place of its batches.
	if p.x != nil && st.Size() >= p.x.size {
		p.from = p.x.size
		p.filled.Store(p.x.size)
		return nil
	}
	if p.shared {
		p.x = nil
		return errors.Join(fmt.Errorf("%s has lost bytes since it was linked", p.path), p.f.Close())
	}

	p.x = newIndexer(p.info.BaseOffset)
	r := bufio.NewReaderSize(io.NewSectionReader(p.f, 0, min(st.Size(), p.info.Size)), 64<<10)
	for p.x.size < p.info.Size && ctx.Err() == nil && p.add(r) == nil {
		p.buf = p.buf[:0]
	}
	p.unsynced = p.x.size
	p.filled.Store(p.x.size)

	if ctx.Err() != nil {
		p.x = nil
		return errors.Join(ctx.Err(), p.f.Close())
	}
	return nil
}

// add reads the next batch into buf, if it is intact.
func (p *part) add(r io.Reader) error {
	buf, b, err := readBatch(p.buf, r, p.path, p.info, p.x)
	if err != nil {
		return err
	}
	if last := p.x.size+int64(b.Size()) == p.info.Size; last != (b.NextOffset() == p.info.NextOffset) ||
		b.NextOffset() > p.info.NextOffset {
		return corrupt(p.path, p.x.size, fmt.Errorf("batch ends at offset %d, the segment at %d", b.NextOffset(),
			p.info.NextOffset))
	}
	if err := p.check(b); err != nil {
		return err
	}

	p.buf = buf
	p.x.add(b, b.BaseOffset())
	return nil
}

// fill asks the sources in turn until the part is complete, or all of them have failed at the same batch.
func (p *part) fill(ctx context.Context, sources []Source) error {
	var contradicts Source
	for turn, failures := 0, 0; p.x.size < p.info.Size; turn++ {
		if failures == len(sources) {
			next := max(p.x.next, p.info.BaseOffset)
			p.forked = contradicts != nil
			if p.forked {
				return &forkError{source: contradicts, offset: next}
			}
			return fmt.Errorf("%w from offset %d", ErrNoSource, next)
		}

		src, before := sources[turn%len(sources)], p.x.size
		failure, err := p.copyFrom(ctx, src)
		if err != nil {
			return err
		}

		// A source of another history is intact, although its batches do not begin where those of the part end.
		forked := false
		if p.x.size > before {
			failures, contradicts = 0, nil
		} else if errors.Is(failure, ErrCorrupt) && before > p.applied {
			var unknown error
			forked, unknown = p.compareWith(src)
			failure = cmp.Or(unknown, failure)
		}
		if forked {
			contradicts = src
		} else if failure != nil {
			src.Failed(failure)
		}
		failures++
	}
	return nil
}

// copyFrom appends the batches of one source until it fails. err is an error of this node.
func (p *part) copyFrom(ctx context.Context, src Source) (failure, err error) {
	r, err := src.Open(p.info, p.x.size)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }() // read only

	for failure == nil && p.x.size < p.info.Size {
		failure = p.add(r)
		if failure != nil || len(p.buf) >= chunkSize || p.x.size == p.info.Size {
			if err := p.write(); err != nil {
				return nil, err
			}
		}

		switch {
		case ctx.Err() != nil:
			return nil, errors.Join(ctx.Err(), p.write())
		case p.isUnwanted != nil && p.isUnwanted():
			return nil, errors.Join(ErrClosed, p.write())
		}
	}
	return failure, nil
}

// compareWith reports whether a source has another history than the written batches. After an error, that is unknown.
func (p *part) compareWith(src Source) (forked bool, failure error) {
	readSource := func(_ string, b []byte, off int64) error {
		upTo := p.info
		upTo.Size = off + int64(len(b))
		r, err := src.Open(upTo, off)
		if err == nil {
			_, err = io.ReadFull(r, b)
			_ = r.Close() // read only
		}
		failure = cmp.Or(failure, err)
		return err
	}

	c := comparison{name: p.info.Name(), end: p.info.Size, a: copyIn(p.f), b: readSource}
	return c.run(p.x.index.entries, p.x.size).Forked, failure
}

func (p *part) write() error {
	n := int64(len(p.buf))
	if n == 0 {
		return nil
	}
	at := p.x.size - n
	if _, err := p.f.WriteAt(p.buf, at); err != nil {
		if vfs.IsUnreadable(err) { // the write of a part of a bad block fails each time, so the file is given up
			p.syncFailed, p.writeFailed = p.writeFailed, !p.writeFailed
		}
		return err
	}
	vfs.StartWriteBack(p.f, at, n)
	p.buf = p.buf[:0]
	p.filled.Store(p.x.size)

	if p.unsynced += n; p.unsynced < partSyncBytes {
		return nil
	}
	return p.sync()
}

// sync makes the written bytes durable. An incomplete part needs its name, too.
func (p *part) sync() error {
	if p.unsynced == 0 || p.syncFailed {
		return nil
	}
	invariant.Point("segment.backfill.sync")
	err := p.f.Sync()
	if err == nil && !p.named && !p.shared && p.filled.Load() < p.info.Size {
		err, p.named = vfs.SyncDir(p.fs, p.fs.PathDir(p.path)), true
	}
	p.unsynced, p.syncFailed = 0, err != nil
	return err
}

// close syncs and closes the part. It returns the error of fill, if there is one.
func (p *part) close(err error) error {
	err = errors.Join(err, p.sync())
	vfs.Uncache(p.f, p.from, p.info.Size-p.from) // old records must not displace those that consumers read
	err = errors.Join(err, p.f.Close())

	// After a failed sync, the page cache may have bytes that the disk never gets. So the next fetch writes all of them
	// again, also if the file stays.
	switch {
	case p.syncFailed && p.shared:
		p.x = nil
		return fmt.Errorf("%w: %w", ErrMustCopy, err)
	case p.forked && p.shared: // the file stays, because it has applied bytes
		p.x = nil
	case p.syncFailed || p.forked || p.filled.Load() == 0:
		p.x = newIndexer(p.info.BaseOffset)
		p.filled.Store(0)
		if stays := p.fs.Remove(p.path); stays != nil {
			return errors.Join(err, fmt.Errorf("%w: %w", ErrMustCopy, stays))
		}
	case len(p.buf) > 0: // a write has failed
		p.x = nil
	}
	return err
}

// indexOfStart returns the index of the first size bytes of a file, which are whole batches. It reads only those that
// the index file lacks.
func indexOfStart(fs vfs.FS, path, idxPath string, base, size int64) (*indexer, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read only

	x, _ := loadIndex(fs, idxPath, base, size)
	_, err = x.walk(f, path, base, size, false)
	return x, err
}
