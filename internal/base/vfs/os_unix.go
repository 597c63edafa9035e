//go:build linux || darwin

package vfs

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// lockFile locks the whole file with fcntl, as all releases do. A lock of flock would not exclude theirs.
func lockFile(f *os.File) error {
	return unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
}

// InodeOf returns the inode of a file. ok is false if the file has none.
func InodeOf(info os.FileInfo) (_ Inode, ok bool) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return Inode{}, false
	}
	return Inode{User: int(st.Uid), Group: int(st.Gid), Device: st.Dev, DiskBytes: st.Blocks * 512}, true
}

func diskUsage(name string) (DiskUsage, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(name, &st); err != nil {
		return DiskUsage{}, err
	}
	unit := blockUnit(&st)
	return DiskUsage{
		AvailBytes: st.Bavail * unit, TotalBytes: st.Blocks * unit, UsedBytes: (st.Blocks - st.Bfree) * unit,
		FreeInodes: st.Ffree, TotalInodes: st.Files, ID: st.Fsid.Val, Speculates: speculates(&st),
	}, nil
}
