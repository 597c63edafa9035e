package buckettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"chronik/internal/base/ordered"
	"chronik/internal/objstore/bucket"
)

// Op is a kind of call to a Mem.
type Op string

// Kinds of calls.
const (
	OpRead        Op = "read"
	OpPut         Op = "put"
	OpPutIfAbsent Op = "put-if-absent"
	OpCopy        Op = "copy" // the function of Mem.Fault gets the new name
	OpList        Op = "list"
	OpDelete      Op = "delete"
)

// ErrHang is special: returned by the function of Mem.Fault, makes the call wait until its context ends.
var ErrHang = errors.New("hang")

// ErrReadOnly is the error of writes to a Mem that is read-only.
var ErrReadOnly = fmt.Errorf("access denied: the bucket is read-only: %w", syscall.EROFS)

// Mem is a bucket.Bucket in memory. Its faults may be changed at any time.
type Mem struct {
	// Date is the clock of the store. A test may replace it before the first call.
	Date func() time.Time

	mu      sync.Mutex
	objects ordered.Map[string, memObject]
	fault   func(op Op, name string) error
	garble  func(name string, off int64, p []byte)
	ro      bool
	calls   map[Op]int
}

type memObject struct {
	data     []byte
	modified time.Time
	// archived: it is in an archive class.
	archived bool
}

// NewMem returns an empty bucket.
func NewMem() *Mem { return &Mem{Date: time.Now, calls: map[Op]int{}} }

// Fault sets a function that runs before every call takes effect. If it returns an error, the call fails with
// it (see ErrHang). nil removes the function.
func (m *Mem) Fault(f func(op Op, name string) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = f
}

// Garble sets a function that may change the bytes that ReadAt returns. nil removes it.
func (m *Mem) Garble(f func(name string, off int64, p []byte)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.garble = f
}

// ReadOnly makes writes and deletes fail.
func (m *Mem) ReadOnly(ro bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ro = ro
}

// Flip inverts a bit of a stored object.
func (m *Mem) Flip(name string, at int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.objects.Value(name)
	o.data = bytes.Clone(o.data)
	o.data[at] ^= 1
	m.objects.Set(name, o)
}

// Cut shortens a stored object.
func (m *Mem) Cut(name string, to int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.objects.Value(name)
	o.data = o.data[:to:to]
	m.objects.Set(name, o)
}

// Lose removes a stored object without a call of Delete.
func (m *Mem) Lose(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects.Delete(name)
}

// Archive moves the stored objects whose names begin with prefix to an archive class, or back. A write replaces such an
// object with one that can be read.
func (m *Mem) Archive(prefix string, archived bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, o := range m.objects.Copy().Scan {
		if strings.HasPrefix(name, prefix) {
			o.archived = archived
			m.objects.Set(name, o)
		}
	}
}

// Bytes returns a stored object, nil if there is none.
func (m *Mem) Bytes(name string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.objects.Value(name).data
}

// Names returns the names that begin with prefix, sorted.
func (m *Mem) Names(prefix string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var names []string
	m.objects.Ascend(prefix, func(name string, _ memObject) bool {
		if !strings.HasPrefix(name, prefix) {
			return false
		}
		names = append(names, name)
		return true
	})
	return names
}

// Calls returns the number of calls of kind op.
func (m *Mem) Calls(op Op) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.calls[op]
}

func opError(op, name string, err error) error {
	return &bucket.Error{Store: "mem://", Op: op, Name: name, Err: err}
}

// begin counts the call and applies the faults.
func (m *Mem) begin(ctx context.Context, op Op, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	m.calls[op]++
	fault, ro := m.fault, m.ro
	m.mu.Unlock()
	if fault != nil {
		err := fault(op, name)
		if errors.Is(err, ErrHang) {
			<-ctx.Done()
			return context.Cause(ctx)
		}
		if err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err // the function took longer than the call may take
		}
	}
	if ro && op != OpRead && op != OpList {
		return ErrReadOnly
	}
	return nil
}

// String implements bucket.Bucket.
func (m *Mem) String() string { return "mem://" }

// Create implements bucket.Bucket.
func (m *Mem) Create(context.Context) error { return nil }

// ReadAt implements bucket.Bucket.
func (m *Mem) ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error) {
	if err := errors.Join(bucket.CheckName(name), m.begin(ctx, OpRead, name)); err != nil {
		return 0, opError("read", name, err)
	}
	m.mu.Lock()
	o, ok := m.objects.Get(name)
	garble := m.garble
	m.mu.Unlock()
	if !ok {
		return 0, opError("read", name, bucket.ErrNotFound)
	}
	if o.archived {
		return 0, opError("read", name, bucket.ErrArchived)
	}
	n := 0
	if off < int64(len(o.data)) {
		n = copy(p, o.data[off:])
	}
	if garble != nil {
		garble(name, off, p[:n])
	}
	return n, nil
}

// Put implements bucket.Bucket.
func (m *Mem) Put(ctx context.Context, name string, data []byte) error {
	return m.store(ctx, OpPut, name, data)
}

// PutIfAbsent implements bucket.Bucket.
func (m *Mem) PutIfAbsent(ctx context.Context, name string, data []byte) error {
	return m.store(ctx, OpPutIfAbsent, name, data)
}

func (m *Mem) store(ctx context.Context, op Op, name string, data []byte) error {
	if err := bucket.CheckPut(name, data); err != nil {
		return opError("write", name, err)
	}
	if err := m.begin(ctx, op, name); err != nil {
		return opError("write", name, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.objects.Get(name); ok && op == OpPutIfAbsent {
		return opError("write", name, bucket.ErrExists)
	}
	name = strings.Clone(name) // a heap profile then counts it for the store
	m.objects.Set(name, memObject{data: bytes.Clone(data), modified: m.Date()})
	return nil
}

// Copy implements bucket.Bucket.
func (m *Mem) Copy(ctx context.Context, from, to string) error {
	if err := errors.Join(bucket.CheckName(from), bucket.CheckName(to), m.begin(ctx, OpCopy, to)); err != nil {
		return opError("copy", from, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects.Get(from)
	if !ok {
		return opError("copy", from, bucket.ErrNotFound)
	}
	if o.archived {
		return opError("copy", from, bucket.ErrArchived)
	}
	m.objects.Set(to, memObject{data: o.data, modified: m.Date()}) // no call changes stored bytes in place
	return nil
}

// List implements bucket.Bucket.
func (m *Mem) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	dir, after := bucket.SplitFrom(dir)
	if err := errors.Join(bucket.CheckDir(dir), m.begin(ctx, OpList, dir)); err != nil {
		return opError("list", dir, err)
	}
	for _, name := range m.Names(dir) {
		m.mu.Lock()
		o, ok := m.objects.Get(name)
		m.mu.Unlock()
		if !ok || name <= dir+after {
			continue
		}
		listed := bucket.Object{Name: name, Size: int64(len(o.data)), Modified: o.modified, Archived: o.archived}
		if err := fn(listed); err != nil {
			return err
		}
	}
	return nil
}

// Dirs implements bucket.Bucket.
func (m *Mem) Dirs(ctx context.Context, dir string) ([]string, error) {
	if err := errors.Join(bucket.CheckDir(dir), m.begin(ctx, OpList, dir)); err != nil {
		return nil, opError("list", dir, err)
	}
	var dirs []string
	for _, name := range m.Names(dir) {
		sub, _, ok := strings.Cut(strings.TrimPrefix(name, dir), "/")
		if ok && (len(dirs) == 0 || dirs[len(dirs)-1] != sub) {
			dirs = append(dirs, sub)
		}
	}
	return dirs, nil
}

// Delete implements bucket.Bucket.
func (m *Mem) Delete(ctx context.Context, name string) error {
	if err := errors.Join(bucket.CheckName(name), m.begin(ctx, OpDelete, name)); err != nil {
		return opError("delete", name, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects.Delete(name)
	return nil
}
