package wire

import (
	"slices"
	"sync"
	"time"
)

// Backlog limits the Produce requests in progress on the whole node by time instead of bytes: to as
// many as the node answers in half a second. A limit in bytes that suits a fast disk is a queue of
// a minute for a slow disk: the requests of all producers time out and are sent again, and the
// queue never ends. Further requests wait on their connections, one for each connection. Users take
// turns, and the requests of a user are served in order. So a user with many connections waits in
// its own sockets, and a user that sends little waits for about the target and one turn of the others.
//
// By Little's law, the work in progress is rate times latency. As long as the latency is
// below the target, the limit is above the work in progress and grows with the
// rate. At the node's capacity the limit does not change, and the latency is the target.
//
// A nil Backlog does not limit.
type Backlog struct {
	mu      sync.Mutex
	limit   int64
	used    int64
	ceiling int64
	// lines have the waiting requests of each user. The first one has the next turn.
	lines []*line
	// held are the requests that count, oldest first. Released ones are removed when they are at the head.
	held []*work

	since time.Time // begin of the current step
	done  int64     // bytes released in it
	rates [backlogSteps]float64
	step  int
}

// work is a request that counts.
type work struct {
	n     int64
	began time.Time
	over  bool // released or stuck: it no longer counts
}

type workWaiter struct {
	n       int64
	granted chan *work
}

// line is the waiting requests of a user, oldest first. It is never empty.
type line struct {
	user    string
	waiters []*workWaiter
}

// NewBacklog returns a Backlog that never lets more than ceiling bytes in.
func NewBacklog(ceiling int64) *Backlog {
	return &Backlog{limit: min(backlogFloor, ceiling), ceiling: ceiling}
}

// acquire waits until a user's request of n bytes may begin. It returns nil if stop is closed first. A
// request above the limit waits until it is the only one.
func (b *Backlog) acquire(user string, n int64, stop <-chan struct{}) *work {
	if b == nil {
		return &work{}
	}
	b.mu.Lock()
	now := time.Now()
	b.expire(now)
	if len(b.lines) == 0 && b.fits(n) {
		w := b.admit(n, now)
		b.mu.Unlock()
		return w
	}
	x := &workWaiter{n, make(chan *work, 1)}
	b.join(user, x)
	b.mu.Unlock()
	look := time.NewTicker(backlogStep)
	defer look.Stop()
	for {
		select {
		case w := <-x.granted:
			return w
		case <-look.C: // if all requests are stuck, no release comes
			b.mu.Lock()
			b.expire(time.Now())
			b.mu.Unlock()
		case <-stop:
			b.leave(x)
			return nil
		}
	}
}

// join adds x to the line of its user.
func (b *Backlog) join(user string, x *workWaiter) {
	for _, l := range b.lines {
		if l.user == user {
			l.waiters = append(l.waiters, x)
			return
		}
	}
	b.lines = append(b.lines, &line{user, []*workWaiter{x}})
}

// leave removes x from the line of its user.
func (b *Backlog) leave(x *workWaiter) {
	b.mu.Lock()
	for i, l := range b.lines {
		at := slices.Index(l.waiters, x)
		if at < 0 {
			continue
		}
		if l.waiters = slices.Delete(l.waiters, at, at+1); len(l.waiters) == 0 {
			b.lines = slices.Delete(b.lines, i, i+1)
		}
		b.grant(time.Now()) // the next waiters may fit
		b.mu.Unlock()
		return
	}
	b.mu.Unlock()
	b.drop(<-x.granted) // granted meanwhile
}

func (b *Backlog) fits(n int64) bool { return b.used+n <= b.limit || b.used <= 0 }

func (b *Backlog) admit(n int64, now time.Time) *work {
	w := &work{n: n, began: now}
	b.used += n
	b.held = append(b.held, w)
	return w
}

// grant lets the waiters begin while they fit, one of each user in turn.
func (b *Backlog) grant(now time.Time) {
	for len(b.lines) > 0 && b.fits(b.lines[0].waiters[0].n) {
		l := b.lines[0]
		x := l.waiters[0]
		l.waiters[0] = nil
		l.waiters = l.waiters[1:]
		b.lines[0] = nil
		b.lines = b.lines[1:]
		if len(l.waiters) > 0 {
			b.lines = append(b.lines, l)
		}
		x.granted <- b.admit(x.n, now)
	}
}

// expire removes stuck requests from the count.
func (b *Backlog) expire(now time.Time) {
	for len(b.held) > 0 {
		w := b.held[0]
		if !w.over {
			if now.Sub(w.began) < backlogStuck {
				break
			}
			w.over = true
			b.used -= w.n
		}
		b.held[0] = nil
		b.held = b.held[1:]
	}
	b.grant(now)
}

// release ends a request that was answered.
func (b *Backlog) release(w *work) {
	if b == nil || w == nil {
		return
	}
	b.mu.Lock()
	now := time.Now()
	b.done += w.n
	b.measure(now)
	b.end(w, now)
	b.mu.Unlock()
}

// drop ends a request that was not carried out. It does not count for the rate.
func (b *Backlog) drop(w *work) {
	if b == nil || w == nil {
		return
	}
	b.mu.Lock()
	b.end(w, time.Now())
	b.mu.Unlock()
}

func (b *Backlog) end(w *work, now time.Time) {
	if !w.over {
		w.over = true
		b.used -= w.n
	}
	b.expire(now)
}

// measure sets the limit by the best of the last rates.
func (b *Backlog) measure(now time.Time) {
	if b.since.IsZero() {
		b.since = now
	}
	took := now.Sub(b.since)
	if took < backlogStep {
		return
	}
	b.rates[b.step] = float64(b.done) / took.Seconds()
	b.step = (b.step + 1) % backlogSteps
	b.since, b.done = now, 0
	best := slices.Max(b.rates[:])
	b.limit = min(b.ceiling, max(backlogFloor, int64(best*backlogTarget.Seconds())))
}
