package fairshare

import (
	"context"
	"time"
)

// waiter is work that waits for its turn.
type waiter struct {
	queue *queue
	leaf  *node
	cost  float64
	ready chan struct{}
	// begin is called under the lock when the turn has come.
	begin func(now time.Time)
	// granted is set under the lock, before ready is closed.
	granted bool
}

// cancel leaves the queue. It reports whether the turn was still waiting.
func (t *waiter) cancel() bool {
	q := t.queue
	now := q.s.lock()
	defer q.s.mu.Unlock()
	if t.granted {
		return false
	}

	dequeue(q.flows, t)
	q.waiting--
	q.dispatch(now)
	return true
}

// wait returns nil when the work may begin, or the error of ctx. A nil waiter does not wait.
func (t *waiter) wait(ctx context.Context) error {
	if t == nil {
		return nil
	}
	select {
	case <-t.ready:
	case <-ctx.Done():
		if t.cancel() {
			return ctx.Err()
		}
	}
	return nil
}

// queue is a hierarchical fair queue in front of a limit. Scheduler.mu guards it.
type queue struct {
	s     *Scheduler
	flows *node
	// delay returns 0 if the limit admits work now, or else the time after which to ask again.
	delay func(leaf *node, cost float64, now time.Time) time.Duration

	waiting int
	// waited is the total time in which work has waited.
	waited time.Duration
	timer  *time.Timer
	wakeAt time.Time // zero: the timer does not run
}

// join queues work.
func (q *queue) join(leaf *node, cost float64, begin func(time.Time), now time.Time) *waiter {
	t := &waiter{queue: q, leaf: leaf, cost: cost, begin: begin, ready: make(chan struct{})}
	enqueue(q.flows, t)
	q.waiting++
	q.dispatch(now)
	return t
}

// dispatch gives the turns that are due, and sets the timer for the next one.
func (q *queue) dispatch(now time.Time) {
	for t := q.flows.next(); t != nil; t = q.flows.next() {
		if d := q.delay(t.leaf, t.cost, now); d > 0 {
			q.wakeIn(d, now)
			return
		}
		t.begin(now)
		q.release(t)
	}

	if !q.wakeAt.IsZero() {
		q.timer.Stop()
		q.wakeAt = time.Time{}
	}
}

// release ends the wait of a turn.
func (q *queue) release(t *waiter) {
	dequeue(q.flows, t)
	q.waiting--
	t.granted = true
	close(t.ready)
}

func (q *queue) wakeIn(d time.Duration, now time.Time) {
	at := now.Add(d)
	if !q.wakeAt.IsZero() && !at.Before(q.wakeAt) {
		return
	}

	q.wakeAt = at
	if q.timer != nil {
		q.timer.Reset(d)
		return
	}
	q.timer = time.AfterFunc(d, func() {
		now := q.s.lock()
		defer q.s.mu.Unlock()
		q.wakeAt = time.Time{}
		q.dispatch(now)
	})
}
