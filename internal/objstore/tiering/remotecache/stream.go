package remotecache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/storage/segment"
)

// maxWait is how long a call with wait blocks.
const maxWait = 5 * time.Second

var (
	errClosed = errors.New("the node is stopping")
	errSlow   = fmt.Errorf("the object store has not answered within %v", maxWait)
)

// Stream reads the remote segments of one partition. It implements segment.Store. It needs no closing, because the
// Cache forgets a Stream that is not called.
type Stream struct {
	c     *Cache
	group ident.RaftGroupID
	name  string
	wake  func()

	// The other fields are under the lock of the Cache.
	readers []*reader
	pieces  []*piece // that have a reader
	last    *reader  // the one that got the last answer
	due     bool     // it is in Cache.toWake
	// named has the segments whose loss or corruption is in the log.
	named map[segmentName]bool
}

// Stream returns the Stream of a partition. name is for the log. wake is called when a call that has returned
// segment.ErrFetching should be repeated. It must not block.
func (c *Cache) Stream(g ident.RaftGroupID, name string, wake func()) *Stream {
	return &Stream{c: c, group: g, name: name, wake: wake}
}

func (s *Stream) keyOf(i segment.Info, piece int64) pieceKey { return pieceKey{s, nameOf(i), piece} }

// Index implements segment.Store.
func (s *Stream) Index(i segment.Info, wait bool) (*segment.Index, error) {
	c, now := s.c, time.Now()
	c.mu.Lock()
	x, err := c.index(s, i, now)
	var ready *segment.Index
	if x != nil {
		ready = x.ready
	}
	if wait && ready == nil {
		err = c.refusal(s.keyOf(i, theIndex), now)
	}
	c.unlock()
	if ready != nil {
		return ready, nil
	}
	if !wait || err != nil {
		return nil, cmp.Or(err, segment.ErrFetching)
	}
	timer := time.NewTimer(maxWait)
	defer timer.Stop()
	select {
	case <-x.done:
		return x.ready, x.err
	case <-timer.C: // the fetch goes on
		c.mu.Lock()
		defer c.unlock()
		c.storeFailed(errSlow, time.Now())
		return nil, errSlow
	}
}

// ReadAt implements segment.Store.
func (s *Stream) ReadAt(i segment.Info, p []byte, off int64, wait bool) error {
	end := off + int64(len(p))
	switch {
	case off < 0 || end > i.Size:
		return fmt.Errorf("bytes %d to %d are not in segment %s", off, end, i.FolderName())
	case len(p) == 0:
		return nil
	case wait:
		return s.readPastCache(i, p, off)
	}
	r, pieces, err := s.pin(i, off, end)
	if err != nil {
		return err
	}
	for _, pc := range pieces {
		if pc.from < end && pc.to > off {
			off += int64(copy(p[int64(len(p))-(end-off):], pc.data[off-pc.from:]))
		}
	}
	s.unpin(r, pieces)
	return nil
}

// pin returns the pieces with the bytes from off to end, in order. They stay until unpin.
func (s *Stream) pin(i segment.Info, off, end int64) (*reader, []*piece, error) {
	c, now := s.c, time.Now()
	c.mu.Lock()
	defer c.unlock()
	if c.life.Err() != nil {
		return nil, nil, errClosed
	}
	waitErr := segment.ErrFetching
	for n := off / PieceBytes; n*PieceBytes < end; n++ {
		paused, err := c.pause(s.keyOf(i, n), now)
		if paused {
			return nil, nil, cmp.Or(err, waitErr)
		}
		waitErr = cmp.Or(err, waitErr)
	}
	r := s.readerOf(i, off, end, now)
	if r == nil {
		return nil, nil, waitErr
	}
	pieces := c.provide(r, now)
	if pieces == nil {
		return nil, nil, waitErr
	}
	for _, p := range pieces {
		p.users++
	}
	r.answer(now)
	s.last = r
	return r, pieces, nil
}

// unpin ends a call that has its bytes, and reads ahead.
func (s *Stream) unpin(r *reader, pieces []*piece) {
	c := s.c
	c.mu.Lock()
	i, asks := r.segment, r.needsFollowers()
	var followers []segment.Info
	if asks && c.opt.Segments != nil {
		c.mu.Unlock()
		followers = followersOf(i, c.opt.Segments(s.group))
		c.mu.Lock()
	}
	defer c.unlock()
	if asks && r.segment == i {
		r.followers, r.knowsFollowers = followers, true
	}
	for _, p := range pieces {
		c.release(p)
	}
	now := time.Now()
	c.admit(now)
	c.readAhead(r, now)
}

// readPastCache reads bytes with a request of their own.
func (s *Stream) readPastCache(i segment.Info, p []byte, off int64) error {
	c, at, began := s.c, s.keyOf(i, off/PieceBytes), time.Now()
	c.mu.Lock()
	s.last = nil // if these bytes are corrupt, no piece is to blame
	err := c.refusal(at, began)
	c.unlock()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(c.life, maxWait, errSlow)
	defer cancel()
	err = c.request(ctx, s, i, len(p), func(from Origin) error {
		return from.ReadSegment(ctx, s.group, i, p, off)
	})
	c.mu.Lock()
	defer c.unlock()
	c.ended(at, i, began, err)
	return err
}

// ReportCorruption implements segment.Store. The call does not name the bytes. They are taken to be those of the last
// answer, so that other readers of the segment go on. If another answer came in between, the next report hits the right
// ones.
func (s *Stream) ReportCorruption(i segment.Info, err error) {
	c, now := s.c, time.Now()
	c.mu.Lock()
	defer c.unlock()
	c.errors[corrupt]++
	s.report(i, corrupt, err)
	r := s.last
	if r == nil || nameOf(r.segment) != nameOf(i) {
		return
	}
	for _, p := range slices.Clone(r.pieces) {
		if p.name == nameOf(i) && p.from < r.end {
			c.failures[p.pieceKey] = &failure{
				segment: i, err: err, cause: corrupt, shown: true, asked: now, retry: now.Add(maxPause),
			}
			c.discard(p)
		}
	}
	c.admit(now)
}
