package snapshot

import (
	"context"
	"errors"
	"fmt"
	"path"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// ReadOwn fills b with the bytes of a replica's data file from off, for an upload to the object store. The caller keeps
// the file from being deleted. A file that cannot be read is reported as corrupt.
func (s *Server) ReadOwn(replica ident.ReplicaID, dir, name string, b []byte, off int64) error {
	f, err := s.opt.FS.Open(path.Join(dir, name))
	if err == nil {
		err = errors.Join(vfs.ReadFullAt(f, b, off), f.Close())
	}
	if err == nil {
		return nil
	}
	err = fmt.Errorf("read %s: %w", path.Join(dir, name), err)
	if isCorruption(err) {
		s.reportCorruption(replica, dir, name, err)
	}
	return err
}

// Pace waits until the rate limits allow n more bytes of an upload, and counts them as sent.
func (s *Server) Pace(ctx context.Context, n int) error { return s.paceAs(ctx, s.opt.Work, n) }

func (s *Server) paceAs(ctx context.Context, work *fairshare.Work, n int) error {
	for n > 0 {
		k := s.throttle(ctx, work, n)
		if k < 0 {
			return fmt.Errorf("wait for the rate limit: %w", context.DeadlineExceeded)
		}
		s.bytesSent.Add(int64(k))
		n -= k
	}
	return ctx.Err()
}
