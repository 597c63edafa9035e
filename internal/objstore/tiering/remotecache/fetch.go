package remotecache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/objstore/bucket"
	"chronik/internal/storage/segment"
)

const (
	// maxIndexFetches is the number of indexes that are fetched at the same time.
	maxIndexFetches = 16
	// indexCost is the memory that an index needs in addition to its entries.
	indexCost = 256
	// firstTimeout ends the first request for a piece. Later ones get up to four times as long, for a very slow store.
	firstTimeout = 30 * time.Second
)

var errCopying = errors.New("the segment is still being copied into the folder of this topic")

// index is the index of a segment, or its fetch.
type index struct {
	asked time.Time
	// done is closed when the fetch has set ready or err.
	done  chan struct{}
	ready *segment.Index
	err   error
}

// index returns the index of a segment, and begins to fetch a missing one. It returns nil during a pause. The error is
// that of pause. The lock is held.
func (c *Cache) index(s *Stream, i segment.Info, now time.Time) (*index, error) {
	at := s.keyOf(i, theIndex)
	paused, err := c.pause(at, now)
	x := c.indexes[at]
	switch {
	case x != nil:
		x.asked = now
		return x, err
	case c.life.Err() != nil:
		return nil, errClosed
	case paused:
		return nil, err
	}
	x = &index{asked: now, done: make(chan struct{})}
	c.indexes[at] = x
	timeout := c.timeout(at)
	c.fetches.Go(func() { c.fetchIndex(at, i, x, timeout) })
	return x, err
}

func (c *Cache) fetchIndex(at pieceKey, i segment.Info, x *index, timeout time.Duration) {
	began := time.Now()
	c.indexSlots <- struct{}{}
	ctx, cancel := limited(c.life, timeout)
	var got *segment.Index
	err := c.request(ctx, at.stream, i, 0, func(from Origin) (err error) {
		got, err = from.SegmentIndex(ctx, at.stream.group, i)
		return err
	})
	cancel()
	<-c.indexSlots

	c.mu.Lock()
	defer c.unlock()
	x.ready, x.err, x.asked = got, err, time.Now()
	close(x.done)
	c.ended(at, i, began, err)
	c.wakeSoon(at.stream)
	if err != nil {
		delete(c.indexes, at)
		return
	}
	c.indexBytes += got.Bytes() + indexCost
	c.makeRoom(1, x.asked, func(r *reader) bool { return r.isQuiet(x.asked) })
}

// removeIndexes removes the indexes that were last used before a time, until enough is true. The lock is held.
func (c *Cache) removeIndexes(before time.Time, enough func() bool) {
	for at, x := range c.indexes {
		if enough() {
			return
		}
		if x.ready != nil && !x.asked.After(before) {
			c.indexBytes -= x.ready.Bytes() + indexCost
			delete(c.indexes, at)
		}
	}
}

// fetchPiece begins the fetch of a new piece. It ends early only if no reader holds the piece. The lock is held.
func (c *Cache) fetchPiece(p *piece) {
	var wanted context.Context
	wanted, p.cancel = context.WithCancel(c.life)
	if wanted.Err() != nil {
		return // Close may be waiting
	}
	timeout := c.timeout(p.pieceKey)
	p.users++
	c.fetches.Go(func() {
		if c.opt.Yield != nil {
			_ = c.opt.Yield(wanted, int(p.to-p.from)) // after the end of wanted, the request fails, too
		}
		began, data := time.Now(), bytepool.Get(int(p.to-p.from))
		ctx, cancel := limited(wanted, timeout)
		defer cancel()
		err := c.request(ctx, p.stream, p.segment, len(data), func(from Origin) error {
			return from.ReadSegment(ctx, p.stream.group, p.segment, data, p.from)
		})
		c.fetched(p, data, began, err)
	})
}

// fetched ends the fetch of a piece.
func (c *Cache) fetched(p *piece, data []byte, began time.Time, err error) {
	c.mu.Lock()
	defer c.unlock()
	if p.readers > 0 {
		c.ended(p.pieceKey, p.segment, began, err)
	}
	for _, r := range p.stream.readers {
		if !r.answered && !r.inLine {
			c.wakeSoon(p.stream)
		}
	}
	if err == nil {
		p.data = data
	} else {
		bytepool.Put(data)
		c.discard(p)
	}
	c.release(p)
	c.admit(time.Now())
}

// timeout returns the time for the next request for a key. The lock is held.
func (c *Cache) timeout(at pieceKey) time.Duration {
	if f := c.failures[at]; f != nil {
		return firstTimeout * time.Duration(1+min(f.timeouts, 3))
	}
	return firstTimeout
}

func limited(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, timeout,
		fmt.Errorf("the object store has not answered within %v: %w", timeout, context.DeadlineExceeded))
}

// request calls read, which reads so many bytes of a segment with ctx.
func (c *Cache) request(
	ctx context.Context, s *Stream, i segment.Info, bytes int, read func(Origin) error,
) error {
	if c.opt.Usable != nil {
		if err := c.opt.Usable(); err != nil { // rule S30: another store lacks the object, but has not lost it
			return err
		}
	}
	from, err := c.opt.Origin()
	if err != nil {
		return err
	}
	began := time.Now()
	err = read(from)
	if errors.Is(err, bucket.ErrNotFound) && c.opt.Cloning != nil {
		if c.opt.Cloning(s.group, i) {
			return errCopying
		}
		err = read(from) // the copy may have ended after the first request
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	c.seconds.Observe(time.Since(began).Seconds())
	c.fetchedBytes.Add(int64(bytes))
	return nil
}
