package vfs

import (
	"io"
	"os"
)

// FS is a file system. A change of a directory is durable after a Sync of that directory, see SyncDir.
type FS interface {
	// Create makes an empty file for reading and writing. A file that had the name is removed and not truncated, so
	// its hard links and its open handles keep their bytes.
	Create(name string) (File, error)
	// Open opens a file for reading.
	Open(name string) (File, error)
	// OpenReadWrite opens a file for reading and writing. It creates a file that does not exist.
	OpenReadWrite(name string) (File, error)
	// OpenDir opens a directory for Sync.
	OpenDir(name string) (File, error)
	// Link gives the file old a second name, which must be free.
	Link(old, name string) error
	// Rename moves old to name in one step. It replaces a file that has that name.
	Rename(old, name string) error
	// Remove removes a file or an empty directory.
	Remove(name string) error
	// RemoveAll removes name and everything in it. It is no error if name does not exist.
	RemoveAll(name string) error
	// MkdirAll makes a directory and its missing parents.
	MkdirAll(name string, perm os.FileMode) error
	// Lock creates an empty file and locks it until Close, or until the process ends. It does not wait: if this
	// process or another one holds the lock, it returns an error that is no *os.PathError. A node locks each
	// directory that it writes to, so Lock also refuses a file system whose syncs do not reach the disk.
	Lock(name string) (io.Closer, error)
	// List returns the names in a directory, in no order.
	List(name string) ([]string, error)
	// Stat describes a file or a directory.
	Stat(name string) (os.FileInfo, error)
	// GetDiskUsage describes the disk on which name lies. It may return errors.ErrUnsupported.
	GetDiskUsage(name string) (DiskUsage, error)

	// PathBase, PathDir and PathJoin are Base, Dir and Join of package path, with the separator of this file system.
	PathBase(name string) string
	PathDir(name string) string
	PathJoin(parts ...string) string
}

// File is an open file or directory.
type File interface {
	io.ReadWriteCloser
	io.ReaderAt
	io.WriterAt
	// Stat describes the file.
	Stat() (os.FileInfo, error)
	// Sync makes the bytes and all attributes of a file durable, or the entries of a directory.
	Sync() error
	// SyncData makes the bytes and the size of a file durable. It may leave out the time of the last change.
	SyncData() error
	// Preallocate reserves room on the disk for n bytes at off, where that is possible. The size stays as it is.
	Preallocate(off, n int64) error
	// Prefetch begins to read n bytes at off into the page cache, where that is possible.
	Prefetch(off, n int64) error
	// Fd returns the descriptor for system calls, or InvalidFd if there is none.
	Fd() uintptr
}

// InvalidFd is the descriptor of a file that the operating system does not know.
const InvalidFd = ^uintptr(0)

// Inode has the facts about a file that os.FileInfo lacks. See InodeOf.
type Inode struct {
	User, Group int
	// Device is equal for the files of one disk. Its type depends on the system.
	Device any
	// DiskBytes is the room that the file takes.
	DiskBytes int64
}

// DiskUsage describes a disk. Used and available bytes may be fewer than the total: the rest is reserved for root.
type DiskUsage struct {
	AvailBytes, TotalBytes, UsedBytes uint64
	// TotalInodes is 0 if the number of files has no limit of its own, as on btrfs.
	FreeInodes, TotalInodes uint64
	// ID is equal for the directories of one file system.
	ID DiskID
	// Speculates: the file system allocates blocks behind the ends of growing files, and takes them back when it is
	// full. They count as used.
	Speculates bool
}

// DiskID identifies a file system.
type DiskID [2]int32
