package stores

import (
	"bytes"
	"context"
	crand "crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
)

const (
	// tmpDir has the objects that are being written. It is below the root, so that they can be renamed and
	// linked.
	tmpDir = ".tmp"
	// tmpAge is the age after which a file in tmpDir counts as remains of a crash.
	tmpAge = 24 * time.Hour
	// maxLeft is the number of hanging system calls after which further calls fail.
	maxLeft = 16
	// pieceBytes are written or read between two reports of progress. They stay in the processor's cache.
	pieceBytes = 256 << 10
)

// directory is a Bucket in a file system.
type directory struct {
	fs    vfs.FS
	root  string
	stall time.Duration
	slots chan struct{} // one for each operation; hanging ones keep theirs
	sweep sync.Once
}

func newDir(opt Options, root string) *directory {
	return &directory{fs: opt.FS, root: path.Clean(root), stall: opt.Stall, slots: make(chan struct{}, maxLeft)}
}

// String implements bucket.Bucket.
func (d *directory) String() string { return "file://" + d.root }

func (d *directory) path(name string) string { return path.Join(d.root, name) }

// do runs f on a goroutine of its own, because a system call does not return on a file system that hangs. f
// calls moved after each step and stops when its ctx ends. f may still run after do has returned, so it must
// own all data that it uses.
func (d *directory) do(ctx context.Context, f func(ctx context.Context, moved func()) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(d.stall, func() { cancel(bucket.ErrStalled) })
	defer timer.Stop()
	select {
	case d.slots <- struct{}{}:
	default:
		select {
		case d.slots <- struct{}{}:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	timer.Reset(d.stall)
	done := make(chan error, 1)
	go func() {
		defer func() { <-d.slots }()
		done <- f(ctx, func() {
			if ctx.Err() == nil {
				timer.Reset(d.stall)
			}
		})
	}()
	select {
	case err := <-done:
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// notFound wraps ErrNotFound if err is os.ErrNotExist.
func notFound(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: %w", bucket.ErrNotFound, err)
	}
	return err
}

// Create implements bucket.Bucket.
func (d *directory) Create(ctx context.Context) error {
	return opError("create", d, "the directory",
		d.do(ctx, func(context.Context, func()) error { return d.makeDir(d.root) }))
}

// revalidate makes the changes of other machines visible in a directory of the store, and on the way to it. An NFS
// client would otherwise hide a new knock, token or folder for up to a minute.
func (d *directory) revalidate(dir string) error {
	shared, ok := d.fs.(vfs.Revalidator)
	if !ok {
		return nil
	}
	_ = shared.Revalidate(path.Dir(d.root)) // it may be closed to this user; another node may have made the root

	at := ""
	for name := range strings.SplitSeq(path.Clean("/"+dir), "/") {
		at = path.Join(at, name)
		if err := shared.Revalidate(d.path(at)); err != nil {
			return err
		}
	}
	return nil
}

// open opens the file of an object and returns its size.
func (d *directory) open(name string) (vfs.File, int64, error) {
	if err := d.revalidate(path.Dir(name)); err != nil {
		return nil, 0, notFound(err)
	}
	f, err := d.fs.Open(d.path(name))
	if err != nil {
		return nil, 0, notFound(err)
	}
	st, err := f.Stat()
	if err == nil && st.IsDir() {
		err = fmt.Errorf("%w: it is a directory", bucket.ErrNotFound)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, st.Size(), nil
}

// ReadAt implements bucket.Bucket.
func (d *directory) ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error) {
	if err := bucket.CheckName(name); err != nil {
		return 0, opError("read", d, name, err)
	}
	to := &lentBuffer{p: p}
	err := d.do(ctx, func(ctx context.Context, moved func()) error {
		f, size, err := d.open(name)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }() // only read
		want := min(int64(len(p)), max(0, size-off))
		return pour(ctx, to, io.NewSectionReader(f, off, want), moved)
	})
	n := to.takeBack()
	if err != nil {
		n = 0
	}
	return n, opError("read", d, name, err)
}

// lentBuffer is the buffer of a caller, which the function of do fills. The function may run longer than the call.
type lentBuffer struct {
	mu sync.Mutex
	p  []byte
	n  int
}

// Write implements io.Writer. It drops the bytes after takeBack.
func (b *lentBuffer) Write(data []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.p != nil {
		b.n += copy(b.p[b.n:], data)
	}
	return len(data), nil
}

// takeBack returns the number of bytes in the buffer, which does not change any more.
func (b *lentBuffer) takeBack() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.p = nil
	return b.n
}

// Put implements bucket.Bucket.
func (d *directory) Put(ctx context.Context, name string, data []byte) error {
	return opError("write", d, name, d.putBytes(ctx, name, data, d.fs.Rename))
}

// PutIfAbsent implements bucket.Bucket.
func (d *directory) PutIfAbsent(ctx context.Context, name string, data []byte) error {
	return opError("write", d, name, d.putBytes(ctx, name, data, func(tmp, name string) error {
		err := d.fs.Link(tmp, name)
		if errors.Is(err, os.ErrExist) {
			err = fmt.Errorf("%w: %w", bucket.ErrExists, err)
		}
		return errors.Join(err, d.fs.Remove(tmp))
	}))
}

// Copy implements bucket.Bucket. No file of an object is ever changed, so a hard link is as good as a copy.
func (d *directory) Copy(ctx context.Context, from, to string) error {
	if err := errors.Join(bucket.CheckName(from), bucket.CheckName(to)); err != nil {
		return opError("copy", d, from, err)
	}
	err := d.do(ctx, func(context.Context, func()) error { return d.link(from, to) })
	if !errors.Is(err, errNoLink) {
		return opError("copy", d, from, err)
	}
	source := func() (io.ReadCloser, error) {
		f, _, err := d.open(from)
		return f, err
	}
	return opError("copy", d, from, d.put(ctx, to, source, d.fs.Rename))
}

// errNoLink means that the name is taken, or that the file system refuses the link: the file belongs to another user,
// lies on another disk, or has too many names.
var errNoLink = errors.New("no hard link")

// link gives an object a second name.
func (d *directory) link(from, to string) error {
	f, _, err := d.open(from)
	if err != nil {
		return err
	}
	dir := path.Dir(d.path(to))
	if err := errors.Join(f.Close(), d.makeDir(dir)); err != nil {
		return err
	}
	if d.fs.Link(d.path(from), d.path(to)) != nil {
		return errNoLink
	}
	return vfs.SyncDir(d.fs, dir)
}

// publisher gives a temporary file the name of its object.
type publisher func(tmp, name string) error

func (d *directory) putBytes(ctx context.Context, name string, data []byte, publish publisher) error {
	if err := bucket.CheckPut(name, data); err != nil {
		return err
	}
	source := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }
	return d.put(ctx, name, source, publish)
}

// put writes and syncs a temporary file. Then publish gives it its name, and put syncs the directory. So a
// crash never leaves a part of an object.
func (d *directory) put(
	ctx context.Context, name string, source func() (io.ReadCloser, error), publish publisher,
) error {
	var r [8]byte
	_, _ = crand.Read(r[:]) // never fails since Go 1.24
	tmp := path.Join(d.root, tmpDir, hex.EncodeToString(r[:]))
	return d.do(ctx, func(ctx context.Context, moved func()) error {
		if _, err := d.fs.Stat(d.root); err != nil {
			if errors.Is(err, os.ErrNotExist) {
				err = fmt.Errorf("the directory of the store does not exist, make it if the URL is right: %w", err)
			}
			return err
		}
		data, err := source()
		if err != nil {
			return err
		}
		defer func() { _ = data.Close() }() // only read
		for _, dir := range []string{path.Dir(tmp), path.Dir(d.path(name))} {
			if err := d.makeDir(dir); err != nil {
				return err
			}
		}
		d.sweep.Do(func() {
			d.closeFolders()
			d.removeRemains()
		})
		if err := d.writeTmp(ctx, tmp, data, moved); err != nil {
			return errors.Join(err, vfs.RemoveIfExists(d.fs, tmp))
		}
		moved()
		invariant.Point("bucket.put.written")
		if err := publish(tmp, d.path(name)); err != nil {
			return err
		}
		invariant.Point("bucket.put.published")
		return vfs.SyncDir(d.fs, path.Dir(d.path(name)))
	})
}

func (d *directory) writeTmp(ctx context.Context, tmp string, data io.Reader, moved func()) error {
	f, err := d.fs.Create(tmp)
	if err != nil {
		return err
	}
	d.share(tmp)
	err = pour(ctx, f, data, moved)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = ctx.Err() // after a long sync the caller may have given up
	}
	return errors.Join(err, f.Close())
}

// pour writes all of data to f. It uses a buffer of its own, because Write may change its argument.
func pour(ctx context.Context, f io.Writer, data io.Reader, moved func()) error {
	piece := bytepool.Get(pieceBytes)
	defer bytepool.Put(piece)
	for ctx.Err() == nil {
		n, readErr := data.Read(piece)
		if n > 0 {
			if _, err := f.Write(piece[:n]); err != nil {
				return err
			}
			moved()
		}
		if errors.Is(readErr, io.EOF) {
			return nil
		}
		if readErr != nil {
			return readErr
		}
	}
	return ctx.Err()
}

// removeRemains removes remains of crashes from tmpDir. Files that cannot be removed stay. They do no harm.
func (d *directory) removeRemains() {
	dir := path.Join(d.root, tmpDir)
	names, err := vfs.List(d.fs, dir)
	if err != nil {
		return
	}
	for _, name := range names {
		name = path.Join(dir, name)
		if st, err := d.fs.Stat(name); err == nil && time.Since(st.ModTime()) > tmpAge {
			_ = d.fs.Remove(name)
		}
	}
}

// List implements bucket.Bucket.
func (d *directory) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	dir, _ = bucket.SplitFrom(dir)
	if err := bucket.CheckDir(dir); err != nil {
		return opError("list", d, dir, err)
	}
	// One directory after the other: fn runs on this goroutine, and memory is for one directory.
	todo := []string{strings.TrimSuffix(dir, "/")}
	for len(todo) > 0 {
		cur := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		objects, dirs, err := d.read(ctx, cur)
		if err != nil {
			return opError("list", d, cur, err)
		}
		for _, sub := range dirs {
			todo = append(todo, path.Join(cur, sub))
		}
		for _, o := range objects {
			if err := fn(o); err != nil {
				return err
			}
		}
	}
	return nil
}

// Dirs implements bucket.Bucket.
func (d *directory) Dirs(ctx context.Context, dir string) ([]string, error) {
	if err := bucket.CheckDir(dir); err != nil {
		return nil, opError("list", d, dir, err)
	}
	_, dirs, err := d.read(ctx, strings.TrimSuffix(dir, "/"))
	return dirs, opError("list", d, dir, err)
}

// read lists one directory. It returns nothing for a directory that does not exist.
func (d *directory) read(ctx context.Context, dir string) (objects []bucket.Object, dirs []string, err error) {
	type listing struct {
		objects []bucket.Object
		dirs    []string
	}
	var got listing
	err = d.do(ctx, func(ctx context.Context, moved func()) error {
		var names []string
		err := d.revalidate(dir)
		if err == nil {
			names, err = vfs.List(d.fs, d.path(dir))
		}
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		var l listing
		for _, name := range names {
			moved()
			full := path.Join(dir, name)
			if bucket.CheckName(full) != nil {
				continue // .tmp, and foreign files
			}
			st, err := d.fs.Stat(d.path(full))
			switch {
			case errors.Is(err, os.ErrNotExist): // deleted meanwhile
			case err != nil:
				return err
			case st.IsDir():
				l.dirs = append(l.dirs, name)
			default:
				l.objects = append(l.objects, bucket.Object{Name: full, Size: st.Size(), Modified: st.ModTime()})
			}
		}
		got = l
		return ctx.Err()
	})
	if err != nil {
		return nil, nil, err
	}
	return got.objects, got.dirs, nil
}

// Delete implements bucket.Bucket.
func (d *directory) Delete(ctx context.Context, name string) error {
	if err := bucket.CheckName(name); err != nil {
		return opError("delete", d, name, err)
	}
	return opError("delete", d, name, d.do(ctx, func(context.Context, func()) error {
		if err := vfs.RemoveIfExists(d.fs, d.path(name)); err != nil {
			return err
		}
		err := vfs.SyncDir(d.fs, path.Dir(d.path(name)))
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return err
	}))
}
