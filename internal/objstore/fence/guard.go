package fence

import (
	"context"
	"errors"
	"fmt"

	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
)

var errMoved = errors.New("the cluster has moved to another folder of the object store")

// Bucket returns the store as all other parts of the node must use it. It writes and deletes only in the cluster's
// folder, and only while the node holds that (rule Z1). A deletion also needs a fresh survey (rule Z8). Reads
// pass.
func (f *Fence) Bucket() bucket.Bucket { return guard{f.bucket, f} }

type guard struct {
	bucket.Bucket
	fence *Fence
}

func (g guard) allow(ctx context.Context, name string) error {
	folder, isMark := layout.FolderOfObject(name)
	check := g.fence.Hold
	if isMark {
		check = g.fence.allowMark
	}
	if err := check(ctx); err != nil {
		return err
	}
	if folder != g.fence.self.Metadata.Image().Folder() {
		return fmt.Errorf("%s: %w", name, errMoved)
	}
	return nil
}

// allowMark draws no token, because only the marks show that the store is the right one for that. All histories write
// the same bytes into a mark. Without tokens, its date is the only sign of life.
func (f *Fence) allowMark(ctx context.Context) error {
	if f.isOff() {
		return nil
	}
	return f.CheckOwn(ctx)
}

// CheckOwn returns an error if the cluster's folder has a token of another history. It writes nothing.
func (f *Fence) CheckOwn(ctx context.Context) error {
	c, err := f.compare(ctx)
	if err == nil && c.isForeign() {
		return errForeign
	}
	return err
}

// Put implements bucket.Bucket.
func (g guard) Put(ctx context.Context, name string, data []byte) error {
	if err := g.allow(ctx, name); err != nil {
		return err
	}
	return g.Bucket.Put(ctx, name, data)
}

// PutIfAbsent implements bucket.Bucket.
func (g guard) PutIfAbsent(ctx context.Context, name string, data []byte) error {
	if err := g.allow(ctx, name); err != nil {
		return err
	}
	return g.Bucket.PutIfAbsent(ctx, name, data)
}

// Copy implements bucket.Bucket.
func (g guard) Copy(ctx context.Context, from, to string) error {
	if err := g.allow(ctx, to); err != nil {
		return err
	}
	return g.Bucket.Copy(ctx, from, to)
}

// Delete implements bucket.Bucket.
func (g guard) Delete(ctx context.Context, name string) error {
	if err := g.allow(ctx, name); err != nil {
		return err
	}
	if folder, _ := layout.FolderOfObject(name); !g.fence.isCleared(folder) {
		// The turn lets many deletions share one survey.
		if err := g.fence.inTurn(ctx, func() error { return g.fence.awaitSurvey(ctx, folder) }); err != nil {
			return err
		}
	}
	return g.Bucket.Delete(ctx, name)
}
