package raftlog

import (
	"errors"
	"fmt"
	"io"

	"chronik/internal/base/vfs"
)

// readAt fills b from off. Callers read only bytes that were durable, so a file that ends earlier is corrupt.
func (f *logFile) readAt(b []byte, off int64) error {
	n, err := f.f.ReadAt(b, off)
	switch {
	case n == len(b):
		return nil
	case err == nil || errors.Is(err, io.EOF):
		return f.corrupt(off+int64(n), "file ends")
	case f.hasStripes() && vfs.IsUnreadable(err):
		return f.corrupt(off+int64(n), err.Error())
	default:
		return fmt.Errorf("raftlog: read %s at byte %d: %w", f.path, off, err)
	}
}

// maxUnreadable is the number of unreadable blocks in a file above which the whole device counts as failed.
const maxUnreadable = 64

// readAround is readAt. In a file with stripes, it leaves zeros for unreadable blocks, and returns their positions.
func (f *logFile) readAround(b []byte, off int64) (unreadable []int64, err error) {
	if err := f.readAt(b, off); !errors.Is(err, ErrCorrupt) || !f.hasStripes() {
		return nil, err
	}

	for len(b) > 0 {
		part := b[:min(int64(len(b)), blockSize-off%blockSize)]
		n, err := f.f.ReadAt(part, off)
		clear(part[n:])
		if err != nil && !errors.Is(err, io.EOF) {
			unreadable = append(unreadable, off)
			if !vfs.IsUnreadable(err) || len(unreadable) > maxUnreadable {
				return unreadable, fmt.Errorf("raftlog: read %s at byte %d: %w", f.path, off, err)
			}
		}
		b, off = b[len(part):], off+int64(len(part))
	}
	return unreadable, nil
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
