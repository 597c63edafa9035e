package fairshare

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	kib, mib = 1 << 10, 1 << 20
	// speed is the cost a second that the model completes.
	speed = 40 * mib
	// floor is that of the backlog and of background work.
	floor = 4 * mib
)

// model is a node in virtual time: one resource that serves light writes first and all other work in order, and a
// fixed delay after it.
type model struct {
	*Scheduler
	t   *testing.T
	ctx context.Context
	wg  sync.WaitGroup

	mu        sync.Mutex
	speed     float64
	delay     time.Duration
	busyUntil time.Time
	// jitter returns the delay of each piece of work in place of the fixed one, unless it is nil.
	jitter func() time.Duration
	// fifo: light writes do not go first, as behind the bytes of a snapshot.
	fifo bool
	// connections is the number of the last connection.
	connections uint64
}

// simulate runs a test with a model, and checks that nothing is left in the scheduler when all loads have ended.
func simulate(t *testing.T, test func(m *model)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		m := &model{Scheduler: New(Options{BacklogFloor: floor}), t: t, ctx: ctx, speed: speed}
		m.setDelay(2 * time.Millisecond)
		defer func() {
			cancel()
			m.wg.Wait()
			time.Sleep(time.Minute)

			m.lock()
			defer m.Scheduler.mu.Unlock()
			for i, l := range []*queue{&m.writes.queue, &m.refused.queue, &m.backlog.queue, &m.background.queue} {
				if l.waiting != 0 || l.flows.waits() {
					t.Errorf("%d turns are left in queue %d", l.waiting, i)
				}
			}
			if w := m.writes; w.flows.inFlight != 0 || w.flows.active != 0 || w.flows.lightInFlight != 0 {
				t.Errorf("the window is left with %v and %v", w.flows.inFlight, w.flows.lightInFlight)
			}
		}()
		test(m)
	})
}

// serve queues work at the resource, and returns the time until it is complete.
func (m *model) serve(cost float64) time.Duration { return m.serveAs(cost, false) }

func (m *model) serveAs(cost float64, light bool) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); m.busyUntil.Before(now) {
		m.busyUntil = now
	}
	took := seconds(cost / m.speed)
	m.busyUntil = m.busyUntil.Add(took)
	if !light || m.fifo {
		took = time.Until(m.busyUntil)
	}
	if m.jitter != nil {
		return took + m.jitter()
	}
	return took + m.delay
}

func (m *model) setDelay(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.delay = d
}

// within checks a number.
func (m *model) within(what string, got, least, most float64) {
	m.t.Helper()
	m.t.Logf("%s: %.3f", what, got)
	if !(got >= least && got <= most) {
		m.t.Errorf("%s: %.3f, want %.3f to %.3f", what, got, least, most)
	}
}

// load is a client or background work that runs against the model.
type load struct {
	m    *model
	ctx  context.Context
	stop context.CancelFunc

	mu        sync.Mutex
	cost      float64
	latencies []time.Duration
}

func (m *model) newLoad() *load {
	ctx, stop := context.WithCancel(m.ctx)
	return &load{m: m, ctx: ctx, stop: stop}
}

// repeat calls step on so many goroutines, until the load ends.
func (l *load) repeat(goroutines int, step func()) *load {
	for range goroutines {
		l.m.wg.Go(func() {
			for l.ctx.Err() == nil {
				step()
			}
		})
	}
	return l
}

func (l *load) record(cost float64, began time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cost += cost
	l.latencies = append(l.latencies, time.Since(began))
}

// write sends one batch the way a connection does. It returns when the next request may be read, and calls done later.
func (l *load) write(f Flow, bytes int, began time.Time, done func()) {
	c := Cost{Bytes: bytes, Partitions: 1}
	w, err := l.m.AdmitWrite(l.ctx, &f, c)
	if err != nil {
		done()
		return
	}

	l.m.wg.Add(1)
	time.AfterFunc(l.m.serveAs(c.ofWrite(), w.Light()), func() {
		defer l.m.wg.Done()
		w.Done()
		l.record(c.ofWrite(), began)
		done()
	})
}

// heavy starts connections that each keep so many writes in flight.
func (m *model) heavy(f Flow, connections, inFlight, bytes int) *load {
	l := m.newLoad()
	for range connections {
		m.connections++
		f.Connection = m.connections
		f, slots := f, make(chan struct{}, inFlight)
		l.repeat(1, func() {
			slots <- struct{}{}
			l.write(f, bytes, time.Now(), func() { <-slots })
		})
	}
	return l
}

// offer starts a producer whose bursts are due at fixed times, whatever its latency.
func (m *model) offer(f Flow, every time.Duration, burst, bytes int) *load {
	l, due := m.newLoad(), time.Now()
	return l.repeat(1, func() {
		for range burst {
			l.write(f, bytes, due, func() {})
		}
		due = due.Add(every)
		time.Sleep(time.Until(due))
	})
}

func (m *model) steady(every time.Duration, bytes int) *load {
	return m.offer(Flow{ClientID: "checkout"}, every, 1, bytes)
}

// stuck starts connections whose writes fail after five seconds, without any use of the resource.
func (m *model) stuck(f Flow, connections, bytes int) {
	for range connections {
		m.connections++
		f := f
		f.Connection = m.connections
		m.newLoad().repeat(1, func() {
			w, _ := m.AdmitWrite(m.ctx, &f, Cost{bytes, 1})
			pass(5)
			w.Drop()
		})
	}
}

func (m *model) light() *load { return m.steady(20*time.Millisecond, 100) }

// greedy starts goroutines that each use the resource for so many bytes whenever admit lets them.
func (m *model) greedy(goroutines, bytes int, admit func(context.Context, int) error) *load {
	m.mu.Lock()
	m.fifo = true
	m.mu.Unlock()
	l := m.newLoad()
	return l.repeat(goroutines, func() {
		began := time.Now()
		if admit(l.ctx, bytes) == nil {
			time.Sleep(m.serve(float64(bytes)))
			l.record(float64(bytes), began)
		}
	})
}

// work starts background work that would keep a queue of about 100 ms at the resource.
func (m *model) work(kind Kind) *load { return m.greedy(32, 128*kib, m.Background(kind).Wait) }

// keepLate starts a producer whose writes all count as late. So the throttles that give way to it stay at their floors.
func (m *model) keepLate() {
	m.steady(controlStep/2, 100).repeat(1, func() {
		m.Scheduler.mu.Lock()
		m.Scheduler.delay.base, m.Scheduler.delay.deviation = -1, 0
		m.Scheduler.mu.Unlock()
		time.Sleep(controlStep)
	})
}

// result is what a load has got in some time.
type result struct {
	rate     float64 // cost a second
	p50, p99 float64 // milliseconds
}

// observe lets so many seconds pass, and returns what each load has got in them.
func observe(seconds float64, loads ...*load) []result {
	for _, l := range loads {
		l.mu.Lock()
		l.cost = 0
		l.latencies = nil
		l.mu.Unlock()
	}
	pass(seconds)

	results := make([]result, len(loads))
	for i, l := range loads {
		l.mu.Lock()
		results[i].rate = l.cost / seconds
		if n := len(l.latencies); n > 0 {
			slices.Sort(l.latencies)
			results[i].p50 = l.latencies[n/2].Seconds() * 1000
			results[i].p99 = l.latencies[n*99/100].Seconds() * 1000
		}
		l.mu.Unlock()
	}
	return results
}

func pass(n float64) { time.Sleep(seconds(n)) }
