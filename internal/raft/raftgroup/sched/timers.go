package sched

import (
	"container/heap"
	"sync"
	"time"

	"chronik/internal/base/ident"
)

// Timers runs callbacks at given times, from one goroutine and one timer for the whole host: early elections, retries
// after a full disk, periodic checkpoints. Callbacks must not block.
type Timers struct {
	mu     sync.Mutex
	heap   timerHeap
	wake   chan struct{}
	stop   chan struct{}
	done   chan struct{}
	closed bool
}

type timerItem struct {
	at time.Time
	fn func()
}

type timerHeap []timerItem

func (h timerHeap) Len() int           { return len(h) }
func (h timerHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h timerHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *timerHeap) Push(x any)        { *h = append(*h, x.(timerItem)) }
func (h *timerHeap) Pop() any {
	old := *h
	it := old[len(old)-1]
	old[len(old)-1] = timerItem{}
	*h = old[:len(old)-1]
	return it
}

// NewTimers starts the goroutine, which runs until Close.
func NewTimers() *Timers {
	t := &Timers{wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
	go t.loop()
	return t
}

// After runs fn once, d from now, unless the host stops earlier.
func (t *Timers) After(d time.Duration, fn func()) {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return
	}

	it := timerItem{at: time.Now().Add(d), fn: fn}
	heap.Push(&t.heap, it)
	first := t.heap[0].at.Equal(it.at)
	t.mu.Unlock()

	// The goroutine sleeps until the time that was first before.
	if first {
		select {
		case t.wake <- struct{}{}:
		default:
		}
	}
}

func (t *Timers) loop() {
	defer close(t.done)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		next := t.fireDue()
		timer.Reset(next)
		select {
		case <-timer.C:
		case <-t.wake:
		case <-t.stop:
			return
		}
	}
}

// fireDue runs the callbacks that are due and returns the time until the next.
func (t *Timers) fireDue() time.Duration {
	for {
		t.mu.Lock()
		if len(t.heap) == 0 {
			t.mu.Unlock()
			return time.Hour
		}

		d := time.Until(t.heap[0].at)
		if d > 0 {
			t.mu.Unlock()
			return d
		}

		it := heap.Pop(&t.heap).(timerItem)
		t.mu.Unlock()
		it.fn()
	}
}

// Close drops the callbacks that are not due, and waits for one that runs.
func (t *Timers) Close() {
	t.mu.Lock()
	was := t.closed
	t.closed = true
	t.heap = nil
	t.mu.Unlock()
	if !was {
		close(t.stop)
	}
	<-t.done
}

// Jitter moves an interval by up to a tenth either way, always the same for the same replica, so that
// replicas that were created together do not act together.
func Jitter(interval time.Duration, id ident.ReplicaID) time.Duration {
	const steps = 1 << 10
	key := uint64(id)
	key = (key ^ key>>32) * 0x9e3779b97f4a7c15 // the golden ratio's bits spread neighbours
	step := int64(key>>54) - steps/2
	return interval + time.Duration(int64(interval)/10/(steps/2)*step)
}
