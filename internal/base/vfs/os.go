package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"sync"
)

// Default is the operating system's file system.
var Default FS = osFS{}

type osFS struct{}

// osFile is an open file or directory of the operating system.
type osFile struct {
	*os.File
	fd int
}

// openFile gives a new file the mode FileMode. Package os adds O_CLOEXEC.
func openFile(name string, flag int) (File, error) {
	f, err := os.OpenFile(name, flag, FileMode)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f, fd: int(f.Fd())}, nil
}

func (fs osFS) Create(name string) (File, error) {
	for { // somebody else may take the name again after it was removed
		f, err := openFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
		if !errors.Is(err, os.ErrExist) {
			return f, err
		}
		if err := RemoveIfExists(fs, name); err != nil {
			return nil, err
		}
	}
}

func (osFS) OpenReadWrite(name string) (File, error) {
	return openFile(name, os.O_RDWR|os.O_CREATE)
}

func (osFS) OpenDir(name string) (File, error) {
	if runtime.GOOS == "windows" {
		return nil, fmt.Errorf("Windows cannot make the directory %s durable: run the Linux binary in WSL", name)
	}
	return openFile(name, os.O_RDONLY)
}

func (osFS) Open(name string) (File, error)               { return openFile(name, os.O_RDONLY) }
func (osFS) Link(old, name string) error                  { return os.Link(old, name) }
func (osFS) Rename(old, name string) error                { return os.Rename(old, name) }
func (osFS) Remove(name string) error                     { return os.Remove(name) }
func (osFS) RemoveAll(name string) error                  { return os.RemoveAll(name) }
func (osFS) MkdirAll(name string, perm os.FileMode) error { return os.MkdirAll(name, perm) }
func (osFS) Stat(name string) (os.FileInfo, error)        { return os.Stat(name) }
func (osFS) GetDiskUsage(name string) (DiskUsage, error)  { return diskUsage(name) }
func (osFS) PathBase(name string) string                  { return filepath.Base(name) }
func (osFS) PathDir(name string) string                   { return filepath.Dir(name) }
func (osFS) PathJoin(parts ...string) string              { return filepath.Join(parts...) }

func (osFS) List(name string) ([]string, error) {
	dir, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // read only
	return dir.Readdirnames(0)
}

// locks has the names of the files that this process has locked. The kernel's lock belongs to the whole process: it
// would grant a second one, and end both when one of the two handles is closed.
var locks sync.Map

var errLockedHere = errors.New("lock held by current process")

func (osFS) Lock(name string) (io.Closer, error) { return lock(name, flushDrive) }

// lock is Lock. flush returns an error if the syncs of a file leave bytes in the cache of the drive.
func lock(name string, flush func(fd uintptr) error) (io.Closer, error) {
	if _, held := locks.LoadOrStore(name, nil); held {
		return nil, errLockedHere
	}
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, FileMode)
	if err != nil {
		locks.Delete(name)
		return nil, err
	}
	unlock := closer(sync.OnceValue(func() error {
		defer locks.Delete(name) // only after the close, which would end the lock of the next holder
		return f.Close()
	}))
	if err := lockFile(f); err != nil {
		_ = unlock() // nothing was written
		return nil, err
	}
	if err := flush(f.Fd()); err != nil {
		_ = unlock() // nothing was written
		return nil, &os.PathError{Op: "sync", Path: name, Err: fmt.Errorf("%w: a power loss could take acknowledged "+
			"records from this file system; choose a directory on a local disk with APFS", err)}
	}
	return unlock, nil
}

// closer makes an io.Closer of a function.
type closer func() error

func (c closer) Close() error { return c() }
