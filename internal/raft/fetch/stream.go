package fetch

import (
	"context"
	"io"
	"sync"
)

// stream reads a file from one copy, a few chunks ahead of its reader.
type stream struct {
	c      *Copy
	ctx    context.Context //nolint:containedctx // io.Reader has none
	cancel context.CancelFunc
	file   string
	// asked is the end of the bytes that are in pieces or were read.
	asked, end int64
	// reserved is what is left of a reservation of its own.
	reserved int64
	pieces   []*piece
	wg       sync.WaitGroup
}

// piece is one chunk of a stream. data and err are set when done is closed.
type piece struct {
	buf  *Buffer
	done chan struct{}
	data []byte
	err  error
	// taken is the number of bytes that the reader has.
	taken int64
}

// Open returns the bytes of a file between two positions. Its reads fail as those of the copy do, after all bytes
// before the failure. Open itself fails only with ErrNoSpace. The caller must close the reader.
func (c *Copy) Open(ctx context.Context, file string, from, to int64) (io.ReadCloser, error) {
	s := &stream{c: c, file: file, asked: from, end: to}
	// A backfill takes the space for one segment after the other. Other jobs have reserved all their bytes.
	if c.job.spec.Cause == Backfill {
		s.reserved = to - from
		if err := c.job.Reserve(s.reserved, false); err != nil {
			return nil, err
		}
	}
	s.ctx, s.cancel = context.WithCancel(ctx)
	s.askAhead()
	return s, nil
}

func (s *stream) askAhead() {
	for len(s.pieces) < s.c.job.f.opt.Parallel && s.asked < s.end {
		// Pieces end where the chunks of a backup do.
		r := Range{s.file, s.asked, int(min(ChunkBytes-s.asked%ChunkBytes, s.end-s.asked))}
		s.asked += int64(r.Len)

		p := &piece{buf: NewBuffer(), done: make(chan struct{})}
		s.pieces = append(s.pieces, p)
		s.wg.Go(func() {
			defer close(p.done)
			p.data, p.err = s.c.Read(s.ctx, r, p.buf)
		})
	}
}

// Read implements io.Reader.
func (s *stream) Read(b []byte) (int, error) {
	for len(s.pieces) > 0 {
		p := s.pieces[0]
		<-p.done
		if len(p.data) > 0 {
			n := copy(b, p.data)
			p.data = p.data[n:]
			p.taken += int64(n)
			return n, nil
		}
		if p.err != nil {
			return 0, p.err
		}

		s.pieces = s.pieces[1:]
		s.finish(p)
		s.askAhead()
	}
	return 0, io.EOF
}

// Close implements io.Closer.
func (s *stream) Close() error {
	s.cancel()
	s.wg.Wait()
	for _, p := range s.pieces {
		s.finish(p)
	}
	s.c.job.Release(max(s.reserved, 0))
	s.pieces, s.reserved = nil, 0
	return nil
}

// finish counts the bytes of a piece that the reader has taken as written.
func (s *stream) finish(p *piece) {
	p.buf.Free()
	j := s.c.job
	j.Release(p.taken)
	s.reserved -= p.taken
	j.mu.Lock()
	defer j.mu.Unlock()
	j.progress.Streamed += p.taken
}
