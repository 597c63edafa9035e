package segment

import (
	"fmt"

	"chronik/internal/base/vfs"
)

// This file deals with segment files that are absent or short, or have unreadable blocks.

// segmentFile is an open file of a segment. Its reads fail only for their own blocks, and all handles of the segment
// share the knowledge of the bad ones.
type segmentFile struct {
	vfs.File
	bad *vfs.BadBlocks
}

// openFile opens the file that has the segment's name, for reading.
func (s *segment) openFile(fs vfs.FS) (*segmentFile, error) {
	f, err := fs.Open(s.path)
	if err != nil {
		return nil, err
	}
	return &segmentFile{f, &s.bad}, nil
}

// ReadAt implements io.ReaderAt.
func (f *segmentFile) ReadAt(b []byte, off int64) (int, error) { return f.bad.ReadAt(f.File, b, off) }

// Prefetch implements vfs.File. The kernel would read a bad sector again.
func (f *segmentFile) Prefetch(off, n int64) error {
	if f.bad.HasFailed() {
		return nil
	}
	return f.File.Prefetch(off, n)
}

// splitsBadBlock reports whether pos lies inside an unreadable block. A write cannot begin or end there, because the
// kernel reads a block before it writes a part of it.
func (f *segmentFile) splitsBadBlock(pos int64) bool {
	if pos%vfs.BlockBytes == 0 {
		return false
	}
	_, err := f.ReadAt(make([]byte, 1), blockStart(pos))
	return vfs.IsUnreadable(err)
}

// writeBlocks is WriteAt for bytes that cover each of their unreadable blocks whole.
func (f *segmentFile) writeBlocks(b []byte, off int64) error {
	_, err := f.WriteAt(b, off)
	if err == nil {
		f.bad.Forget(off, int64(len(b)))
	}
	return err
}

func blockStart(pos int64) int64 { return pos &^ (vfs.BlockBytes - 1) }

// uncachedFile reads from the device.
type uncachedFile struct{ f *segmentFile }

// ReadAt implements io.ReaderAt.
func (u uncachedFile) ReadAt(b []byte, off int64) (int, error) {
	return u.f.bad.ReadUncached(u.f.File, b, off)
}

// checkFile verifies that the file with a segment's name is long enough, if it must have one. An open handle proves
// nothing, because its file may have been removed.
func (l *Log) checkFile(s *segment) error {
	size := s.pub.Load().size // before the file's, which only grows
	if !s.hasFile() || size == 0 {
		return nil
	}
	st, err := l.fs.Stat(s.path)
	switch {
	case err != nil:
		return l.openError(s, err)
	case st.Size() >= size:
		return nil
	}
	return l.openError(s, corrupt(s.path, st.Size(), fmt.Errorf("file ends, the checkpoint says %d bytes", size)))
}

// openError returns the error for a segment whose file cannot be used because of err.
func (l *Log) openError(s *segment, err error) error {
	switch {
	case l.closing.Load():
		return ErrClosed
	case s.replaced.Load():
		return errReplaced
	case s.dropped.Load():
		return fmt.Errorf("%w: %s is dropped", ErrOutOfRange, s.name)
	case isNotExist(err):
		return corrupt(s.path, 0, err)
	}
	return err
}

// reopen makes appends go to the file that has the segment's name, which it creates if there is none. It returns the
// former write handle, or nil. The caller releases it.
func (l *Log) reopen(s *segment) (*refFile, error) {
	f, err := l.fs.OpenReadWrite(s.path)
	if err != nil {
		return nil, err
	}
	l.created.Add(1)

	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	// Only the former handle learns of a write-back that has failed before. The caller's next sync returns that error.
	_ = l.syncSegment(s, s.pub.Load().size)

	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	s.lostBlocks.Store(true)
	return l.handles.writers.exchange(s, newRefFile(f)), nil
}

// checkEnd fails while the last block of a segment is known to be unreadable. Nothing can be appended then.
func (s *segment) checkEnd(w vfs.File) error {
	size := s.pub.Load().size
	if s.bad.HasFailed() && (&segmentFile{w, &s.bad}).splitsBadBlock(size) {
		return fmt.Errorf("%w: %s: byte %d: its last block cannot be read", ErrUnreadable, s.path, blockStart(size))
	}
	return nil
}

// explainWrite returns the error of an append from from to to that has failed with err. It wraps ErrUnreadable if the
// cause is a bad block at one of its ends, and the append may then be repeated. A block behind the length is cleared
// at once. One with batches waits for their repair.
func (l *Log) explainWrite(s *segment, w vfs.File, from, to int64, err error) error {
	if !vfs.IsUnreadable(err) {
		return err
	}
	f := &segmentFile{w, &s.bad}
	for _, pos := range []int64{from, to} {
		if !f.splitsBadBlock(pos) {
			continue
		}
		if blockStart(pos) >= s.pub.Load().size {
			l.loseBlocks(s)
			if err := f.writeBlocks(make([]byte, vfs.BlockBytes), blockStart(pos)); err != nil {
				return err
			}
		}
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return err
}

// loseBlocks is called before bytes behind the length of a segment are overwritten with zeros. flushMu is held.
func (l *Log) loseBlocks(s *segment) {
	s.lostBlocks.Store(true)
	l.ForgetAhead()
}

// writeToEnd writes batches that end in an unreadable block at the length of their segment, and zeros up to the end of
// that block.
func (l *Log) writeToEnd(s *segment, f *segmentFile, b []byte, off int64) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	if end := off + int64(len(b)); end == s.pub.Load().size { // otherwise an append has written the block
		l.loseBlocks(s)
		b = append(b, make([]byte, blockStart(end)+vfs.BlockBytes-end)...)
	}
	return f.writeBlocks(b, off)
}
