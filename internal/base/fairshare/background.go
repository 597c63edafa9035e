package fairshare

import (
	"context"
	"math"
	"time"
)

const (
	// restAfter is the time without a request after which a kind of background work has ended.
	restAfter = 10 * time.Second
	// doubleEvery is the time after which the floor of Endless work doubles.
	doubleEvery = 10 * time.Minute
	// maxDoublings takes the least floor beyond the speed of any disk.
	maxDoublings = 20
	// heldFor is the time after a wait for which work counts as held back.
	heldFor = 2 * time.Second
)

// Kind describes a kind of background work.
type Kind struct {
	// Name is what operators see: "snapshots".
	Name string
	// Floor is the rate in bytes a second that the work gets in any case.
	Floor int64
	// Ahead raises the floor to this multiple of the rate at which clients produce, for work that must catch up.
	Ahead float64
	// Endless doubles the floor every ten minutes without a break, so that the work cannot fall behind for ever.
	Endless bool
	// Recovery marks the work that SpeedUp exempts.
	Recovery bool
	// ForClients marks reads that consumers cause. They may delay writes only as much as a catch-up read.
	ForClients bool
}

// Work is the way of one kind of background work into the Scheduler. A nil Work delays nothing.
type Work struct {
	s    *Scheduler
	kind Kind
	// leaf has the work's turns. Its use is the time that its pieces take at its floor, and is never forgotten.
	leaf *node

	// Scheduler.mu guards the rest. began is the first request since a break, and activeAt the last moment at which the
	// work has asked or waited.
	began, activeAt time.Time
	// waitedAt is the last turn for which it had to wait.
	waitedAt time.Time
	rate     meter
	// longRate is the rate of about the last minute, which has several pieces even at the least floor.
	longRate float64
}

// Background adds a kind of background work. While it has to wait, all kinds share in proportion to their floors.
func (s *Scheduler) Background(kind Kind) *Work {
	if s == nil {
		return nil
	}
	w := &Work{s: s, kind: kind}
	s.mu.Lock()
	defer s.mu.Unlock()
	w.leaf = s.works.child(s.background.flows, key{number: uint64(len(s.kinds))})
	s.kinds = append(s.kinds, w)
	return w
}

// firstFloor is floor before it has doubled.
func (w *Work) firstFloor() float64 {
	return max(float64(w.kind.Floor), w.kind.Ahead*w.s.produced.perSecond, leastRate)
}

// floor returns the rate that the work gets in any case.
func (w *Work) floor() float64 {
	if !w.kind.Endless {
		return w.firstFloor()
	}
	return w.firstFloor() * math.Exp2(min(float64(w.activeAt.Sub(w.began)/doubleEvery), maxDoublings))
}

// measure ends a step that took so long.
func (w *Work) measure(took time.Duration, now time.Time) {
	w.rate.step(took)
	w.longRate += (w.rate.last - w.longRate) * weight(took, time.Minute)
	if w.leaf.waits() {
		w.activeAt = now
	}
}

// backgroundFloor is the sum of the floors of the work that goes on. A doubled floor counts only as far as its work may
// use it, because the other kinds would get the rest.
func (s *Scheduler) backgroundFloor() (sum float64) {
	for _, w := range s.kinds {
		if s.steppedAt.Sub(w.activeAt) < memory && !w.isExempt(s.steppedAt) {
			sum += min(w.floor(), max(w.firstFloor(), 2*w.longRate))
		}
	}
	return sum
}

// backgroundTarget is the queueing delay that the work which goes on may add. A recovery takes precedence.
func (s *Scheduler) backgroundTarget() time.Duration {
	target := targetDelay
	for _, w := range s.kinds {
		switch {
		case s.steppedAt.Sub(w.activeAt) >= memory:
		case w.kind.Recovery:
			return targetDelay
		case w.kind.ForClients && !s.clientsExempt:
			target = clientDelay
		}
	}
	return target
}

// ask asks for a turn to read, write or send so many bytes. It returns nil if the work may begin at once.
func (w *Work) ask(bytes int) *waiter {
	if w == nil {
		return nil
	}
	s, cost := w.s, float64(bytes)
	now := s.lock()
	defer s.mu.Unlock()

	if now.Sub(w.activeAt) > restAfter {
		w.began = now
	}
	w.activeAt = now
	w.rate.add(cost)
	if w.isExempt(now) {
		return nil
	}

	// Work saves nothing up while it does not wait.
	if !w.leaf.waits() {
		s.works.charge(w.leaf, max(s.workClock-w.leaf.use, 0))
	}
	return s.background.ask(w.leaf, cost, now, func(at time.Time) {
		if at.After(now) {
			w.waitedAt = at
		}
		w.begin(cost)
	})
}

// begin charges a piece, as in start-time fair queueing. With a use that fades, a piece that takes longer than memory
// would count too little, and the other kinds would get less than their floors.
func (w *Work) begin(cost float64) {
	s := w.s
	s.workClock = max(s.workClock, w.leaf.use)
	s.works.charge(w.leaf, cost/w.floor())
}

func (w *Work) isExempt(now time.Time) bool { return w.kind.Recovery && now.Before(w.s.speedUpUntil) }

// Wait returns when so many bytes may be read, written or sent, or with the error of ctx.
func (w *Work) Wait(ctx context.Context, bytes int) error { return w.ask(bytes).wait(ctx) }

// Guaranteed returns the rate in bytes a second on which the work can count, or 0 if it has no limit now.
func (w *Work) Guaranteed() int64 {
	if w == nil {
		return 0
	}
	s := w.s
	now := s.lock()
	defer s.mu.Unlock()
	if s.background.isOpen() || w.isExempt(now) {
		return 0
	}
	return int64(w.floor())
}

// IsHeldBack reports whether the work waits for a turn, or has waited lately.
func (w *Work) IsHeldBack() bool {
	if w == nil {
		return false
	}
	now := w.s.lock()
	defer w.s.mu.Unlock()
	return w.leaf.waits() || now.Sub(w.waitedAt) < heldFor
}

// SpeedUp exempts Recovery work from all limits for a time, which replaces that of an earlier call.
func (s *Scheduler) SpeedUp(d time.Duration) {
	now := s.lock()
	defer s.mu.Unlock()
	s.speedUpUntil = now.Add(d)
	for _, w := range s.kinds {
		for w.isExempt(now) && len(w.leaf.turns) > 0 {
			s.background.release(w.leaf.turns[0])
		}
	}
	s.background.dispatch(now)
}

// SpeedUpLeft returns the time until the end of a SpeedUp, or 0.
func (s *Scheduler) SpeedUpLeft() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(time.Until(s.speedUpUntil), 0)
}
