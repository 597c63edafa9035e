package segment

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"

	"chronik/internal/base/invariant"
)

// This file has the segments that are only in the object store. parts.go has their form there.

var (
	// ErrFetching means that the bytes of a remote segment are on their way from the Store.
	ErrFetching = errors.New("the records are being fetched from the object store")
	// ErrStore means that the Store cannot deliver a remote segment. It never wraps ErrCorrupt or ErrUnreadable,
	// because the replica's own files are intact.
	ErrStore = errors.New("the records cannot be read from the object store")
)

// Store has the remote segments of one log. Any goroutine may call it.
//
// Without wait, a method returns at once. If it lacks the bytes, it begins to fetch them and returns ErrFetching. With
// wait, it blocks for a bounded time.
type Store interface {
	// Index returns the index of a segment.
	Index(i Info, wait bool) (*Index, error)
	// ReadAt fills p with the bytes of a segment from off on. They lie within its size.
	ReadAt(i Info, p []byte, off int64, wait bool) error
	// Lend is ReadAt of n bytes without a copy, and without wait. It returns nil if the bytes must be copied.
	Lend(i Info, off, n int64) (*Loan, error)
	// ReportCorruption reports that bytes of a segment were wrong. The Store must not deliver them from its memory again.
	ReportCorruption(i Info, err error)
}

// Tiers has the methods of a Log that distinguish its remote segments from its local ones.
type Tiers struct{ l *Log }

// Tiers returns these methods.
func (l *Log) Tiers() Tiers { return Tiers{l} }

// remoteReadBytes limits a read of a remote segment, so that it needs only a few pieces of the Store's cache.
const remoteReadBytes = 4 << 20

// remoteFile reads a remote segment like a file.
type remoteFile struct {
	store Store
	info  Info
	wait  bool
}

// ReadAt implements io.ReaderAt.
func (f remoteFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.store.ReadAt(f.info, p, off, f.wait); err != nil {
		return 0, storeError(err)
	}
	return len(p), nil
}

// Prefetch does nothing, because the Store reads ahead by itself.
func (remoteFile) Prefetch(_, _ int64) error { return nil }

// storeError hides the cause of an error of the Store. A directory that serves as object store has the errors of a
// disk, and these must not count against the replica.
func storeError(err error) error {
	if errors.Is(err, ErrFetching) {
		return ErrFetching
	}
	return fmt.Errorf("%w: %s", ErrStore, err.Error())
}

// withRemoteIndex is withIndex for a remote segment.
func (t Tiers) withRemoteIndex(s *segment, wait bool, fn func(source, *published, index) error) error {
	if t.l.store == nil {
		return fmt.Errorf("%w: there is none", ErrStore)
	}
	return withStoreIndex(t.l.store, s, wait, fn)
}

// withStoreIndex is withIndex for the bytes that a Store has of a segment.
func withStoreIndex(store Store, s *segment, wait bool, fn func(source, *published, index) error) error {
	p := s.pub.Load()
	f := remoteFile{store, listed{segment: s}.info(p), wait}
	x, err := store.Index(f.info, wait)
	if err != nil {
		return storeError(err)
	}
	err = fn(f, p, x.index)
	if errors.Is(err, ErrCorrupt) {
		store.ReportCorruption(f.info, err)
		return storeError(err)
	}
	return err
}

// Blame returns the error for a batch at offset that a reader has found wrong. That of a remote segment is an ErrStore.
func (t Tiers) Blame(offset int64, err error) error {
	list := *t.l.list.Load()
	s := list[find(list, offset)]
	if !s.isRemote() || t.l.store == nil {
		return err
	}
	t.l.store.ReportCorruption(s.info(s.pub.Load()), err)
	return storeError(err)
}

// firstLocal returns the position of the first segment that is not remote. The active one never is.
func firstLocal(list []listed) int {
	return sort.Search(len(list), func(k int) bool { return !list[k].isRemote() })
}

// RemoteEnd is the base offset of the first segment that is not remote. It may lie before the log's start.
func (t Tiers) RemoteEnd() int64 {
	list := *t.l.list.Load()
	return list[firstLocal(list)].base
}

// RemoteSize is the number of bytes of all remote segments.
func (t Tiers) RemoteSize() int64 {
	list := *t.l.list.Load()
	return sizeOf(list[:firstLocal(list)])
}

// Count is the number of remote and local segments, with the active one.
func (t Tiers) Count() int { return len(*t.l.list.Load()) }

// LocalSegments lists the segments that have a file. sealed reports whether the last of them takes no more batches.
func (t Tiers) LocalSegments() (segments []Info, sealed bool) {
	list := *t.l.list.Load()
	last := list[len(list)-1].pub.Load()
	return infos(list[firstLocal(list):], last), last.size == 0
}

// Offload makes the segment with the name and the size of i remote, with the Folder and the Written of i. It returns
// false, and changes nothing, unless this is a sealed segment and all before it are remote (rule S22). If the segment
// is remote already, the new folder replaces the old one. The applier calls it after Flush, with nothing staged.
//
// The file stays as that of a dropped segment does (correctness rule 12).
func (t Tiers) Offload(i Info) bool {
	invariant.Check(len(t.l.stage.pieces) == 0, "segment %s: a segment is offloaded before a flush", t.l.dir)
	invariant.Check(i.IsRemote(), "segment %s: %s is offloaded without a folder", t.l.dir, i.Name())
	old := *t.l.list.Load()
	k := find(old, i.BaseOffset)
	if k == len(old)-1 || k > firstLocal(old) {
		return false
	}
	remote := old[k].info(old[k].pub.Load())
	if remote.Name() != i.Name() || remote.Size != i.Size {
		return false
	}
	remote.Folder, remote.Written = i.Folder, i.Written
	list := slices.Clone(old)
	list[k].segment = storedSegment(t.l.fs, t.l.dir, remote)
	old[k].replaced.Store(true) // rule S28
	t.l.exchange(list, old[k:k+1])
	invariant.Point("segment.offload")
	return true
}

// StageBegin gives an empty log remote segments, from the next Flush on. They follow each other, and end at next. start
// is the first readable offset.
func (t Tiers) StageBegin(remote []Info, start, next int64) error {
	if err := CheckRemote(remote, start, next); err != nil || next == 0 {
		return err
	}
	t.l.StageJump(next)
	t.l.stage.start = start
	for _, i := range remote {
		t.l.stage.before = append(t.l.stage.before, listed{storedSegment(t.l.fs, t.l.dir, i), i.Clean})
	}
	return nil
}

// CheckRemote returns the error that StageBegin has for these arguments.
func CheckRemote(remote []Info, start, next int64) error {
	if slices.ContainsFunc(remote, func(i Info) bool { return !i.IsRemote() }) {
		return fmt.Errorf("%w: a log begins with a segment that is not remote", ErrCorrupt)
	}
	return checkInfos(&Options{Segments: remote, StartOffset: start, NextOffset: next, Sealed: len(remote) > 0})
}

// source is a segment's file, or a remote segment.
type source interface {
	io.ReaderAt
	Prefetch(off, n int64) error
}
