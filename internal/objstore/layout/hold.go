package layout

import (
	"context"
	"fmt"
	"sync"
	"time"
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
	began time.Time
	// requested: a caller waits for the upload, so the next restore point does not end the capture.
	requested bool
	// ready is closed when capture, err and at are set. at is the date of the capture.
	ready   chan struct{}
	capture Capture
	err     error
	at      time.Time
}

// capture asks for the state of a group. The caller must end the hold.
func (m *Manager) capture(l Led, requested bool) *hold {
	h := &hold{began: time.Now(), requested: requested, ready: make(chan struct{})}
	m.holds.mu.Lock()
	m.holds.all[h] = true
	m.holds.mu.Unlock()
	m.opt.RaftGroups.Capture(l, func(c Capture, err error) {
		at := m.opt.Wall()
		m.holds.mu.Lock()
		wanted := m.holds.all[h]
		if wanted {
			h.capture, h.err, h.at = c, err, at
			close(h.ready)
		}
		m.holds.mu.Unlock()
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
		return fmt.Errorf("%w: %w", errLocal, h.err)
	}
	return nil
}

// end ends a hold. It has no effect on one that has ended.
func (m *Manager) end(h *hold) {
	m.holds.mu.Lock()
	if m.holds.all[h] && h.capture == nil && h.err == nil {
		h.err = ErrReleased
		close(h.ready)
	}
	delete(m.holds.all, h)
	c := h.capture
	m.holds.mu.Unlock()
	if c != nil {
		c.Release()
	}
}

// release ends the holds for which ends returns true (rule P8).
func (m *Manager) release(ends func(*hold) bool) {
	var all []*hold
	m.holds.mu.Lock()
	for h := range m.holds.all {
		if ends(h) {
			all = append(all, h)
		}
	}
	m.holds.mu.Unlock()
	for _, h := range all {
		m.end(h)
	}
}
