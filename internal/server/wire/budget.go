package wire

import (
	"slices"
	"sync"
	"time"
)

// Budget limits memory in bytes: of the requests in progress on the node, or of its responses. Those that find too
// little free memory wait in a queue and are served in order. A nil Budget does not limit.
type Budget struct {
	mu      sync.Mutex
	limit   int64
	used    int64 // may exceed limit: add never waits
	waiters []*budgetWaiter
}

type budgetWaiter struct {
	n       int64
	granted chan struct{}
}

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int64) *Budget { return &Budget{limit: limit} }

// Used returns the bytes that are taken.
func (q *Budget) Used() int64 {
	if q == nil {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.used
}

// acquireNudging takes n bytes and waits until they are free. Meanwhile it calls nudge from time to time. It returns
// false if stop is closed first. A request for more than the whole limit waits until all other bytes are released.
func (q *Budget) acquireNudging(n int64, stop <-chan struct{}, nudge func()) bool {
	if q == nil {
		return true
	}
	q.mu.Lock()
	if len(q.waiters) == 0 && q.fits(n) {
		q.used += n
		q.mu.Unlock()
		return true
	}
	w := &budgetWaiter{n, make(chan struct{})}
	q.waiters = append(q.waiters, w)
	q.mu.Unlock()
	if q.wait(w, stop, nudge) {
		return true
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.waiters, w); i >= 0 {
		q.waiters = slices.Delete(q.waiters, i, i+1)
	} else {
		q.used -= n // granted meanwhile
	}
	q.grant() // the next waiters may fit
	return false
}

// wait returns true when w has its bytes, and false if stop is closed first.
func (q *Budget) wait(w *budgetWaiter, stop <-chan struct{}, nudge func()) bool {
	var tick <-chan time.Time
	if nudge != nil {
		t := time.NewTicker(stallCheckInterval)
		defer t.Stop()
		tick = t.C
	}
	for {
		select {
		case <-w.granted:
			return true
		case <-tick:
			nudge()
		case <-stop:
			return false
		}
	}
}

func (q *Budget) fits(n int64) bool { return q.used+n <= q.limit || q.used <= 0 }

// available returns the free bytes, or 0 if others wait for them.
func (q *Budget) available() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiters) > 0 {
		return 0
	}
	return q.limit - q.used
}

// share takes up to want bytes without waiting, and at most the number that most returns for the free bytes. It
// returns 0 if there are too few. A caller that has waited passes the other waiters, and gives back its granted bytes.
func (q *Budget) share(want, granted int64, most func(free int64) int64) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.grant()
	q.used -= granted
	if (granted == 0 && len(q.waiters) > 0) || !q.fits(min(want, minRoom)) {
		return 0
	}

	free := q.limit - q.used
	n := min(want, most(free), max(free, minRoom))
	if n < min(want, minBuffer) {
		return 0
	}
	q.used += n
	return n
}

// takeAbove takes n bytes if at least floor bytes stay free.
func (q *Budget) takeAbove(n, floor int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.limit-q.used-n < floor {
		return false
	}
	q.used += n
	return true
}

// add takes n bytes without waiting: for small requests, and for bytes that are already in memory.
func (q *Budget) add(n int64) {
	if q == nil {
		return
	}
	q.mu.Lock()
	q.used += n
	q.mu.Unlock()
}

// release gives n bytes back.
func (q *Budget) release(n int64) {
	if q == nil || n == 0 {
		return
	}
	q.mu.Lock()
	q.used -= n
	q.grant()
	q.mu.Unlock()
}

// grant gives waiters their bytes, in order, while they fit.
func (q *Budget) grant() {
	for len(q.waiters) > 0 && q.fits(q.waiters[0].n) {
		w := q.waiters[0]
		q.waiters[0] = nil
		q.waiters = q.waiters[1:]
		q.used += w.n
		close(w.granted)
	}
}
