package segment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"chronik/internal/base/invariant"
	"chronik/internal/base/task"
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

// hole is the state of a missing segment.
type hole struct {
	progress
	// head is nil unless this replica has had the beginning of the segment.
	head atomic.Pointer[head]
	// former is the segment whose file DropFiles has dropped, or nil.
	former *segment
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
		case err != nil:
			return err
		default:
			arrived = true
		}
	}

	if err := l.findHeads(list); err != nil {
		return err
	}
	if arrived { // the process may have ended between its rename and the sync
		return vfs.SyncDir(l.fs, l.dir)
	}
	return nil
}

// IsIncomplete reports whether a segment is missing.
func (l *Log) IsIncomplete() bool {
	list := l.list.Load()
	if l.complete.Load() == list {
		return false
	}
	if hasMissing(*list) {
		return true
	}
	l.complete.Store(list)
	return false
}

// IsIncomplete reports whether a pinned segment is missing.
func (p *Pin) IsIncomplete() bool { return hasMissing(p.list) }

func hasMissing(list []listed) bool {
	return slices.ContainsFunc(list[firstLocal(list):], func(s listed) bool { return s.isMissing() })
}

// Missing returns the missing segments, oldest first, and how many of their bytes are not in a part either.
func (l *Log) Missing() (segments []Info, bytes int64) {
	if !l.IsIncomplete() {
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

// BackfillOptions are the arguments of Log.Backfill.
type BackfillOptions struct {
	// Sources are asked in turn. Each continues where the one before has failed.
	Sources []Source
	// Check is that of a Query. It is required.
	Check func(record.Batch) error
}

// Backfill fetches some missing segments at the same time, so that they share their syncs. The error of each is nil if
// it is no longer missing, also because it was dropped. After an error, the next call continues behind the last intact
// batch. Only one call may run at a time.
func (l *Log) Backfill(ctx context.Context, segments []Info, o BackfillOptions) []error {
	errs, renamed := make([]error, len(segments)), make([]*segment, len(segments))
	_ = task.Each(len(segments), len(segments), func(k int) error {
		renamed[k], errs[k] = l.fetchSegment(ctx, segments[k], o)
		return nil
	})
	if cmp.Or(renamed...) == nil {
		return errs
	}

	// Readers get a segment only when its name is durable.
	err := l.syncOnce(func() error { return vfs.SyncDir(l.fs, l.dir) })
	for k, s := range renamed {
		switch {
		case s == nil:
		case err != nil:
			errs[k] = fmt.Errorf("backfill %s: %w: %w", s.path, ErrUnreadable, err)
		default:
			invariant.Point("segment.backfill.durable")
			s.hole.Store(nil)
		}
	}
	return errs
}

// fetchSegment returns the segment if it has given it a file.
func (l *Log) fetchSegment(ctx context.Context, i Info, o BackfillOptions) (*segment, error) {
	list := *l.list.Load()
	s := list[find(list, i.BaseOffset)].segment
	h := s.hole.Load()
	if s.name != i.Name() || h == nil {
		return nil, nil
	}
	if l.closing.Load() {
		return nil, ErrClosed
	}
	if err := l.syncFailure(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}

	if reclaimed, err := l.reclaim(ctx, s, h); reclaimed || err != nil {
		return nil, err
	}
	err := fetchAgainAfterFork(o.Sources, func(sources []Source) error {
		return l.fetchPart(ctx, s, i, BackfillOptions{Sources: sources, Check: o.Check})
	})
	if err != nil || s.dropped.Load() {
		return nil, err
	}
	return s, nil
}

// fetchPart continues the part of a missing segment, and renames it if it is complete.
func (l *Log) fetchPart(ctx context.Context, s *segment, i Info, o BackfillOptions) error {
	h := s.hole.Load()
	p, err := l.openPart(ctx, s, i, o)
	if err != nil {
		return fmt.Errorf("backfill %s: %w", s.path, err)
	}
	err = p.close(p.fill(ctx, o.Sources))
	if err == nil {
		err = l.renamePart(s, p)
	} else if p.shared {
		h.extendHead(l.fs, s)
	}
	if p.forked {
		h.head.Store(nil) // a new part takes the place of a head, whose file stays until the segment is complete
	}
	if err != nil && !s.dropped.Load() {
		return fmt.Errorf("backfill %s: %w", s.path, err)
	}
	return nil
}

// RemoveParts removes the parts whose segments are not missing, and their directory if none is. No Backfill may run.
func (l *Log) RemoveParts() error {
	dir := l.parts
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
		isOf := func(i Info) bool { return strings.HasPrefix(name, i.Name()+".") || name == idxName(i.Name()) }
		isOurs := slices.Contains([]string{partSuffix, headSuffix, idxSuffix}, path.Ext(name))
		if isOurs && !slices.ContainsFunc(missing, isOf) {
			err = errors.Join(err, vfs.RemoveLarge(l.fs, l.fs.PathJoin(dir, name)))
		}
	}
	return err
}

// openPart opens the head of a missing segment if it has one, and otherwise its part.
func (l *Log) openPart(ctx context.Context, s *segment, i Info, o BackfillOptions) (*part, error) {
	if err := l.makePartsDir(); err != nil {
		return nil, err
	}
	h := s.hole.Load()
	p := &part{
		fs: l.fs, info: i, path: l.fs.PathJoin(l.parts, s.name+partSuffix), check: o.Check, progress: &h.progress,
		isUnwanted: func() bool { return l.closing.Load() || s.dropped.Load() },
	}
	if head := h.head.Load(); head != nil {
		switch err := head.resume(l.fs, s, &h.progress); {
		case err == nil:
			p.path, p.shared = head.path(l.fs, s.name), true
		case IsCorruption(err) || isNotExist(err):
			h.head.Store(nil) // RemoveParts removes it
			h.x = nil
		default:
			return nil, err
		}
	}
	return p, p.open(ctx)
}

// renamePart gives the complete part its name in the log.
func (l *Log) renamePart(s *segment, p *part) error {
	view := p.x.published
	l.saveIndex(s, &view)

	invariant.Point("segment.backfill.rename")
	err := l.fs.Rename(p.path, s.path)
	invariant.Point("segment.backfill.renamed")
	if s.dropped.Load() { // its files may have been removed before they were made
		return errors.Join(vfs.RemoveIfExists(l.fs, s.path), vfs.RemoveIfExists(l.fs, l.idxPath(s)))
	}
	if err == nil {
		p.x = nil
	}
	return err
}
