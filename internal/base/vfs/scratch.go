package vfs

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"sync"
)

// Scratch is a file system in memory. Its files may begin with the bytes of files of another file system,
// which is only read. Bytes that are written after them stay in memory. So it shows the result of a change
// without making it.
type Scratch struct {
	*MemFS
	under FS

	mu       sync.Mutex
	borrowed map[string]*borrowing
}

// borrowing is a file that begins with the first size bytes of a file of the other file system.
type borrowing struct {
	bad  BadBlocks
	from string
	size int64

	mu    sync.Mutex
	extra []byte
}

// NewScratch returns an empty Scratch over under.
func NewScratch(under FS) *Scratch {
	return &Scratch{MemFS: NewCrashableMem(), under: under, borrowed: map[string]*borrowing{}}
}

// Borrow makes name begin with the first size bytes of from, a file of the other file system.
func (s *Scratch) Borrow(from, name string, size int64) error {
	st, err := s.under.Stat(from)
	if err != nil {
		return err
	}
	if st.Size() < size {
		return fmt.Errorf("%s: %d bytes, want %d: %w", from, st.Size(), size, io.ErrUnexpectedEOF)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.borrowed[path.Clean(name)] = &borrowing{from: from, size: size}
	return nil
}

func (s *Scratch) find(name string) *borrowing {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.borrowed[path.Clean(name)]
}

// Open implements FS.
func (s *Scratch) Open(name string) (File, error) {
	if b := s.find(name); b != nil {
		return s.open(b)
	}
	return s.MemFS.Open(name)
}

// OpenReadWrite implements FS.
func (s *Scratch) OpenReadWrite(name string) (File, error) {
	if b := s.find(name); b != nil {
		return s.open(b)
	}
	return s.MemFS.OpenReadWrite(name)
}

func (s *Scratch) open(b *borrowing) (File, error) {
	f, err := s.under.Open(b.from)
	if err != nil {
		return nil, err
	}
	return &scratchFile{File: f, b: b}, nil
}

// Stat implements FS.
func (s *Scratch) Stat(name string) (os.FileInfo, error) {
	b := s.find(name)
	if b == nil {
		return s.MemFS.Stat(name)
	}
	st, err := s.under.Stat(b.from)
	if err != nil {
		return nil, err
	}
	return sizedInfo{st, b.len()}, nil
}

// Remove implements FS.
func (s *Scratch) Remove(name string) error {
	s.mu.Lock()
	_, ok := s.borrowed[path.Clean(name)]
	delete(s.borrowed, path.Clean(name))
	s.mu.Unlock()
	if ok {
		return nil
	}
	return s.MemFS.Remove(name)
}

// Link implements FS. Both names of a borrowed file have the same bytes.
func (s *Scratch) Link(from, to string) error {
	s.mu.Lock()
	b := s.borrowed[path.Clean(from)]
	if b != nil {
		s.borrowed[path.Clean(to)] = b
	}
	s.mu.Unlock()
	if b != nil {
		return nil
	}
	return s.MemFS.Link(from, to)
}

// Forget removes all files.
func (s *Scratch) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.borrowed = map[string]*borrowing{}
	s.MemFS = NewCrashableMem()
}

func (b *borrowing) len() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.size + int64(len(b.extra))
}

// sizedInfo is the info of a file with another size.
type sizedInfo struct {
	os.FileInfo
	size int64
}

func (i sizedInfo) Size() int64 { return i.size }

// scratchFile is an open borrowed file. Reads of the borrowed bytes go to the other file system.
type scratchFile struct {
	File
	b   *borrowing
	pos int64 // of Read; a file is read by one goroutine at a time
}

var errReadOnly = fmt.Errorf("below the borrowed bytes: %w", fs.ErrPermission)

// ReadAt implements File. Unreadable blocks are zeros, as in the copy that a borrowed file stands for.
func (f *scratchFile) ReadAt(p []byte, off int64) (int, error) {
	n := 0
	if off < f.b.size {
		m := min(int64(len(p)), f.b.size-off)
		k, _, err := f.b.bad.ReadAround(f.File, p[:m], off)
		n = k
		if int64(k) < m {
			return n, err
		}
	}
	if n == len(p) {
		return n, nil
	}
	f.b.mu.Lock()
	defer f.b.mu.Unlock()
	if at := off + int64(n) - f.b.size; at < int64(len(f.b.extra)) {
		n += copy(p[n:], f.b.extra[at:])
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// Read implements File.
func (f *scratchFile) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.pos)
	f.pos += int64(n)
	if n > 0 {
		err = nil
	}
	return n, err
}

// WriteAt implements File. Borrowed bytes cannot be changed.
func (f *scratchFile) WriteAt(p []byte, off int64) (int, error) {
	if off < f.b.size {
		return 0, &os.PathError{Op: "write", Path: f.b.from, Err: errReadOnly}
	}
	f.b.mu.Lock()
	defer f.b.mu.Unlock()
	end := off - f.b.size + int64(len(p))
	if grow := end - int64(len(f.b.extra)); grow > 0 {
		f.b.extra = append(f.b.extra, make([]byte, grow)...)
	}
	return copy(f.b.extra[off-f.b.size:], p), nil
}

// Write implements File.
func (f *scratchFile) Write(p []byte) (int, error) { return f.WriteAt(p, f.b.len()) }

// Stat implements File.
func (f *scratchFile) Stat() (os.FileInfo, error) {
	st, err := f.File.Stat()
	if err != nil {
		return nil, err
	}
	return sizedInfo{st, f.b.len()}, nil
}

// Bytes in memory need no sync, and the borrowed file is not written.

// Sync implements File.
func (f *scratchFile) Sync() error { return nil }

// SyncData implements File.
func (f *scratchFile) SyncData() error { return nil }

// Preallocate implements File.
func (f *scratchFile) Preallocate(int64, int64) error { return nil }

// Fd implements File. It returns no descriptor, because a system call would bypass this file.
func (f *scratchFile) Fd() uintptr { return InvalidFd }
