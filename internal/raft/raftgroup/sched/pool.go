package sched

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Pool runs items on sharded workers: one goroutine a shard, one queue a shard, no goroutine, channel or timer an
// item. An item's own queued flag makes sure that it is in each queue at most once.
type Pool[T any] struct {
	shards []*shard[T]
	wg     sync.WaitGroup
}

// deferredPerBatch is the number of items of shard.deferred in a batch, unless the batch has even more other items.
const deferredPerBatch = 64

// flushEvery is the number of items after which a worker flushes: more make fuller frames, fewer make a shorter wait.
const flushEvery = 32

// Worker is the work of one shard.
type Worker[T any] struct {
	Do func(T)
	// Flush hands on the results of the items since the last call.
	Flush func()
}

// shard is one worker's queue.
type shard[T any] struct {
	mu   sync.Mutex
	cond sync.Cond
	// queue holds the waiting items, in order. The worker swaps it for an empty one.
	queue []T
	// light holds the items that pass all others. After each round of them, one other item runs, so none starves.
	light    []T
	hasLight atomic.Bool
	// deferred holds the items that may wait for those in queue (rule B2). Each batch has some of them.
	deferred []T
	closed   bool
	// busy: the worker has a batch. stuckChecks counts the calls of Stuck since it last made progress.
	busy        bool
	stuckChecks atomic.Int64
	// yields: the worker lets other goroutines run before it takes a batch. Go runs a woken goroutine before all
	// others. So without this, a raft worker begins after the first of many connections that have input, and it sends
	// a message and writes a frame for each of them. If nothing else can run, the worker does not wait.
	yields bool
}

// NewPool starts n workers. newWorker is called once for each. For yields, see shard.
func NewPool[T any](n int, yields bool, newWorker func() Worker[T]) *Pool[T] {
	p := &Pool[T]{}
	for range n {
		s := &shard[T]{yields: yields}
		s.cond.L = &s.mu
		p.shards = append(p.shards, s)
		w := newWorker()
		p.wg.Go(func() { s.loop(w) })
	}
	return p
}

// noteProgress shows that the worker is not stuck. The load spares nearly all items the costlier store.
func (s *shard[T]) noteProgress() {
	if s.stuckChecks.Load() != 0 {
		s.stuckChecks.Store(0)
	}
}

func (s *shard[T]) loop(w Worker[T]) {
	var batch, light []T
	passLight := func() {
		if s.hasLight.Load() {
			light = s.takeLight(light)
			s.run(w, light, func() {})
		}
	}

	for {
		s.mu.Lock()
		s.busy = false
		for s.isEmpty() && !s.closed {
			s.cond.Wait()
		}
		if s.isEmpty() {
			s.mu.Unlock()
			return
		}

		s.busy = true
		if s.yields && len(s.queue)+len(s.deferred) > 0 {
			s.mu.Unlock()
			passLight()
			runtime.Gosched()
			s.mu.Lock()
		}

		s.queue, batch = batch[:0], s.queue
		n := min(len(s.deferred), max(deferredPerBatch, len(batch)))
		batch = append(batch, s.deferred[:n]...)
		clear(s.deferred[:n])
		s.deferred = s.deferred[n:]
		s.mu.Unlock()

		passLight()
		s.run(w, batch, passLight)
	}
}

func (s *shard[T]) isEmpty() bool { return len(s.queue)+len(s.light)+len(s.deferred) == 0 }

// takeLight swaps the light items for a slice that is free.
func (s *shard[T]) takeLight(free []T) (items []T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	items, s.light = s.light, free[:0]
	s.hasLight.Store(false)
	return items
}

// run does the items in order, and clears them.
func (s *shard[T]) run(w Worker[T], items []T, afterEach func()) {
	for i, item := range items {
		w.Do(item)
		s.noteProgress()
		if (i+1)%flushEvery == 0 || i+1 == len(items) {
			w.Flush()
		}
		afterEach()
	}
	clear(items)
}

// Add queues an item on a shard. A light one waits for at most one other item. After Close it does nothing.
func (p *Pool[T]) Add(at int, item T, light bool) {
	s := p.shards[at]
	s.mu.Lock()
	switch {
	case s.closed:
	case light:
		s.light = append(s.light, item)
		s.hasLight.Store(true)
		s.cond.Signal()
	default:
		s.queue = append(s.queue, item)
		if len(s.queue) == 1 {
			s.cond.Signal()
		}
	}
	s.mu.Unlock()
}

// AddLater is Add for an item that may wait.
func (p *Pool[T]) AddLater(at int, item T) {
	s := p.shards[at]
	s.mu.Lock()
	if !s.closed {
		s.deferred = append(s.deferred, item)
		s.cond.Signal()
	}
	s.mu.Unlock()
}

// Stuck is called at each tick. It reports whether a worker has made no progress for this many ticks. So a worker with
// a long queue is not stuck, and neither is one whose whole process stood still.
func (p *Pool[T]) Stuck(ticks int) (stuck bool) {
	for _, s := range p.shards {
		s.mu.Lock()
		if s.busy && s.stuckChecks.Add(1) > int64(ticks) {
			stuck = true
		}
		s.mu.Unlock()
	}
	return stuck
}

// Close waits until the workers have finished all queued items.
func (p *Pool[T]) Close() {
	for _, s := range p.shards {
		s.mu.Lock()
		s.closed = true
		s.cond.Broadcast()
		s.mu.Unlock()
	}
	p.wg.Wait()
}

// ShardOf spreads replicas over the shards from 1; shard 0 is for priority replicas.
func (p *Pool[T]) ShardOf(id uint64, priority bool) int {
	if priority || len(p.shards) == 1 {
		return 0
	}
	// Fibonacci hashing: neighbouring ids land on different shards.
	return 1 + int((id*0x9E3779B97F4A7C15)>>33)%(len(p.shards)-1)
}

// gatherTimeout is how long a Gathering waits. It goes on without the workers that hang.
const gatherTimeout = 30 * time.Second

// Gathering collects one answer from the worker of each of many replicas.
type Gathering struct {
	mu      sync.Mutex
	missing int // 0: it is over
	all     chan struct{}
}

// NewGathering expects n answers, at least one.
func NewGathering(n int) *Gathering { return &Gathering{missing: n, all: make(chan struct{})} }

// Answer calls record, unless Wait has returned. It reports whether it did.
func (g *Gathering) Answer(record func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.missing == 0 {
		return false
	}

	g.missing--
	if g.missing == 0 {
		close(g.all)
	}
	record()
	return true
}

// Wait returns when all have answered, when ctx ends, or after gatherTimeout.
func (g *Gathering) Wait(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	select {
	case <-g.all:
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.missing = 0
}
