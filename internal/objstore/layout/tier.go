package layout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/objstore/bucket"
	"chronik/internal/storage/segment"
)

// This file has the objects of remote segments. The state of a partition lists the ones that exist.

const (
	indexObject = "index"
	// indexStep is how much of an index one request reads. That of a segment of 1 GiB has 400 KB.
	indexStep = 512 << 10
)

// folderDir returns the directory with the objects of a remote segment.
func (c *Cluster) folderDir(g ident.RaftGroupID, i segment.Info) string {
	return c.GroupDir(g) + SegmentsDir + i.FolderName() + "/"
}

func (c *Cluster) partName(g ident.RaftGroupID, i segment.Info, part int) string {
	return c.folderDir(g, i) + strconv.Itoa(part)
}

func (c *Cluster) indexName(g ident.RaftGroupID, i segment.Info) string {
	return c.folderDir(g, i) + indexObject
}

// PutSegment writes the segment that r has to the folder of i: its parts, and then its index. So a folder with an index
// is complete. If a batch is corrupt, the error wraps segment.ErrCorrupt.
func (c *Cluster) PutSegment(ctx context.Context, g ident.RaftGroupID, i segment.Info, r io.Reader) error {
	index, err := segment.Split(r, i, func(part int, b []byte) error {
		return c.b.Put(ctx, c.partName(g, i, part), b)
	})
	if err != nil {
		return err
	}
	invariant.Point("archive.segment.before-index")
	return c.b.Put(ctx, c.indexName(g, i), index)
}

// ReadSegment fills p with the bytes of a remote segment from off on, with one request for each part. The error wraps
// bucket.ErrNotFound if a part is missing, and ErrCorrupt if it is too short.
func (c *Cluster) ReadSegment(ctx context.Context, g ident.RaftGroupID, i segment.Info, p []byte, off int64) error {
	for len(p) > 0 {
		name, at := c.partName(g, i, int(off/segment.PartBytes)), off%segment.PartBytes
		want := int(min(int64(len(p)), segment.PartBytes-at))
		n, err := c.b.ReadAt(ctx, name, p[:want], at)
		if err != nil {
			return err
		}
		if n < want {
			return c.corrupt(name, "it ends before byte %d", at+int64(want))
		}
		p, off = p[n:], off+int64(n)
	}
	return nil
}

// SegmentIndex reads the index of a remote segment. The errors are those of ReadSegment.
func (c *Cluster) SegmentIndex(ctx context.Context, g ident.RaftGroupID, i segment.Info) (*segment.Index, error) {
	b, err := c.readIndex(ctx, g, i)
	if err != nil {
		return nil, err
	}
	x, err := segment.DecodeIndex(b, i)
	if err != nil {
		return nil, c.corrupt(c.indexName(g, i), "%v", err)
	}
	return x, nil
}

func (c *Cluster) readIndex(ctx context.Context, g ident.RaftGroupID, i segment.Info) ([]byte, error) {
	step := int(min(indexStep, i.Size+1024)) // most small segments have a much smaller index
	for b := []byte(nil); len(b) <= bucket.MaxObjectBytes; step = indexStep {
		b = slices.Grow(b, step)
		n, err := c.b.ReadAt(ctx, c.indexName(g, i), b[len(b):len(b)+step], int64(len(b)))
		b = b[:len(b)+n]
		if err != nil || n < step {
			return b, err
		}
	}
	return nil, c.corrupt(c.indexName(g, i), "it has more than %d bytes", bucket.MaxObjectBytes)
}

// OpenSegment returns a reader of a remote segment's bytes. It does not check them.
func (c *Cluster) OpenSegment(ctx context.Context, g ident.RaftGroupID, i segment.Info) io.Reader {
	read := func(p []byte, off int64) error { return c.ReadSegment(ctx, g, i, p, off) }
	return &segmentReader{size: i.Size, read: read}
}

// segmentReader reads one part at a time.
type segmentReader struct {
	read       func(p []byte, off int64) error
	off, size  int64
	part, rest []byte
}

// Read implements io.Reader.
func (r *segmentReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		n := int(min(segment.PartBytes, r.size-r.off))
		if n <= 0 {
			return 0, io.EOF
		}
		r.part = slices.Grow(r.part[:0], n)[:n]
		if err := r.read(r.part, r.off); err != nil {
			return 0, err
		}
		r.rest, r.off = r.part, r.off+int64(n)
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// VerifySegment reads every batch of a remote segment, and compares its index with them. The error wraps ErrIncomplete
// if an object is missing or in an archive class, and ErrCorrupt if one is corrupt. Other errors mean that the store
// does not answer.
func (c *Cluster) VerifySegment(ctx context.Context, g ident.RaftGroupID, i segment.Info) error {
	want, err := segment.Split(c.OpenSegment(ctx, g, i), i, func(int, []byte) error { return nil })
	var got []byte
	if err == nil {
		got, err = c.readIndex(ctx, g, i)
	}
	switch {
	case isUnreadable(err):
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	case errors.Is(err, segment.ErrCorrupt):
		return c.corrupt(c.folderDir(g, i), "%v", err)
	case err == nil && !slices.Equal(got, want):
		return c.corrupt(c.indexName(g, i), "it does not match the batches")
	}
	return err
}
