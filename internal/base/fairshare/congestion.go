package fairshare

import (
	"math"
	"time"
)

const (
	// controlStep is the time between two changes of the throttles.
	controlStep = 50 * time.Millisecond
	// targetDelay is the queueing delay that background work may add to writes. Other clients may add clientDelay:
	// their work restores no copies.
	targetDelay, clientDelay = 25 * time.Millisecond, 8 * time.Millisecond
	// fastIncrease is the part by which a limit rises in a step with less than half of that delay.
	fastIncrease = 0.05
	// producersGoneAfter is the time without a write after which the limits rise at each step.
	producersGoneAfter = time.Second
	// baseTime is the time constant of the base delay.
	baseTime = 2 * time.Second
	// unknownDelay takes the throttles to their floors at once, to measure the first base delay.
	unknownDelay = time.Duration(-1 << 63)
)

// delayMeter measures the queueing delay of writes as LEDBAT does: their latency above a base delay. No write ever
// waits because of it.
type delayMeter struct {
	// base is the mean latency while all throttled work is near its floor, and deviation its mean deviation. Both are
	// in seconds, as of sampledAt.
	base, deviation float64
	sampledAt       time.Time
	// heardAt is the end of the last write. Writes that began before ignoreBefore say nothing about the present limits.
	heardAt, ignoreBefore time.Time

	// These are of the present step.
	writes int
	total  time.Duration
}

func (m *delayMeter) add(began, now time.Time) {
	m.heardAt = now
	if !began.Before(m.ignoreBefore) {
		m.writes++
		m.total += now.Sub(began)
	}
}

// step returns the queueing delay of a step, or false if it had no writes.
func (m *delayMeter) step(nearFloors bool, now time.Time) (time.Duration, bool) {
	if m.writes == 0 {
		return 0, false
	}
	latency := m.total.Seconds() / float64(m.writes)
	m.writes, m.total = 0, 0
	if !nearFloors && latency < m.base/2 && latency > clientDelay.Seconds() {
		*m = delayMeter{heardAt: m.heardAt} // a load has ended, and the throttled work would pass for the base delay
	}
	if m.sampledAt.IsZero() {
		// It is unknown whether work that has never been slowed causes the first latency.
		if !nearFloors && m.ignoreBefore.IsZero() && latency > targetDelay.Seconds() {
			return unknownDelay, true
		}
		m.base = latency
	}

	// A single sample after a pause may be an outlier.
	excess, w := latency-m.base, min(weight(now.Sub(m.sampledAt), baseTime), 0.25)
	m.sampledAt = now
	switch {
	case nearFloors:
		m.base += w * excess
		m.deviation += w * (math.Abs(excess) - m.deviation)
	case excess < -m.deviation: // the base delay was measured beside a load that has ended
		m.base += w * excess
		m.deviation -= w * m.deviation
	}
	return time.Duration((excess - m.deviation) * float64(time.Second)), true
}

// control ends a step: it lowers the limits of the throttles if writes are congested, and raises them otherwise.
func (s *Scheduler) control(now time.Time) {
	took := now.Sub(s.steppedAt)
	s.steppedAt = now
	s.clients.advance(now)
	s.senders.advance(now)
	s.produced.step(took)
	for _, w := range s.kinds {
		w.measure(took, now)
	}

	throttles, nearFloors := [...]*throttle{s.refused, s.backlog, s.background}, true
	for _, t := range throttles {
		t.measure(took, now)
		nearFloors = nearFloors && t.inUse(now) <= nearFloor*t.least()
	}

	isFirst := s.delay.sampledAt.IsZero()
	delay, measured := s.delay.step(nearFloors, now)
	for _, t := range throttles {
		target := clientDelay
		if t == s.background {
			target = s.backgroundTarget()
		}

		switch {
		case s.clientsExempt && t != s.background, isFirst && measured && delay != unknownDelay:
			t.limit = math.Inf(1)
		case delay == unknownDelay:
			t.limit, t.loweredAt = t.least(), now
			s.delay.ignoreBefore = now.Add(smoothing)
		case delay > target || s.writes.waiting > 0: // the window hides the delay of the writes in its queue
			if t.slowDown(now) {
				s.delay.ignoreBefore = now
			}
		case measured && delay < target/2, now.Sub(s.delay.heardAt) > producersGoneAfter:
			t.speedUp(fastIncrease, now)
		case measured:
			t.speedUp(0, now)
		}
		t.dispatch(now)
	}
}
