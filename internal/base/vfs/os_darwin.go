package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// allocatePersist is F_ALLOCATEPERSIST. Without it, macOS may free the room when the file is closed.
const allocatePersist = 0x8

// Preallocate asks only for the room that the file lacks, because macOS adds the length to what the file has.
func (f *osFile) Preallocate(off, n int64) error {
	var st unix.Stat_t
	if err := unix.Fstat(f.fd, &st); err != nil || st.Blocks*512 >= off+n {
		return os.NewSyscallError("fstat", err)
	}
	return unix.FcntlFstore(f.Fd(), unix.F_PREALLOCATE, &unix.Fstore_t{
		Flags: unix.F_ALLOCATEALL | allocatePersist, Posmode: unix.F_PEOFPOSMODE, Length: off + n - st.Blocks*512,
	})
}

func blockUnit(st *unix.Statfs_t) uint64 { return uint64(st.Bsize) }

// flushDrive makes the call that Sync of package os makes on macOS, for files and for directories. A plain fsync leaves
// the bytes in the cache of the drive. Sync falls back to it in silence where the call is not supported, as on SMB.
func flushDrive(fd uintptr) error {
	_, err := unix.FcntlInt(fd, unix.F_FULLFSYNC, 0)
	return os.NewSyscallError("F_FULLFSYNC", err)
}

func speculates(*unix.Statfs_t) bool { return false }
