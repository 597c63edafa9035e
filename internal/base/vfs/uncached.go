package vfs

import (
	"io"
	"os"
)

// Uncached reads a file from the device, not from the page cache, and leaves the cache as it is. So it finds bytes that
// the device no longer returns as they were written. One goroutine at a time may use it.
type Uncached struct {
	f   *os.File
	buf []byte // the file's bytes from at on
	at  int64
}

// uncachedStep is how many bytes are read at once.
const uncachedStep = 1 << 20

// OpenUncached returns nil if fs is not the operating system's, or if the file system has no such reads.
func OpenUncached(fs FS, name string) *Uncached {
	if !isOS(fs) {
		return nil
	}
	f, err := openDirect(name, os.O_RDONLY)
	if err != nil {
		return nil
	}
	u := &Uncached{f: f, buf: Blocks(uncachedStep)}
	if u.fill(0) != nil {
		_ = f.Close() // only opened
		return nil
	}
	return u
}

// Close closes the file.
func (u *Uncached) Close() error { return u.f.Close() }

// ReadAt implements io.ReaderAt.
func (u *Uncached) ReadAt(b []byte, off int64) (n int, err error) {
	for n < len(b) {
		at := off + int64(n)
		if at < u.at || at >= u.at+int64(len(u.buf)) {
			if err := u.fill(at); err != nil {
				return n, err
			}
			if at >= u.at+int64(len(u.buf)) {
				return n, io.EOF
			}
		}
		n += copy(b[n:], u.buf[at-u.at:])
	}
	return n, nil
}

// fill reads the blocks from the one with the byte at off on.
func (u *Uncached) fill(off int64) error {
	u.at, u.buf = off&^(BlockBytes-1), u.buf[:0]
	n, err := readBlocks(u.f, u.buf[:cap(u.buf)], u.at)
	u.buf = u.buf[:max(n, 0)]
	return err
}
