//go:build darwin || dragonfly || freebsd

package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

func lockFile(f *os.File) error {
	return unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
}

func diskUsage(name string) (DiskUsage, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(name, &st); err != nil {
		return DiskUsage{}, err
	}
	unit, all := uint64(st.Bsize), uint64(st.Blocks)
	return DiskUsage{
		AvailBytes: uint64(st.Bavail) * unit, TotalBytes: all * unit, UsedBytes: (all - uint64(st.Bfree)) * unit,
	}, nil
}
