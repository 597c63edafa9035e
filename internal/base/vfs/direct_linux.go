//go:build !portable

package vfs

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// OpenDirect opens an existing file for writes that bypass the page cache. Such writes save the copy, and the
// kernel has no pages to find, mark and write back later. Pages that consumers read stay in the cache. It returns
// nil if fs is not the operating system's, or if the file system refuses direct writes.
//
// Written bytes are durable after SyncData of any handle of the file, as always. Offset, length and address
// of a write are multiples of BlockBytes (Blocks makes such a slice). Other handles read the bytes after the
// write has returned.
func OpenDirect(fs FS, name string) *Direct {
	if !isOS(fs) {
		return nil
	}
	f, err := openDirect(name, os.O_WRONLY)
	if err != nil {
		return nil
	}
	guard, _ := fs.(*Guard)
	return &Direct{f, guard}
}

// WriteAt writes whole blocks. After ErrNotDirect nothing is written, and the caller must write through the page cache.
func (d *Direct) WriteAt(b []byte, off int64) (int, error) {
	n, err := d.f.WriteAt(b, off)
	if n == 0 && errors.Is(err, unix.EINVAL) {
		err = errors.Join(ErrNotDirect, err)
	}
	return n, d.guard.observe(err)
}

func openDirect(name string, flag int) (*os.File, error) {
	return os.OpenFile(name, flag|unix.O_DIRECT, 0)
}

// reopenDirect opens the file of f for reads past the page cache, whichever name it has by now.
func reopenDirect(f File) (*os.File, error) {
	if f.Fd() == InvalidFd {
		return nil, ErrNotDirect
	}
	return openDirect(fmt.Sprint("/proc/self/fd/", f.Fd()), os.O_RDONLY)
}

// readBlocks reads whole blocks at off, and fewer bytes only at the end of the file. If the device has larger sectors,
// it reads the sectors around them.
func readBlocks(f *os.File, b []byte, off int64) (int, error) {
	n, err := pread(f, b, off)
	if !errors.Is(err, unix.EINVAL) {
		return n, err
	}
	var st unix.Statx_t
	if unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_DIOALIGN, &st) != nil || st.Dio_offset_align == 0 {
		return n, err
	}
	return readSectors(func(b []byte, off int64) (int, error) { return pread(f, b, off) }, int(st.Dio_offset_align), b, off)
}

// readSectors fills b with a read of whole sectors.
func readSectors(read func([]byte, int64) (int, error), sector int, b []byte, off int64) (int, error) {
	skip := int(off % int64(sector))
	size := (skip + len(b) + sector - 1) / sector * sector
	whole := Blocks(size)[:size]
	n, err := read(whole, off-int64(skip))
	if n <= skip {
		return 0, err
	}
	return copy(b, whole[skip:n]), err
}

// pread reads once. At the end of the file, an os.File would read again from an offset between two blocks.
func pread(f *os.File, b []byte, off int64) (n int, err error) {
	for {
		n, err = unix.Pread(int(f.Fd()), b, off)
		if !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}

// ordersWrites reports whether the file system of f lets no write through the page cache run during a direct write to
// the same file. This is known of ext4 and XFS. Elsewhere, cached pages could keep old bytes.
func ordersWrites(f File) bool {
	var st unix.Statfs_t
	err := unix.Fstatfs(int(f.Fd()), &st)
	return err == nil && (st.Type == unix.EXT4_SUPER_MAGIC || st.Type == unix.XFS_SUPER_MAGIC)
}
