package stores

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"chronik/internal/objstore/bucket"
)

// archiveClasses are the storage classes whose objects must be thawed before they can be read.
var archiveClasses = []string{"GLACIER", "DEEP_ARCHIVE"}

// errAskForThawed interrupts a listing at its first object in an archive class.
var errAskForThawed = errors.New("the listing must show thawed objects")

// List implements bucket.Bucket.
func (s *s3Bucket) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	return s.list(ctx, dir, true, func(name string, o minio.ObjectInfo) error {
		if bucket.CheckName(name) != nil {
			return nil // a foreign object
		}
		thawed := o.Restore != nil && !o.Restore.OngoingRestore
		return fn(bucket.Object{
			Name: name, Size: o.Size, Modified: o.LastModified,
			Archived: slices.Contains(archiveClasses, o.StorageClass) && !thawed,
		})
	})
}

// Dirs implements bucket.Bucket.
func (s *s3Bucket) Dirs(ctx context.Context, dir string) (dirs []string, _ error) {
	err := s.list(ctx, dir, false, func(name string, _ minio.ObjectInfo) error {
		if sub, ok := strings.CutSuffix(strings.TrimPrefix(name, dir), "/"); ok && bucket.CheckName(sub) == nil {
			dirs = append(dirs, sub)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(dirs)
	return slices.Compact(dirs), nil
}

// list calls fn for each entry of a listing. After an interruption, a recursive listing goes on behind its last entry.
// Any other begins again, because a page has its objects before its directories.
//
// A listing shows thawed objects only on request. Not all servers know that request, so it is sent only after the
// server has listed an archive class.
func (s *s3Bucket) list(
	ctx context.Context, dir string, recursive bool, fn func(name string, o minio.ObjectInfo) error,
) error {
	dir, after := bucket.SplitFrom(dir)
	if err := bucket.CheckDir(dir); err != nil {
		return opError("list", s, dir, err)
	}
	ctx, cancel := call(ctx)
	defer cancel(nil)
	opt := minio.ListObjectsOptions{Prefix: s.prefix + dir, Recursive: recursive}
	if after != "" {
		opt.StartAfter = opt.Prefix + after
	}
	var ofCaller error
	pages := func() error {
		for o := range s.core.ListObjectsIter(ctx, s.bucket, opt) {
			if o.Err != nil {
				return o.Err
			}
			if recursive && !opt.WithRestoreStatus && slices.Contains(archiveClasses, o.StorageClass) {
				return errAskForThawed
			}
			if ofCaller = fn(strings.TrimPrefix(o.Key, s.prefix), o); ofCaller != nil {
				return nil
			}
			if recursive {
				opt.StartAfter = o.Key
			}
		}
		return context.Cause(ctx) // after a cancellation the iterator just ends
	}
	var err error
	for again := true; again; {
		before := opt.StartAfter
		err = s.do(ctx, pages)
		// Each interruption of a long listing gets the whole time.
		again = opt.StartAfter != before && ctx.Err() == nil && IsTemporary(err)
		if errors.Is(err, errAskForThawed) {
			opt.WithRestoreStatus = true
			again = true
		}
	}
	if ofCaller != nil {
		return ofCaller
	}
	return s.wrap(ctx, "list", dir, err)
}
