//go:build !portable

package vfs

import (
	"errors"
	"fmt"
	"io"

	"golang.org/x/sys/unix"
)

// maxVec is the number of pieces that the kernel accepts in one call.
const maxVec = 1024

// WriteVec writes the pieces in order, from off on. For files of the operating system it does not copy them
// together first. It changes the slices in bufs, but not their bytes.
func WriteVec(f File, bufs [][]byte, off int64) error {
	fd := f.Fd()
	if len(bufs) == 1 || fd == InvalidFd {
		return writeJoined(f, bufs, off)
	}
	for len(bufs) > 0 {
		n, err := unix.Pwritev(int(fd), bufs[:min(len(bufs), maxVec)], off)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return fmt.Errorf("pwritev: %w", guardOf(f).observe(err))
		}
		left := Skip(bufs, n)
		if n == 0 && len(left) > 0 {
			return io.ErrShortWrite
		}
		bufs, off = left, off+int64(n)
	}
	return nil
}
