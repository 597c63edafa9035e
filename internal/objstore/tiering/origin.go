package tiering

import (
	"context"
	"errors"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/segment"
)

// Origin reads each remote segment from the first of its folders that has it.
type Origin []*layout.Cluster

// Origin returns the cluster's folder. After a move, the earlier ones follow until their segments are copied, so that
// no reader waits for that.
func (t *Tiers) Origin() (Origin, error) {
	img := t.opt.Metadata.Image()
	if img.ClusterID == "" {
		return nil, errors.New("the node does not know its cluster yet")
	}

	names := []string{img.Folder()}
	if img.Fence.Branch != nil {
		names = append(names, img.Tiers.Ancestors...)
	}
	var all Origin
	for _, name := range names {
		c, err := t.store.folder(name)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

func (o Origin) first(read func(*layout.Cluster) error) (err error) {
	for _, c := range o {
		err = read(c)
		if !errors.Is(err, bucket.ErrNotFound) {
			break
		}
	}
	return err
}

// SegmentIndex implements remotecache.Origin.
func (o Origin) SegmentIndex(ctx context.Context, g ident.RaftGroupID, i segment.Info) (x *segment.Index, err error) {
	err = o.first(func(c *layout.Cluster) (err error) {
		x, err = c.SegmentIndex(ctx, g, i)
		return err
	})
	return x, err
}

// ReadSegment implements remotecache.Origin.
func (o Origin) ReadSegment(ctx context.Context, g ident.RaftGroupID, i segment.Info, p []byte, off int64) error {
	return o.first(func(c *layout.Cluster) error { return c.ReadSegment(ctx, g, i, p, off) })
}
