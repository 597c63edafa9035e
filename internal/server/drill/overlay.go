package drill

import (
	"context"
	"fmt"
	"path"
	"strings"
	"sync"
	"sync/atomic"

	"chronik/internal/objstore/bucket"
)

// reader has the calls of a bucket that do not write. A drill knows the object store only by them.
type reader interface {
	ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error)
	List(ctx context.Context, dir string, fn func(bucket.Object) error) error
	Dirs(ctx context.Context, dir string) ([]string, error)
	String() string
}

// overlay is the object store of a drill. A restored cluster needs a folder of its own, into which it copies the
// remote segments. That folder is in the drill's directory, and its copies are only links to objects of the store.
type overlay struct {
	bucket.Bucket // in the drill's directory; it gets all writes
	store         reader
	folder        string       // of the restored cluster, with a slash at its end
	links         sync.Map     // has the bucket.Object of the store by the name of its copy
	bytes         atomic.Int64 // that were read
}

// ReadAt implements bucket.Bucket.
func (o *overlay) ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error) {
	if source, ok := o.links.Load(name); ok {
		name = source.(bucket.Object).Name
	}
	if strings.HasPrefix(name, o.folder) {
		return o.Bucket.ReadAt(ctx, name, p, off)
	}
	n, err := o.store.ReadAt(ctx, name, p, off)
	o.bytes.Add(int64(n))
	return n, err
}

// Copy implements bucket.Bucket.
func (o *overlay) Copy(ctx context.Context, from, to string) error {
	err := o.store.List(ctx, path.Dir(from)+"/", func(source bucket.Object) error {
		if source.Name == from {
			o.links.Store(to, source)
		}
		return nil
	})
	if _, ok := o.links.Load(to); err == nil && !ok {
		return fmt.Errorf("%s: %w", from, bucket.ErrNotFound)
	}
	return err
}

// List implements bucket.Bucket.
func (o *overlay) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	if !strings.HasPrefix(dir, o.folder) {
		return o.store.List(ctx, dir, fn)
	}
	dir, _ = bucket.SplitFrom(dir)
	for name, source := range o.links.Range {
		copied := source.(bucket.Object)
		copied.Name = name.(string)
		if !strings.HasPrefix(copied.Name, dir) {
			continue
		}
		if err := fn(copied); err != nil {
			return err
		}
	}
	return o.Bucket.List(ctx, dir, fn)
}

// Dirs implements bucket.Bucket. Only a node that makes backups asks for those of its own folder.
func (o *overlay) Dirs(ctx context.Context, dir string) ([]string, error) {
	return o.store.Dirs(ctx, dir)
}

// String implements bucket.Bucket.
func (o *overlay) String() string { return o.store.String() }
