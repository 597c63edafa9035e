package vfs

import (
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// MemFS is a file system in memory. Its CrashClone is the disk after a power loss.
//
// Clones and synced states share the blocks of a file that did not change (memBytes). So a sync costs as much
// as the changes, and not as much as the file is long.
type MemFS struct {
	// power is held for reading by every change, so that CrashClone sees no half of one.
	power sync.RWMutex

	mu     sync.Mutex // guards the fields below and the directories
	root   *memNode
	locked map[string]bool
	usage  DiskUsage
}

// memNode is a directory or a file.
type memNode struct {
	children map[string]*memNode // nil: a file
	synced   map[string]*memNode // the children that a power loss leaves
	inode    *memInode
	memBytes
}

// memInode is the Sys of a file's Stat. Its address identifies the file, also after a rename and in a CrashClone.
type memInode struct{ _ byte }

func newDir() *memNode { return &memNode{children: map[string]*memNode{}} }

func (n *memNode) isDir() bool { return n.children != nil }

// NewCrashableMem returns an empty file system.
func NewCrashableMem() *MemFS { return &MemFS{root: newDir(), locked: map[string]bool{}} }

// CrashCloneCfg describes a power loss. With the zero value, only synced bytes and names survive.
type CrashCloneCfg struct {
	// UnsyncedDataPercent is the chance to survive for each block and each new name that was not synced.
	UnsyncedDataPercent int
	// RNG makes these decisions. It may be nil if the chance is 0.
	RNG *rand.Rand
}

// CrashClone returns the disk after a power loss.
func (m *MemFS) CrashClone(cfg CrashCloneCfg) *MemFS {
	m.power.Lock()
	defer m.power.Unlock()
	return &MemFS{root: m.root.afterCrash(cfg), locked: map[string]bool{}}
}

// afterCrash returns a copy with everything that was synced, and of each other name and block by chance.
func (n *memNode) afterCrash(cfg CrashCloneCfg) *memNode {
	left := &memNode{inode: n.inode}
	if !n.isDir() {
		n.memBytes.afterCrash(cfg, &left.memBytes)
		return left
	}
	names := maps.Clone(n.synced)
	if names == nil {
		names = map[string]*memNode{}
	}
	// sorted, so that the same random numbers have the same result
	for _, name := range slices.Sorted(maps.Keys(n.children)) {
		if child := n.children[name]; names[name] != child && survives(cfg) {
			names[name] = child
		}
	}
	left.children = make(map[string]*memNode, len(names))
	for _, name := range slices.Sorted(maps.Keys(names)) {
		left.children[name] = names[name].afterCrash(cfg)
	}
	left.synced = maps.Clone(left.children)
	return left
}

// survives reports whether something that was not synced is still there after the crash.
func survives(cfg CrashCloneCfg) bool {
	return cfg.UnsyncedDataPercent > 0 && cfg.RNG.IntN(100) < cfg.UnsyncedDataPercent
}

// at returns the directory that has a name, and the last part of the name, which is empty for the root. The caller
// holds mu.
func (m *MemFS) at(op, name string) (dir *memNode, last string, err error) {
	full := name
	if !strings.HasPrefix(full, "/") {
		full = "/" + full
	}
	dir, rest := m.root, path.Clean(full)[1:]
	for {
		part, after, more := strings.Cut(rest, "/")
		if !more {
			return dir, part, nil
		}
		switch child := dir.children[part]; {
		case child == nil:
			return nil, "", &os.PathError{Op: op, Path: name, Err: os.ErrNotExist}
		case !child.isDir():
			return nil, "", &os.PathError{Op: op, Path: name, Err: syscall.ENOTDIR}
		default:
			dir, rest = child, after
		}
	}
}

// change calls fn with the place of a name, which is not the root.
func (m *MemFS) change(op, name string, fn func(dir *memNode, last string) error) error {
	m.power.RLock()
	defer m.power.RUnlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, last, err := m.at(op, name)
	if err != nil {
		return err
	}
	err = syscall.EINVAL
	if last != "" {
		err = fn(dir, last)
	}
	if err != nil {
		return &os.PathError{Op: op, Path: name, Err: err}
	}
	return nil
}

// Create implements FS.
func (m *MemFS) Create(name string) (File, error) {
	f := &memFile{fs: m, node: &memNode{inode: &memInode{}}, reads: true, writes: true}
	f.node.changed = time.Now()
	err := m.change("create", name, func(dir *memNode, last string) error {
		dir.children[last], f.name = f.node, last
		return nil
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Open implements FS.
func (m *MemFS) Open(name string) (File, error) { return m.open(name, false) }

// OpenDir implements FS.
func (m *MemFS) OpenDir(name string) (File, error) { return m.open(name, false) }

// OpenReadWrite implements FS. It creates a file that does not exist.
func (m *MemFS) OpenReadWrite(name string) (File, error) {
	f, err := m.open(name, true)
	if errors.Is(err, os.ErrNotExist) {
		return m.Create(name)
	}
	return f, err
}

func (m *MemFS) open(name string, writes bool) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, last, err := m.at("open", name)
	if err != nil {
		return nil, err
	}
	if last == "" {
		return &memFile{fs: m, node: dir, name: "/"}, nil
	}
	n := dir.children[last]
	if n == nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: os.ErrNotExist}
	}
	return &memFile{fs: m, node: n, name: last, reads: !n.isDir(), writes: writes && !n.isDir()}, nil
}

// lookUp returns the file or directory of a name.
func (m *MemFS) lookUp(op, name string) (*memNode, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, last, err := m.at(op, name)
	if err != nil {
		return nil, err
	}
	if n := dir.children[last]; n != nil {
		return n, nil
	}
	return nil, &os.PathError{Op: op, Path: name, Err: os.ErrNotExist}
}

// Link implements FS.
func (m *MemFS) Link(old, name string) error {
	n, err := m.lookUp("link", old)
	if err != nil {
		return err
	}
	return m.change("link", name, func(dir *memNode, last string) error {
		if dir.children[last] != nil {
			return os.ErrExist
		}
		dir.children[last] = n
		return nil
	})
}

// Rename implements FS. Like a journalling file system, it is one change.
func (m *MemFS) Rename(old, name string) error {
	return m.change("rename", old, func(from *memNode, was string) error {
		n := from.children[was]
		if n == nil {
			return os.ErrNotExist
		}
		to, last, err := m.at("rename", name)
		if err != nil {
			return err
		}
		if last == "" {
			return syscall.EINVAL
		}
		delete(from.children, was)
		to.children[last] = n
		return nil
	})
}

// Remove implements FS.
func (m *MemFS) Remove(name string) error {
	return m.change("remove", name, func(dir *memNode, last string) error {
		switch n := dir.children[last]; {
		case n == nil:
			return os.ErrNotExist
		case len(n.children) > 0:
			return syscall.ENOTEMPTY
		}
		delete(dir.children, last)
		return nil
	})
}

// RemoveAll implements FS.
func (m *MemFS) RemoveAll(name string) error {
	err := m.change("remove", name, func(dir *memNode, last string) error {
		delete(dir.children, last)
		return nil
	})
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// MkdirAll implements FS.
func (m *MemFS) MkdirAll(name string, _ os.FileMode) error {
	m.power.RLock()
	defer m.power.RUnlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	dir := m.root
	for part := range strings.SplitSeq(path.Clean("/" + name)[1:], "/") {
		if part == "" {
			continue // the root
		}
		child := dir.children[part]
		if child == nil {
			child = newDir()
			dir.children[part] = child
		}
		if !child.isDir() {
			return &os.PathError{Op: "mkdir", Path: name, Err: syscall.ENOTDIR}
		}
		dir = child
	}
	return nil
}

// Lock implements FS.
func (m *MemFS) Lock(name string) (io.Closer, error) {
	m.mu.Lock()
	was := m.locked[name]
	m.locked[name] = true
	m.mu.Unlock()
	if was {
		return nil, syscall.EAGAIN
	}
	f, err := m.Create(name)
	if err != nil {
		m.unlock(name)
		return nil, err
	}
	return closer(sync.OnceValue(func() error {
		m.unlock(name)
		return f.Close()
	})), nil
}

func (m *MemFS) unlock(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.locked, name)
}

// List implements FS.
func (m *MemFS) List(name string) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, last, err := m.at("open", name)
	if err != nil {
		return nil, err
	}
	if last != "" {
		dir = dir.children[last]
	}
	switch {
	case dir == nil:
		return nil, &os.PathError{Op: "open", Path: name, Err: os.ErrNotExist}
	case !dir.isDir():
		return nil, &os.PathError{Op: "open", Path: name, Err: syscall.ENOTDIR}
	}
	return slices.Collect(maps.Keys(dir.children)), nil
}

// Stat implements FS.
func (m *MemFS) Stat(name string) (os.FileInfo, error) {
	f, err := m.open(name, false)
	if err != nil {
		return nil, err
	}
	return f.Stat()
}

// PathBase implements FS.
func (*MemFS) PathBase(name string) string { return path.Base(name) }

// PathJoin implements FS.
func (*MemFS) PathJoin(parts ...string) string { return path.Join(parts...) }

// PathDir implements FS.
func (*MemFS) PathDir(name string) string { return path.Dir(name) }

// TestingSetDiskUsage sets the result of GetDiskUsage.
func (m *MemFS) TestingSetDiskUsage(u DiskUsage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.usage = u
}

// GetDiskUsage implements FS.
func (m *MemFS) GetDiskUsage(string) (DiskUsage, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.usage == (DiskUsage{}) {
		return m.usage, errors.ErrUnsupported
	}
	return m.usage, nil
}

// HashTo writes the names and contents of all directories and files to a hash, which returns no errors. It is quick for
// the unused rest of preallocated files.
func (m *MemFS) HashTo(h hash.Hash) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.hashTo(h, "")
}

func (n *memNode) hashTo(h hash.Hash, name string) {
	_, _ = fmt.Fprint(h, name)
	if !n.isDir() {
		n.writeTo(h)
		return
	}
	for _, child := range slices.Sorted(maps.Keys(n.children)) {
		n.children[child].hashTo(h, name+"/"+child)
	}
}
