package fairshare

import "time"

const (
	// queueTime is how long writes may queue behind the window, on top of two round trips of at most longestRoundTrip.
	queueTime, longestRoundTrip = 500 * time.Millisecond, time.Second
	// firstWindow is the window of a node that has not been overloaded, and leastWindow the smallest one.
	firstWindow, leastWindow = 16 << 20, 1 << 20
	// stuckAfter is the number of target latencies after which a write leaves the window. It waits for something else,
	// perhaps for a majority.
	stuckAfter = 4
	// If all writes exceed the target latency for drainAfter round trips, the window drains half of its queue. If they
	// still do after remeasureAfter, no queue is the cause, but a slower disk or link.
	drainAfter, remeasureAfter = 2, 8
	// slack is the excess that does not count for that. With it, the steps alone keep the window above firstWindow.
	slack = queueTime / 25
	// overcommit is the multiple of the window up to which flows get their shares while others hold more than theirs.
	// Each level of flows has overcommitStep less, so that no single child uses up that of its parent.
	overcommit, overcommitStep = 3.0, 0.5
)

// window bounds the cost of the writes in flight, like a congestion window. A fixed bound that suits a fast disk is a
// queue of a minute for a slow one: all requests time out and are sent again, and the queue never ends.
//
// It doubles with each round trip in which it is used and writes are quick. After a write that has exceeded the target
// latency, it is what the node has completed in that time. So it always holds enough to keep the slowest resource busy.
type window struct {
	queue
	limit float64
	// writes are those in flight, oldest first. Ended ones are removed when they are at the head.
	writes []*Write
	// delivered is the cost of all completed writes, and roundTrip the shortest latency since it was remeasured.
	delivered float64
	roundTrip time.Duration
	// slowRounds counts the consecutive round trips without a write within the target. The last one ended at roundEnd.
	slowRounds int
	roundEnd   time.Time
}

func newWindow(s *Scheduler, flows *node) *window {
	w := &window{limit: firstWindow}
	w.queue = queue{s: s, flows: flows, delay: func(leaf *node, cost float64, now time.Time) time.Duration {
		w.expire(now)
		if s.clientsExempt || w.hasRoom(cost) || w.hasShare(leaf, cost) {
			return 0
		}
		return queueTime / 2 // a write that ends dispatches sooner, but all may be stuck
	}}
	return w
}

func (w *window) target() time.Duration { return queueTime + 2*min(w.roundTrip, longestRoundTrip) }

// hasRoom reports whether a write fits. One that exceeds the limit waits until it is the only one.
func (w *window) hasRoom(cost float64) bool {
	return w.flows.inFlight+cost <= w.limit || w.flows.inFlight == 0
}

// hasShare reports whether a write fits into the fair share of its flow, at any level. So writes that wait for a
// coordinator or a majority keep only their own flow waiting.
func (w *window) hasShare(leaf *node, cost float64) bool {
	share, most := w.limit, overcommit
	for _, n := range leaf.path() {
		if n.parent.inFlight+cost > most*share {
			return false
		}
		siblings := n.parent.active
		if n.inFlight == 0 {
			siblings++
		}

		share /= float64(siblings)
		if n.inFlight+cost <= share {
			return true
		}
		most -= overcommitStep
	}
	return false
}

// hasRoomForLight reports whether a light write may pass the queue. Those in flight have half a window together. The
// ones of its own flow count twice, so no flow takes the room of the others.
func (w *window) hasRoomForLight(leaf *node, cost float64) bool {
	used, path := w.flows.lightInFlight+cost, leaf.path()
	for _, n := range path {
		used += n.lightInFlight / float64(len(path))
	}
	return used <= w.limit/2+leastWindow
}

func (w *window) begin(write *Write, now time.Time) {
	write.began = now
	write.deliveredBefore = w.delivered
	w.writes = append(w.writes, write)
	w.count(write, write.cost)
}

func (w *window) count(write *Write, cost float64) {
	write.inFlight = cost > 0
	write.leaf.addInFlight(cost, write.light)
}

func (w *window) end(write *Write) {
	if write.inFlight {
		w.count(write, -write.cost)
	}
}

// expire ends the writes that are stuck.
func (w *window) expire(now time.Time) {
	for len(w.writes) > 0 && (!w.writes[0].inFlight || now.Sub(w.writes[0].began) >= stuckAfter*w.target()) {
		if first := w.writes[0]; first.inFlight && first.deliveredBefore == w.delivered {
			w.limit = leastWindow // the whole node stands still
		}
		w.end(w.writes[0])
		w.writes[0] = nil
		w.writes = w.writes[1:]
	}
}

// complete adapts the limit to a write that was carried out.
func (w *window) complete(write *Write, now time.Time) {
	latency := max(now.Sub(write.began), 1)
	w.measureRoundTrip(write, latency, now)
	w.delivered += write.cost

	gain := float64(w.target()) / float64(latency)
	if gain < 1 {
		// Each round trip also adds a step, so leaders that share a follower converge to equal windows.
		inTarget, step := gain*(w.delivered-write.deliveredBefore), leastWindow+write.cost
		w.limit = min(w.limit+step*min(write.cost/w.limit, 1), inTarget+step)
		if w.slowRounds > drainAfter {
			w.limit = min(w.limit, max(inTarget/2, leastWindow))
		}
		return
	}
	passedQueue := write.light && w.waiting > 0
	if !passedQueue && w.limit < max(firstWindow, 2*w.flows.inFlight) {
		w.limit += min(gain-1, 1) * write.cost
	}
}

func (w *window) measureRoundTrip(write *Write, latency time.Duration, now time.Time) {
	switch {
	case latency <= w.target()+slack || w.roundTrip >= longestRoundTrip:
		w.slowRounds = 0
	case w.slowRounds == 0 || !write.began.Before(w.roundEnd):
		w.slowRounds++
		w.roundEnd = now
	}

	if w.roundTrip == 0 || latency < w.roundTrip || w.slowRounds > remeasureAfter {
		w.roundTrip = latency
		w.slowRounds = 0
	}
}
