//go:build !portable

package vfs

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Portable is true in a build that does without the calls of Linux. See portable.go.
const Portable = false

func (f *osFile) SyncData() error { return unix.Fdatasync(f.fd) }

func (f *osFile) Prefetch(off, n int64) error {
	if _, _, errno := unix.Syscall(unix.SYS_READAHEAD, uintptr(f.fd), uintptr(off), uintptr(n)); errno != 0 {
		return errno
	}
	return nil
}

// withShortName calls use with a short name of the open directory.
func withShortName(dir *os.File, use func(string) error) error {
	return use(fmt.Sprint("/proc/self/fd/", dir.Fd()))
}

// noCopyOnWrite is FS_NOCOW_FL, which 'chattr +C' sets.
const noCopyOnWrite = 0x00800000

// WriteInPlace asks btrfs to overwrite the blocks of f instead of copying them, so that its preallocated room lasts on
// a full disk. That is possible only while f is empty, and turns off the checksums of btrfs for it. WriteInPlace
// returns false if btrfs goes on copying the blocks.
func WriteInPlace(f File) bool {
	var st unix.Statfs_t
	fd := int(f.Fd())
	if f.Fd() == InvalidFd || unix.Fstatfs(fd, &st) != nil || uint32(st.Type) != unix.BTRFS_SUPER_MAGIC {
		return true
	}

	flags, err := unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS)
	if err == nil && flags&noCopyOnWrite == 0 {
		// For a file with bytes, the call succeeds and has no effect.
		_ = unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, int(flags|noCopyOnWrite))
		flags, err = unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS)
	}
	return err == nil && flags&noCopyOnWrite != 0
}

// LimitSegments bounds the TCP segments of a socket that is not connected yet. A kernel that refuses keeps its own size.
func LimitSegments(fd uintptr, bytes int) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, bytes) // the connection works without it
}
