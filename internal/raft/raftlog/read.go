package raftlog

import (
	"errors"
	"fmt"
	"io"

	"chronik/internal/base/vfs"
)

// readAt fills b from off. Callers read only bytes that were durable, so a file that ends earlier is corrupt. So is one
// with an unreadable block, once its header has shown that the device works.
func (f *logFile) readAt(b []byte, off int64) error {
	n, err := f.bad.ReadAt(f.f, b, off)
	switch {
	case n == len(b):
		return nil
	case err == nil || errors.Is(err, io.EOF):
		return f.corrupt(off+int64(n), "file ends")
	case f.version != 0 && vfs.IsUnreadable(err):
		err = f.corrupt(off+int64(n), err.Error())
		f.noteFlaw(err)
		return err
	default:
		return fmt.Errorf("raftlog: read %s at byte %d: %w", f.path, off, err)
	}
}

// readAround fills b from off, with zeros for unreadable blocks and behind the end of the file. The checksums decide
// what that costs. It returns the positions of the unreadable blocks.
func (f *logFile) readAround(b []byte, off int64) (unreadable []int64, err error) {
	n, unreadable, err := f.bad.ReadAround(f.f, b, off)
	clear(b[n:])
	if err != nil && !errors.Is(err, io.EOF) {
		return unreadable, fmt.Errorf("raftlog: read %s at byte %d: %w", f.path, off, err)
	}
	if len(unreadable) > 0 {
		f.noteFlaw(f.corrupt(unreadable[0], "the block is unreadable"))
	}
	return unreadable, nil
}

// retryBadBlocks has the unreadable blocks read again, unless the parity restores them. The device may only have failed
// for a while, and a relocation gives up their entries for good.
func (f *logFile) retryBadBlocks() {
	if f.bad.Count() > 1 || !f.hasStripes() {
		f.bad.Forget(0, f.size)
	}
}

// readOutside fills p from a file to which frames refer. The log remembers that the page cache fails for the file, so
// that the entries beside a bad block cost no failing read. It remembers no block, because the file's owner repairs it.
func (l *Log) readOutside(f vfs.File, path string, p []byte, off int64) error {
	bad := new(vfs.BadBlocks)
	if known, ok := l.badOutside.Load(path); ok {
		bad = known.(*vfs.BadBlocks)
	}
	n, err := bad.ReadAt(f, p, off)
	if bad.HasFailed() {
		bad.Forget(off, int64(len(p)))
		l.badOutside.Store(path, bad)
	}
	switch {
	case n == len(p):
		return nil
	case errors.Is(err, io.EOF):
		return io.ErrUnexpectedEOF
	}
	return err
}

// expected is what a reader knows of a frame. The checksums cannot tell it from one that a misdirected write has put in
// its place.
type expected struct {
	// Either lsn is set, or the reader wants the entries of a replica.
	lsn     uint64
	replica *replica
	entries *entryRef
}

func (w expected) decode(b []byte, off int64, epoch uint64) (frame, error) {
	fr, err := decodeFrame(b, epoch, w.entries != nil)
	fr.off = off
	switch {
	case err != nil:
	case w.entries != nil:
		err = checkOwner(&fr, w.replica, w.entries)
	case fr.lsn != w.lsn:
		err = fmt.Errorf("frame %d where %d belongs", fr.lsn, w.lsn)
	}
	return fr, err
}

// readFrame reads and verifies one frame.
func (f *logFile) readFrame(off, size int64, want expected) (frame, error) {
	b := make([]byte, size)
	if _, err := f.readAround(b, off); err != nil {
		return frame{}, err
	}
	return f.decodeAt(b, off, want)
}

// decodeAt decodes the frame at the start of b, which was read from off. It restores a corrupt one if it can.
func (f *logFile) decodeAt(b []byte, off int64, want expected) (frame, error) {
	fr, err := want.decode(b, off, f.epoch)
	if err == nil {
		return fr, nil
	}

	if !errors.Is(err, ErrCorrupt) {
		err = f.corrupt(off, err.Error())
	}
	if f.hasStripes() {
		f.noteFlaw(err)
		if restored, ok := f.restoreFrame(off, want); ok {
			return restored, nil
		}
	}
	return fr, err
}
