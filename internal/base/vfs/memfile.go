package vfs

import (
	"errors"
	"io"
	"maps"
	"os"
	"sync"
	"time"
)

// memFile is an open file or directory of a MemFS.
type memFile struct {
	fs            *MemFS
	node          *memNode // nil when it is closed, so that a later use panics
	name          string
	reads, writes bool

	mu  sync.Mutex // held while pos is in use
	pos int64      // where Read and Write go on
}

var (
	errNotReadable = errors.New("the file is not open for reading")
	errNotWritable = errors.New("the file is not open for writing")
)

// Close implements File.
func (f *memFile) Close() error {
	if f.node == nil {
		panic("vfs: " + f.name + " is closed twice")
	}
	f.node = nil
	return nil
}

// ReadAt implements File.
func (f *memFile) ReadAt(b []byte, off int64) (int, error) {
	if !f.reads {
		return 0, errNotReadable
	}
	return f.node.readAt(b, off)
}

// Read implements File.
func (f *memFile) Read(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.ReadAt(b, f.pos)
	f.pos += int64(n)
	if n > 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// WriteAt implements File. It fills a gap behind the end with zeros.
func (f *memFile) WriteAt(b []byte, off int64) (int, error) {
	if !f.writes {
		return 0, errNotWritable
	}
	f.fs.power.RLock()
	defer f.fs.power.RUnlock()
	f.node.writeAt(b, off)
	return len(b), nil
}

// Write implements File.
func (f *memFile) Write(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.WriteAt(b, f.pos)
	f.pos += int64(n)
	return n, err
}

// Sync implements File.
func (f *memFile) Sync() error {
	f.fs.power.RLock()
	defer f.fs.power.RUnlock()
	if !f.node.isDir() {
		f.node.sync()
		return nil
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.node.synced = maps.Clone(f.node.children)
	return nil
}

// SyncData implements File.
func (f *memFile) SyncData() error { return f.Sync() }

// Preallocate implements File.
func (f *memFile) Preallocate(_, _ int64) error { return nil }

// Prefetch implements File.
func (f *memFile) Prefetch(_, _ int64) error { return nil }

// Fd implements File.
func (f *memFile) Fd() uintptr { return InvalidFd }

// Stat implements File.
func (f *memFile) Stat() (os.FileInfo, error) {
	i := memInfo{inode: f.node.inode, name: f.name, dir: f.node.isDir()}
	i.size, i.changed = f.node.stat()
	return i, nil
}

type memInfo struct {
	inode   *memInode
	name    string
	size    int64
	changed time.Time
	dir     bool
}

func (i memInfo) Name() string       { return i.name }
func (i memInfo) Size() int64        { return i.size }
func (i memInfo) ModTime() time.Time { return i.changed }
func (i memInfo) IsDir() bool        { return i.dir }
func (i memInfo) Sys() any           { return i.inode }

func (i memInfo) Mode() os.FileMode {
	if i.dir {
		return os.ModeDir | 0o755
	}
	return 0o755
}
