package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

func (f *osFile) SyncData() error { return unix.Fdatasync(f.fd) }

func (f *osFile) Preallocate(off, n int64) error {
	return unix.Fallocate(f.fd, unix.FALLOC_FL_KEEP_SIZE, off, n)
}

func (f *osFile) Prefetch(off, n int64) error {
	if _, _, errno := unix.Syscall(unix.SYS_READAHEAD, uintptr(f.fd), uintptr(off), uintptr(n)); errno != 0 {
		return errno
	}
	return nil
}

// lockFile locks the whole file with fcntl, as all releases do. A lock of flock would not exclude theirs.
func lockFile(f *os.File) error {
	return unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
}

func diskUsage(name string) (DiskUsage, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(name, &st); err != nil {
		return DiskUsage{}, err
	}
	unit := uint64(st.Frsize) // not Bsize, which is the best size of a transfer and may be larger
	return DiskUsage{
		AvailBytes: st.Bavail * unit, TotalBytes: st.Blocks * unit, UsedBytes: (st.Blocks - st.Bfree) * unit,
	}, nil
}
