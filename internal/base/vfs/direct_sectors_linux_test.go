//go:build !portable

package vfs

import (
	"bytes"
	"testing"

	"golang.org/x/sys/unix"
)

func TestBlocksOfLargeSectors(t *testing.T) {
	const sector = 4 * BlockBytes
	file := make([]byte, 2*sector+BlockBytes+100)
	for i := range file {
		file[i] = byte(i / 251)
	}
	device := func(b []byte, off int64) (int, error) {
		if len(b)%sector != 0 || off%sector != 0 {
			return 0, unix.EINVAL
		}
		return copy(b, file[min(int(off), len(file)):]), nil
	}

	for off := 0; off < 4*sector; off += BlockBytes {
		for _, size := range []int{BlockBytes, 5 * BlockBytes} {
			b, want := make([]byte, size), file[min(off, len(file)):min(off+size, len(file))]
			if n, err := readSectors(device, sector, b, int64(off)); err != nil || !bytes.Equal(b[:n], want) {
				t.Errorf("%d bytes at %d: %d, %v", size, off, n, err)
			}
		}
	}
}
