package testkit

import (
	pebble "github.com/cockroachdb/pebble/v2/vfs"

	"chronik/internal/base/vfs"
)

// Op is a call of a Watched file system. At and Size are those of a read or a write.
type Op struct {
	Kind     string // "open", "close", "read", "write" or "sync"
	Path     string
	At, Size int64
}

// Watched calls Before ahead of each use of a file that Open or OpenReadWrite has opened. Before may block. If it
// returns an error, the call fails with it.
type Watched struct {
	vfs.FS
	Before func(Op) error
}

// Open implements vfs.FS.
func (w Watched) Open(name string, o ...pebble.OpenOption) (vfs.File, error) {
	return w.open(name, func() (vfs.File, error) { return w.FS.Open(name, o...) })
}

// OpenReadWrite implements vfs.FS.
func (w Watched) OpenReadWrite(name string, c vfs.WriteCategory, o ...pebble.OpenOption) (vfs.File, error) {
	return w.open(name, func() (vfs.File, error) { return w.FS.OpenReadWrite(name, c, o...) })
}

func (w Watched) open(name string, open func() (vfs.File, error)) (vfs.File, error) {
	if err := w.Before(Op{Kind: "open", Path: name}); err != nil {
		return nil, err
	}
	f, err := open()
	if err != nil {
		return nil, err
	}
	return &watchedFile{File: f, before: w.Before, path: name}, nil
}

type watchedFile struct {
	vfs.File
	before func(Op) error
	path   string
}

func (f *watchedFile) ReadAt(b []byte, off int64) (int, error) {
	if err := f.before(Op{"read", f.path, off, int64(len(b))}); err != nil {
		return 0, err
	}
	return f.File.ReadAt(b, off)
}

func (f *watchedFile) WriteAt(b []byte, off int64) (int, error) {
	if err := f.before(Op{"write", f.path, off, int64(len(b))}); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, off)
}

func (f *watchedFile) SyncData() error {
	if err := f.before(Op{Kind: "sync", Path: f.path}); err != nil {
		return err
	}
	return f.File.SyncData()
}

func (f *watchedFile) Close() error {
	_ = f.before(Op{Kind: "close", Path: f.path}) // the file is closed in any case
	return f.File.Close()
}
