package scheduler

import (
	"context"
	"fmt"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/layout"
)

// holds has the captures that have not ended. It has a lock of its own, because apply workers take it.
type holds struct {
	mu  sync.Mutex
	all map[*hold]bool
}

// has reports whether a hold has not ended.
func (hs *holds) has(h *hold) bool {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return hs.all[h]
}

// hold is a capture that was asked for. It may end before it has arrived.
type hold struct {
	of    Led
	began time.Time
	// requested: a caller waits for the upload, so the next recovery point does not end the capture.
	requested bool
	// ready is closed when capture, err and at are set. at is the date of the capture.
	ready   chan struct{}
	capture Capture
	err     error
	at      time.Time
	// ticket is the Fence's name of the same moment.
	ticket uint64
}

// capture asks for the state of a group. The caller must end the hold.
func (s *Scheduler) capture(l Led, requested bool) *hold {
	h := &hold{of: l, began: time.Now(), requested: requested, ready: make(chan struct{})}
	s.holds.mu.Lock()
	s.holds.all[h] = true
	s.holds.mu.Unlock()
	s.opt.RaftGroups.Capture(l, func(c Capture, err error) {
		at, ticket := s.opt.Wall(), s.opt.Fence.Ticket()
		s.holds.mu.Lock()
		wanted := s.holds.all[h]
		if wanted {
			h.capture = c
			h.err = err
			h.at, h.ticket = at, ticket
			close(h.ready)
		}
		s.holds.mu.Unlock()
		if !wanted && err == nil {
			c.Release()
		}
	})
	return h
}

// wait waits for the capture.
func (h *hold) wait(ctx context.Context) error {
	select {
	case <-h.ready:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if h.err != nil {
		return fmt.Errorf("%w: %w", layout.ErrLocal, h.err)
	}
	return nil
}

// end ends a hold. It has no effect on one that has ended.
func (s *Scheduler) end(h *hold) {
	s.holds.mu.Lock()
	if s.holds.all[h] && h.capture == nil && h.err == nil {
		h.err = layout.ErrReleased
		close(h.ready)
	}
	delete(s.holds.all, h)
	c := h.capture
	s.holds.mu.Unlock()
	if c != nil {
		c.Release()
	}
}

// release ends the holds for which ends returns true (rule P8).
func (s *Scheduler) release(ends func(*hold) bool) {
	var all []*hold
	s.holds.mu.Lock()
	for h := range s.holds.all {
		if ends(h) {
			all = append(all, h)
		}
	}
	s.holds.mu.Unlock()
	for _, h := range all {
		s.end(h)
	}
}

// releaseDeposed ends the older holds of the groups that this node did not lead at a time. Their uploads store a draft,
// which the next leader continues. A young hold stays, so that a short upload still completes its recovery point.
func (s *Scheduler) releaseDeposed(led []Led, at time.Time) {
	terms := make(map[ident.RaftGroupID]ident.Term, len(led))
	for _, l := range led {
		terms[l.RaftGroup] = l.Term
	}
	s.release(func(h *hold) bool { return terms[h.of.RaftGroup] != h.of.Term && at.Sub(h.began) > lookEvery })
}
