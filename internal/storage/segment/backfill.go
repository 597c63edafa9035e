package segment

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// This file gives missing segments their files. The package comment has the order of the steps.

var (
	// ErrMissing means that a segment has not been backfilled yet. It is no corruption, and other replicas have it.
	ErrMissing = errors.New("the records have not been backfilled to this replica yet")
	// ErrNoSource means that no source of a backfill has delivered the next batch intact.
	ErrNoSource = errors.New("no copy delivers the records")
)

const (
	partSuffix = ".part"
	// partSyncBytes is how much of a part a power cut may cost.
	partSyncBytes = 32 << 20
)

// hole is the state of a missing segment.
type hole struct {
	// filled is the size of the part.
	filled atomic.Int64
	// x is the index of the part, whose bytes are all durable between two calls of Backfill. nil: the part is unknown.
	x *indexer
}

func (s *segment) isMissing() bool { return s.hole.Load() != nil }

// markMissing marks the segments whose files are absent, and may be so.
func (l *Log) markMissing(list []listed, o *Options) error {
	names, arrived := slices.Sorted(slices.Values(o.Missing)), false
	for k, s := range list {
		_, listed := slices.BinarySearch(names, s.name)
		if !listed || s.isRemote() || (k == len(list)-1 && !o.Sealed) {
			continue
		}
		switch _, err := l.fs.Stat(s.path); {
		case isNotExist(err):
			s.hole.Store(&hole{})
			l.incomplete.Store(true)
		case err != nil:
			return err
		default:
			arrived = true
		}
	}

	if arrived { // the process may have ended between its rename and the sync
		return vfs.SyncDir(l.fs, l.dir)
	}
	return nil
}

// IsIncomplete reports whether a segment is missing. Once it is false, it stays so.
func (l *Log) IsIncomplete() bool {
	if !l.incomplete.Load() {
		return false
	}
	if hasMissing(*l.list.Load()) {
		return true
	}
	l.incomplete.Store(false)
	return false
}

// IsIncomplete reports whether a pinned segment is missing.
func (p *Pin) IsIncomplete() bool { return hasMissing(p.list) }

func hasMissing(list []listed) bool {
	return slices.ContainsFunc(list[firstLocal(list):], func(s listed) bool { return s.isMissing() })
}

// Missing returns the missing segments, oldest first, and how many of their bytes are not in a part either.
func (l *Log) Missing() (segments []Info, bytes int64) {
	if !l.incomplete.Load() {
		return nil, 0
	}
	for _, s := range *l.list.Load() {
		if h := s.hole.Load(); h != nil {
			i := s.info(s.pub.Load())
			segments, bytes = append(segments, i), bytes+i.Size-h.filled.Load()
		}
	}
	return segments, bytes
}

// Source is another replica or a backup, from which a backfill reads. Its bytes may be corrupt.
type Source interface {
	// Open returns the bytes of a segment from a position to its end. An error ends the backfill.
	Open(i Info, from int64) (io.ReadCloser, error)
	// Failed receives the reason why a reader was given up. It wraps ErrCorrupt if the bytes were wrong.
	Failed(err error)
}

// BackfillOptions are the arguments of Log.Backfill.
type BackfillOptions struct {
	// Dir has the parts. It lies on the file system of the log.
	Dir string
	// Sources are asked in turn. Each continues where the one before has failed.
	Sources []Source
	// Check is that of a Query. It is required.
	Check func(record.Batch) error
}

// Backfill fetches a missing segment. It returns nil if the segment is no longer missing, also because it was dropped.
// After an error, the next call continues behind the last intact batch. Only one call may run at a time.
func (l *Log) Backfill(ctx context.Context, i Info, o BackfillOptions) error {
	list := *l.list.Load()
	s := list[find(list, i.BaseOffset)].segment
	h := s.hole.Load()
	if s.name != i.Name() || h == nil {
		return nil
	}
	if l.closing.Load() {
		return ErrClosed
	}
	if err := l.syncFailure(); err != nil {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}

	p := &part{BackfillOptions: o, l: l, s: s, hole: h, info: i, path: l.fs.PathJoin(o.Dir, s.name+partSuffix)}
	if err := p.open(ctx); err != nil {
		return fmt.Errorf("backfill %s: %w", s.path, err)
	}
	err := p.close(p.fill(ctx))
	if err == nil {
		err = p.publish()
	}
	if err != nil && !s.dropped.Load() {
		return fmt.Errorf("backfill %s: %w", s.path, err)
	}
	return nil
}

// RemoveParts removes the parts in dir whose segments are not missing, and dir itself if none is. No Backfill may run.
func (l *Log) RemoveParts(dir string) error {
	names, err := vfs.List(l.fs, dir)
	if isNotExist(err) {
		return nil
	}

	missing, _ := l.Missing()
	if len(missing) == 0 {
		if err := vfs.RemoveLargeDir(l.fs, dir); err != nil {
			return err
		}
		return vfs.SyncDir(l.fs, l.fs.PathDir(dir)) // nothing looks for the parts of a complete replica
	}

	for _, name := range names {
		file := strings.TrimSuffix(name, partSuffix)
		if !slices.ContainsFunc(missing, func(i Info) bool { return i.Name() == file }) {
			err = errors.Join(err, vfs.RemoveLarge(l.fs, l.fs.PathJoin(dir, name)))
		}
	}
	return err
}

// part is the file of a missing segment while it is written. It only gets batches that have passed all checks.
type part struct {
	BackfillOptions
	*hole
	l    *Log
	s    *segment
	info Info
	path string

	f vfs.File
	// buf has the batches at the end of x that are not written yet. unsynced counts written bytes.
	buf      []byte
	unsynced int64
	// named: the name of the file is durable. syncFailed: its bytes may never be.
	named, syncFailed bool
}

// open opens the part, and finds its end. No journal says how far it is: the intact batches at its start count.
func (p *part) open(ctx context.Context) (err error) {
	if err := vfs.MkdirAllSync(p.l.fs, p.Dir); err != nil {
		return err
	}
	if p.f, err = p.l.fs.OpenReadWrite(p.path); err != nil {
		return err
	}
	// If someone has removed the part, the next write would leave zeros in the place of its batches.
	if st, err := p.f.Stat(); err == nil && p.x != nil && st.Size() >= p.x.size {
		return nil
	}

	p.x = newIndexer(p.info.BaseOffset)
	r := bufio.NewReaderSize(io.NewSectionReader(p.f, 0, p.info.Size), 64<<10)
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
	buf, b, err := readBatch(p.buf, r, p.s.name, p.info.Size, p.x)
	if err != nil {
		return err
	}
	if last := p.x.size+int64(b.Size()) == p.info.Size; last != (b.NextOffset() == p.info.NextOffset) ||
		b.NextOffset() > p.info.NextOffset {
		return corrupt(p.s.name, p.x.size, fmt.Errorf("batch ends at offset %d, the segment at %d", b.NextOffset(),
			p.info.NextOffset))
	}
	if err := p.Check(b); err != nil {
		return err
	}

	p.buf = buf
	p.x.add(b, b.BaseOffset())
	return nil
}

// fill asks the sources until the part is complete, or all of them have failed at the same batch.
func (p *part) fill(ctx context.Context) error {
	for turn, failures := 0, 0; p.x.size < p.info.Size; turn++ {
		if failures == len(p.Sources) {
			return fmt.Errorf("%w from offset %d", ErrNoSource, max(p.x.next, p.info.BaseOffset))
		}

		before := p.x.size
		if err := p.copyFrom(ctx, p.Sources[turn%len(p.Sources)]); err != nil {
			return err
		}
		if p.x.size > before {
			failures = 0
		}
		failures++
	}
	return nil
}

// copyFrom appends the batches of one source until it fails. It returns only errors of this node.
func (p *part) copyFrom(ctx context.Context, src Source) error {
	r, err := src.Open(p.info, p.x.size)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // read only

	for p.x.size < p.info.Size {
		failure := p.add(r)
		if failure != nil || len(p.buf) >= chunkSize || p.x.size == p.info.Size {
			if err := p.write(); err != nil {
				return err
			}
		}

		switch {
		case ctx.Err() != nil:
			return errors.Join(ctx.Err(), p.write())
		case p.l.closing.Load() || p.s.dropped.Load():
			return errors.Join(ErrClosed, p.write())
		case failure != nil:
			src.Failed(failure)
			return nil
		}
	}
	return nil
}

func (p *part) write() error {
	n := int64(len(p.buf))
	if n == 0 {
		return nil
	}
	at := p.x.size - n
	if _, err := p.f.WriteAt(p.buf, at); err != nil {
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
	if err == nil && !p.named && p.filled.Load() < p.info.Size {
		err, p.named = vfs.SyncDir(p.l.fs, p.Dir), true
	}
	p.unsynced, p.syncFailed = 0, err != nil
	return err
}

// close syncs and closes the part. It returns the error of fill, if there is one.
func (p *part) close(err error) error {
	err = errors.Join(err, p.sync())
	vfs.Uncache(p.f, 0, p.info.Size) // old records must not displace those that consumers read
	err = errors.Join(err, p.f.Close())

	switch {
	case p.syncFailed || p.filled.Load() == 0:
		// After a failed sync, the page cache may have bytes that the disk never gets. So the next call writes all of
		// them again, also if the file stays.
		p.x = newIndexer(p.info.BaseOffset)
		p.filled.Store(0)
		return errors.Join(err, p.l.fs.Remove(p.path))
	case len(p.buf) > 0: // a write has failed
		p.x = nil
	}
	return err
}

// publish gives the complete part its name in the log. Readers get the segment only when that name is durable.
func (p *part) publish() error {
	l, s := p.l, p.s
	view := p.x.published
	l.saveIndex(s, &view)

	invariant.Point("segment.backfill.rename")
	err := l.fs.Rename(p.path, s.path)
	invariant.Point("segment.backfill.renamed")
	if s.dropped.Load() { // its files may have been removed before they were made
		return errors.Join(vfs.RemoveIfExists(l.fs, s.path), vfs.RemoveIfExists(l.fs, l.idxPath(s)))
	}
	if err != nil {
		return err
	}
	p.x = nil

	if err := l.syncOnce(func() error { return vfs.SyncDir(l.fs, l.dir) }); err != nil {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	invariant.Point("segment.backfill.durable")
	s.hole.Store(nil)
	return nil
}
