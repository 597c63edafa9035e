package vfs

import (
	"errors"
	"os"
	"syscall"
)

// Guard is a file system that tells its owner when a call meets a limit of the host. So the owner learns of each limit
// in one place, whichever part of a node has met it. All fields are needed.
type Guard struct {
	FS
	// OnNoSpace is called when a call fails for lack of bytes, inodes or quota. It must not block.
	OnNoSpace func()
	// OnNoFiles is called when a call fails for lack of file descriptors, and has failed so often before. If it returns
	// true, the call is repeated. It may close other files, or wait.
	OnNoFiles func(err error, failures int) (retry bool)
	// Usage corrects the results of GetDiskUsage.
	Usage func(DiskUsage) DiskUsage
}

// IsOutOfFiles reports whether err means that the process or the system has no file descriptor left.
func IsOutOfFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// isOS reports whether fs is the operating system's file system.
func isOS(fs FS) bool {
	if g, ok := fs.(*Guard); ok {
		fs = g.FS
	}
	return fs == Default
}

// observe reports err if it means a full disk, and returns it. g may be nil.
func (g *Guard) observe(err error) error {
	if err != nil && g != nil && IsNoSpace(err) {
		g.OnNoSpace()
	}
	return err
}

// withDescriptor makes a call that needs a file descriptor, and that can be repeated.
func withDescriptor[T any](g *Guard, call func(string) (T, error), name string) (T, error) {
	for failures := 0; ; failures++ {
		result, err := call(name)
		if err == nil || !IsOutOfFiles(err) || !g.OnNoFiles(err, failures) {
			return result, g.observe(err)
		}
	}
}

func (g *Guard) openWritable(open func(string) (File, error), name string) (File, error) {
	f, err := withDescriptor(g, open, name)
	if err != nil {
		return nil, err
	}
	return &guardedFile{File: f, guard: g}, nil
}

// Create implements FS.
func (g *Guard) Create(name string) (File, error) { return g.openWritable(g.FS.Create, name) }

// OpenReadWrite implements FS.
func (g *Guard) OpenReadWrite(name string) (File, error) {
	return g.openWritable(g.FS.OpenReadWrite, name)
}

// Open implements FS.
func (g *Guard) Open(name string) (File, error) { return withDescriptor(g, g.FS.Open, name) }

// OpenDir implements FS.
func (g *Guard) OpenDir(name string) (File, error) { return withDescriptor(g, g.FS.OpenDir, name) }

// List implements FS.
func (g *Guard) List(name string) ([]string, error) { return withDescriptor(g, g.FS.List, name) }

// RemoveAll implements FS.
func (g *Guard) RemoveAll(name string) error {
	_, err := withDescriptor(g, func(name string) (any, error) { return nil, g.FS.RemoveAll(name) }, name)
	return err
}

// Link implements FS.
func (g *Guard) Link(old, name string) error { return g.observe(g.FS.Link(old, name)) }

// Rename implements FS.
func (g *Guard) Rename(old, name string) error { return g.observe(g.FS.Rename(old, name)) }

// MkdirAll implements FS.
func (g *Guard) MkdirAll(name string, perm os.FileMode) error {
	return g.observe(g.FS.MkdirAll(name, perm))
}

// GetDiskUsage implements FS.
func (g *Guard) GetDiskUsage(name string) (DiskUsage, error) {
	u, err := g.FS.GetDiskUsage(name)
	if err != nil {
		return u, err
	}
	return g.Usage(u), nil
}

// guardedFile is a writable file of a Guard. It repeats no call: after a failed sync, the result is unknown.
type guardedFile struct {
	File
	guard *Guard
}

// guardOf returns the Guard that has opened f, or nil.
func guardOf(f File) *Guard {
	if f, ok := f.(*guardedFile); ok {
		return f.guard
	}
	return nil
}

func (f *guardedFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	return n, f.guard.observe(err)
}

func (f *guardedFile) WriteAt(b []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(b, off)
	return n, f.guard.observe(err)
}

func (f *guardedFile) Preallocate(off, n int64) error {
	return f.guard.observe(f.File.Preallocate(off, n))
}

func (f *guardedFile) Sync() error     { return f.guard.observe(f.File.Sync()) }
func (f *guardedFile) SyncData() error { return f.guard.observe(f.File.SyncData()) }
