// Package staging has the object store as a staging cluster sees it (decision 65). Such a cluster has no folder.
// It reads its remote segments in the folders of its ancestors, and changes nothing.
package staging

import (
	"context"
	"errors"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
)

var (
	// ErrReadOnly refuses all that needs a write to the object store.
	ErrReadOnly = api.Errorf(api.ErrNoObjectStore, "a staging cluster writes to no object store, and has no backups")
	errUnknown  = errors.New("the node does not know its cluster yet")
)

// Guard returns the bucket for all parts of a node. A node that joins with an empty disk learns only then that its
// cluster is a staging cluster, so each call asks image.
func Guard(b bucket.Bucket, image func() *metadata.Image) bucket.Bucket { return guard{b, image} }

// guard does not embed its bucket, so that a new method of the interface needs a decision here.
type guard struct {
	store bucket.Bucket
	image func() *metadata.Image
}

func (g guard) write(do func() error) error {
	switch img := g.image(); {
	case img.ClusterID == "":
		return errUnknown
	case img.IsStaging():
		return ErrReadOnly
	}
	return do()
}

// sources returns the names that stand for an object or a directory, the newest ancestor's first. Only the remote
// segments and the id of the store come from the ancestors. Their backups are not those of the staging cluster.
func (g guard) sources(name string) (all []string) {
	img := g.image()
	if !img.IsStaging() || len(img.Tiers.Ancestors) == 0 {
		return []string{name}
	}

	rest, own := strings.CutPrefix(name, img.ClusterID+"/")
	if !own || (rest != layout.StoreObject && !strings.Contains(rest, "/"+layout.SegmentsDir)) {
		return []string{name}
	}
	for _, folder := range img.Tiers.Ancestors {
		all = append(all, folder+"/"+rest)
	}
	return all
}

// ReadAt implements bucket.Bucket.
func (g guard) ReadAt(ctx context.Context, name string, p []byte, off int64) (n int, err error) {
	for _, source := range g.sources(name) {
		n, err = g.store.ReadAt(ctx, source, p, off)
		if !errors.Is(err, bucket.ErrNotFound) {
			break
		}
	}
	return n, err
}

// List implements bucket.Bucket. It repeats an object that several ancestors have.
func (g guard) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	for _, source := range g.sources(dir) {
		err := g.store.List(ctx, source, func(o bucket.Object) error {
			if source != dir {
				o.Name = dir + strings.TrimPrefix(o.Name, source)
			}
			return fn(o)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Dirs implements bucket.Bucket.
func (g guard) Dirs(ctx context.Context, dir string) ([]string, error) { return g.store.Dirs(ctx, dir) }

// String implements bucket.Bucket.
func (g guard) String() string { return g.store.String() }

// Create implements bucket.Bucket.
func (g guard) Create(ctx context.Context) error {
	return g.write(func() error { return g.store.Create(ctx) })
}

// Put implements bucket.Bucket.
func (g guard) Put(ctx context.Context, name string, data []byte) error {
	return g.write(func() error { return g.store.Put(ctx, name, data) })
}

// PutIfAbsent implements bucket.Bucket.
func (g guard) PutIfAbsent(ctx context.Context, name string, data []byte) error {
	return g.write(func() error { return g.store.PutIfAbsent(ctx, name, data) })
}

// Copy implements bucket.Bucket.
func (g guard) Copy(ctx context.Context, from, to string) error {
	return g.write(func() error { return g.store.Copy(ctx, from, to) })
}

// Delete implements bucket.Bucket.
func (g guard) Delete(ctx context.Context, name string) error {
	return g.write(func() error { return g.store.Delete(ctx, name) })
}
