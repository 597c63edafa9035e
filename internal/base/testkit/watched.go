package testkit

import (
	"io"
	"os"

	"chronik/internal/base/vfs"
)

// The kinds of an Op.
const (
	OpCreate    = "create"
	OpOpen      = "open" // Open or OpenReadWrite
	OpOpenDir   = "open-dir"
	OpLink      = "link"
	OpRename    = "rename"
	OpRemove    = "remove"
	OpRemoveAll = "remove-all"
	OpMkdirAll  = "mkdir-all"
	OpLock      = "lock"
	OpList      = "list"
	OpStat      = "stat" // of a name or of an open file
	OpDiskUsage = "disk-usage"

	OpRead        = "read-next"
	OpReadAt      = "read"
	OpWrite       = "write-next"
	OpWriteAt     = "write"
	OpPreallocate = "preallocate"
	OpSync        = "sync-all"
	OpSyncData    = "sync"
	OpClose       = "close"
)

// Op is a call of a Watched file system or of one of its files.
type Op struct {
	Kind     string
	Path     string      // for a call of a file, the name under which it was opened
	To       string      // the new name of OpLink and OpRename
	At, Size int64       // of OpReadAt and OpWriteAt. OpRead and OpWrite have only a Size.
	Writable bool        // of OpOpen
	Mode     os.FileMode // of OpMkdirAll
}

// Writes reports whether the call writes or syncs something. To open or close a file does not count.
func (op Op) Writes() bool {
	switch op.Kind {
	case OpOpen, OpOpenDir, OpList, OpStat, OpDiskUsage, OpRead, OpReadAt, OpClose:
		return false
	}
	return true
}

// Watched calls Before ahead of each use of a file system and its files. Before may block. If it returns an error, the
// call fails with it and has no effect. Only a Close takes place in any case.
type Watched struct {
	vfs.FS
	Before func(Op) error
}

// Watch returns fs as a Watched file system.
func Watch(fs vfs.FS, before func(Op) error) vfs.FS { return Watched{FS: fs, Before: before} }

// get makes a call that has a result, unless Before refuses it.
func get[T any](w Watched, op Op, call func() (T, error)) (none T, err error) {
	if err := w.Before(op); err != nil {
		return none, err
	}
	return call()
}

// do makes a call, unless Before refuses it.
func (w Watched) do(op Op, call func() error) error {
	if err := w.Before(op); err != nil {
		return err
	}
	return call()
}

func (w Watched) open(op Op, call func() (vfs.File, error)) (vfs.File, error) {
	f, err := get(w, op, call)
	if err != nil {
		return nil, err
	}
	return &watchedFile{File: f, fs: w, path: op.Path}, nil
}

// Create implements vfs.FS.
func (w Watched) Create(name string) (vfs.File, error) {
	return w.open(Op{Kind: OpCreate, Path: name}, func() (vfs.File, error) { return w.FS.Create(name) })
}

// Open implements vfs.FS.
func (w Watched) Open(name string) (vfs.File, error) {
	return w.open(Op{Kind: OpOpen, Path: name}, func() (vfs.File, error) { return w.FS.Open(name) })
}

// OpenReadWrite implements vfs.FS.
func (w Watched) OpenReadWrite(name string) (vfs.File, error) {
	op := Op{Kind: OpOpen, Path: name, Writable: true}
	return w.open(op, func() (vfs.File, error) { return w.FS.OpenReadWrite(name) })
}

// OpenDir implements vfs.FS.
func (w Watched) OpenDir(name string) (vfs.File, error) {
	return w.open(Op{Kind: OpOpenDir, Path: name}, func() (vfs.File, error) { return w.FS.OpenDir(name) })
}

// Link implements vfs.FS.
func (w Watched) Link(old, name string) error {
	return w.do(Op{Kind: OpLink, Path: old, To: name}, func() error { return w.FS.Link(old, name) })
}

// Rename implements vfs.FS.
func (w Watched) Rename(old, name string) error {
	return w.do(Op{Kind: OpRename, Path: old, To: name}, func() error { return w.FS.Rename(old, name) })
}

// Remove implements vfs.FS.
func (w Watched) Remove(name string) error {
	return w.do(Op{Kind: OpRemove, Path: name}, func() error { return w.FS.Remove(name) })
}

// RemoveAll implements vfs.FS.
func (w Watched) RemoveAll(name string) error {
	return w.do(Op{Kind: OpRemoveAll, Path: name}, func() error { return w.FS.RemoveAll(name) })
}

// MkdirAll implements vfs.FS.
func (w Watched) MkdirAll(name string, perm os.FileMode) error {
	return w.do(Op{Kind: OpMkdirAll, Path: name, Mode: perm}, func() error { return w.FS.MkdirAll(name, perm) })
}

// Lock implements vfs.FS.
func (w Watched) Lock(name string) (io.Closer, error) {
	return get(w, Op{Kind: OpLock, Path: name}, func() (io.Closer, error) { return w.FS.Lock(name) })
}

// List implements vfs.FS.
func (w Watched) List(name string) ([]string, error) {
	return get(w, Op{Kind: OpList, Path: name}, func() ([]string, error) { return w.FS.List(name) })
}

// Stat implements vfs.FS.
func (w Watched) Stat(name string) (os.FileInfo, error) {
	return get(w, Op{Kind: OpStat, Path: name}, func() (os.FileInfo, error) { return w.FS.Stat(name) })
}

// GetDiskUsage implements vfs.FS.
func (w Watched) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	return get(w, Op{Kind: OpDiskUsage, Path: name}, func() (vfs.DiskUsage, error) { return w.FS.GetDiskUsage(name) })
}

type watchedFile struct {
	vfs.File
	fs   Watched
	path string
}

func (f *watchedFile) op(kind string) Op { return Op{Kind: kind, Path: f.path} }

func (f *watchedFile) Read(b []byte) (int, error) {
	op := Op{Kind: OpRead, Path: f.path, Size: int64(len(b))}
	return get(f.fs, op, func() (int, error) { return f.File.Read(b) })
}

func (f *watchedFile) Write(b []byte) (int, error) {
	op := Op{Kind: OpWrite, Path: f.path, Size: int64(len(b))}
	return get(f.fs, op, func() (int, error) { return f.File.Write(b) })
}

func (f *watchedFile) ReadAt(b []byte, off int64) (int, error) {
	op := Op{Kind: OpReadAt, Path: f.path, At: off, Size: int64(len(b))}
	return get(f.fs, op, func() (int, error) { return f.File.ReadAt(b, off) })
}

func (f *watchedFile) WriteAt(b []byte, off int64) (int, error) {
	op := Op{Kind: OpWriteAt, Path: f.path, At: off, Size: int64(len(b))}
	return get(f.fs, op, func() (int, error) { return f.File.WriteAt(b, off) })
}

func (f *watchedFile) Preallocate(off, n int64) error {
	return f.fs.do(f.op(OpPreallocate), func() error { return f.File.Preallocate(off, n) })
}

func (f *watchedFile) Stat() (os.FileInfo, error) { return get(f.fs, f.op(OpStat), f.File.Stat) }
func (f *watchedFile) Sync() error                { return f.fs.do(f.op(OpSync), f.File.Sync) }
func (f *watchedFile) SyncData() error            { return f.fs.do(f.op(OpSyncData), f.File.SyncData) }

func (f *watchedFile) Close() error {
	_ = f.fs.Before(f.op(OpClose))
	return f.File.Close()
}
