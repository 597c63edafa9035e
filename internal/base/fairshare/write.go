package fairshare

import (
	"context"
	"time"
)

// Write is a Produce request in flight. Done or Drop must end it. Further calls do nothing, as do those on nil.
type Write struct {
	s     *Scheduler
	leaf  *node
	cost  float64
	began time.Time
	// deliveredBefore is window.delivered at that time.
	deliveredBefore float64
	// inFlight: it takes room in the window.
	light, inFlight, ended bool
}

// AdmitWrite waits until a Produce request may begin. It returns the error of ctx if that ends first.
func (s *Scheduler) AdmitWrite(ctx context.Context, f *Flow, c Cost) (*Write, error) {
	if s == nil {
		return nil, nil //nolint:nilnil // a nil Write is usable
	}
	w := &Write{s: s, cost: c.ofWrite()}
	if err := w.ask(f, c.Bytes).wait(ctx); err != nil {
		return nil, err
	}
	return w, nil
}

// ask returns nil if the write has begun, or else its place in the queue.
func (w *Write) ask(f *Flow, bytes int) *waiter {
	s, window := w.s, w.s.writes
	now := s.lock()
	defer s.mu.Unlock()

	s.produced.add(float64(bytes))
	window.expire(now)
	w.leaf = s.clients.leaf(window.flows, f)
	s.clients.charge(w.leaf, w.cost)
	w.light = !s.clientsExempt && window.hasRoomForLight(w.leaf, w.cost) && s.clients.chargeLight(w.leaf, w.cost)

	if w.light || s.clientsExempt || (window.waiting == 0 && window.hasRoom(w.cost)) {
		window.begin(w, now)
		return nil
	}
	return window.join(w.leaf, w.cost, func(now time.Time) { window.begin(w, now) }, now)
}

// Light reports whether the write is of a flow with a small share of the node. Each queue serves such writes first.
func (w *Write) Light() bool { return w != nil && w.light }

// Done ends a write that was carried out. Its latency tells how busy the cluster is.
func (w *Write) Done() { w.end(true) }

// Drop ends a write that has failed, or that waits for something else than the disks.
func (w *Write) Drop() { w.end(false) }

func (w *Write) end(done bool) {
	if w == nil {
		return
	}
	s := w.s
	now := s.lock()
	defer s.mu.Unlock()
	if w.ended {
		return
	}
	w.ended = true

	if done {
		s.writes.complete(w, now)
		s.delay.add(w.began, now)
	}
	s.writes.end(w)
	s.writes.dispatch(now)
}
