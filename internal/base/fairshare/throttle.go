package fairshare

import (
	"math"
	"time"
)

const (
	// burst is how much of its rate a throttle may save up. It covers a timer that is late.
	burst = 8 * time.Millisecond
	// leastPause is the shortest time between two rounds of turns.
	leastPause = time.Millisecond
	// smoothing is the time constant of a measured rate.
	smoothing = 300 * time.Millisecond
	// openAfter is the time without a wait after which a throttle has no limit.
	openAfter = 3 * time.Second
	// leastRate is the lowest limit. With less, transfers would end for lack of progress.
	leastRate = 64 << 10
	// A limit of typicalRate has an additive increase of this part of itself.
	typicalRate, additiveIncrease = 32 << 20, 0.02
	// decrease is the factor for a limit in a congested step.
	decrease = 0.8
	// nearFloor is the multiple of its floor up to which work has hardly anything to give.
	nearFloor = 1.25
)

// throttle is a token bucket for work that gives way to producers.
type throttle struct {
	queue
	// floor returns the rate below which the limit never falls.
	floor func() float64

	// limit is the cost that may begin each second. It is +Inf while the throttle is open.
	limit float64
	// debt is the cost that has begun ahead of the limit, as of paidAt.
	debt   float64
	paidAt time.Time
	rate   meter
	// heldAt is when work last had to wait for the limit, and loweredAt when that last fell.
	heldAt, loweredAt time.Time
}

func newThrottle(s *Scheduler, flows *node, floor func() float64) *throttle {
	t := &throttle{floor: floor, limit: math.Inf(1)}
	t.queue = queue{s: s, flows: flows, delay: t.debtTime}
	return t
}

func (t *throttle) isOpen() bool { return math.IsInf(t.limit, 1) }

// ask returns nil if work has begun, or else its place in the queue. begun is called when it begins.
func (t *throttle) ask(leaf *node, cost float64, now time.Time, begun func(time.Time)) *waiter {
	begin := func(now time.Time) {
		t.debt += cost
		t.rate.add(cost)
		begun(now)
	}
	if t.waiting > 0 || t.debtTime(leaf, cost, now) > 0 {
		return t.join(leaf, cost, begin, now)
	}
	begin(now)
	return nil
}

func (t *throttle) debtTime(_ *node, _ float64, now time.Time) time.Duration {
	t.pay(now)
	if t.debt <= 0 {
		return 0
	}
	t.heldAt = now
	// The limit may rise meanwhile.
	return min(max(time.Duration(t.debt/t.limit*float64(time.Second)), leastPause), controlStep)
}

func (t *throttle) pay(now time.Time) {
	if t.isOpen() {
		t.debt = 0
	} else {
		t.debt = max(t.debt-t.limit*now.Sub(t.paidAt).Seconds(), -t.limit*burst.Seconds())
	}
	t.paidAt = now
}

// measure ends a step that took so long.
func (t *throttle) measure(took time.Duration, now time.Time) {
	t.pay(now)
	t.rate.step(took)
	if now.Sub(t.heldAt) > openAfter && now.Sub(t.loweredAt) > openAfter {
		t.limit = math.Inf(1)
	}
	t.limit = max(t.limit, t.least())
}

func (t *throttle) least() float64 { return max(t.floor(), leastRate) }

// wasHeld reports whether the limit has delayed work in the last steps.
func (t *throttle) wasHeld(now time.Time) bool { return now.Sub(t.heldAt) < 3*controlStep }

// inUse returns the part of the limit that work uses.
func (t *throttle) inUse(now time.Time) float64 {
	if t.wasHeld(now) {
		return t.limit
	}
	return min(t.limit, t.rate.perSecond)
}

// slowDown lowers the limit. It returns false if the work has nothing left to give.
func (t *throttle) slowDown(now time.Time) bool {
	from, least := t.inUse(now), t.least()
	if from <= least {
		return false
	}

	t.limit = max(from*decrease, least)
	t.loweredAt = now
	return true
}

// speedUp raises a limit that delays work, by a part of itself and by a step that grows only with its square root. The
// step lets nodes that share a disk or a follower converge to equal limits.
func (t *throttle) speedUp(part float64, now time.Time) {
	// A throttle may have opened since it held work. Zero times its infinite limit is NaN, which would admit nothing.
	if t.wasHeld(now) && !t.isOpen() {
		t.limit += part*t.limit + additiveIncrease*math.Sqrt(t.limit*typicalRate)
	}
}

// meter measures a rate.
type meter struct {
	sum float64 // of the present step
	// last is the rate of the last step, and perSecond the smoothed one.
	last, perSecond float64
}

func (m *meter) add(n float64) { m.sum += n }

func (m *meter) step(took time.Duration) {
	m.last = m.sum / took.Seconds()
	m.sum = 0
	m.perSecond += (m.last - m.perSecond) * weight(took, smoothing)
}

// weight is that of a sample of some duration in a moving average with a time constant.
func weight(sample, constant time.Duration) float64 {
	return 1 - math.Exp(-float64(sample)/float64(constant))
}
