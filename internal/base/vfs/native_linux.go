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
