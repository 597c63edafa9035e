package vfs

import "golang.org/x/sys/unix"

func (f *osFile) Preallocate(off, n int64) error {
	return unix.Fallocate(f.fd, unix.FALLOC_FL_KEEP_SIZE, off, n)
}

// blockUnit is not Bsize, which is the best size of a transfer and may be larger.
func blockUnit(st *unix.Statfs_t) uint64 { return uint64(st.Frsize) }

// flushDrive has nothing to do, because every sync of Linux flushes the cache of the drive.
func flushDrive(uintptr) error { return nil }

func speculates(st *unix.Statfs_t) bool { return st.Type == unix.XFS_SUPER_MAGIC }
