package raftgroup

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// pool runs items on sharded workers: one goroutine a shard, one queue a shard, no goroutine, channel or timer an
// item. An item's own queued flag makes sure that it is in each queue at most once.
type pool[T any] struct {
	shards []*shard[T]
	wg     sync.WaitGroup
}

// laterShare is the number of items of shard.later in a batch, unless the batch has even more other items.
const laterShare = 64

// shard is one worker's queue.
type shard[T any] struct {
	mu   sync.Mutex
	cond sync.Cond
	// queue holds the waiting items, in order. The worker swaps it for an empty one.
	queue []T
	// later holds the items that may wait for those in queue (rule B2). Each batch has some of them.
	later  []T
	closed bool
	// busy: the worker has a batch. looks counts the calls of stuck since it last made progress.
	busy  bool
	looks atomic.Int64
	// yields: the worker lets other goroutines run before it takes a batch. Go runs a woken goroutine before all
	// others. So without this, a raft worker begins after the first of many connections that have input, and it sends
	// a message and writes a frame for each of them. If nothing else can run, the worker does not wait.
	yields bool
}

// newPool starts n workers. newWork is called once for each worker and returns its work: a function that takes
// waiting items, in order, and calls progress after each. For yields, see shard.
func newPool[T any](n int, yields bool, newWork func(progress func()) func([]T)) *pool[T] {
	p := &pool[T]{}
	for range n {
		s := &shard[T]{yields: yields}
		s.cond.L = &s.mu
		p.shards = append(p.shards, s)
		work := newWork(s.progress)
		p.wg.Go(func() { s.loop(work) })
	}
	return p
}

// progress shows that the worker is not stuck. The load spares nearly all items the costlier store.
func (s *shard[T]) progress() {
	if s.looks.Load() != 0 {
		s.looks.Store(0)
	}
}

func (s *shard[T]) loop(work func([]T)) {
	var batch []T
	for {
		s.mu.Lock()
		s.busy = false
		for len(s.queue)+len(s.later) == 0 && !s.closed {
			s.cond.Wait()
		}
		if len(s.queue)+len(s.later) == 0 {
			s.mu.Unlock()
			return
		}
		if s.yields {
			s.mu.Unlock()
			runtime.Gosched()
			s.mu.Lock()
		}
		s.queue, batch = batch[:0], s.queue
		n := min(len(s.later), max(laterShare, len(batch)))
		batch = append(batch, s.later[:n]...)
		clear(s.later[:n])
		s.later = s.later[n:]
		s.busy = true
		s.mu.Unlock()
		work(batch)
		clear(batch)
	}
}

// add queues an item on a shard. After close it does nothing.
func (p *pool[T]) add(at int, item T) {
	s := p.shards[at]
	s.mu.Lock()
	if !s.closed {
		s.queue = append(s.queue, item)
		if len(s.queue) == 1 {
			s.cond.Signal()
		}
	}
	s.mu.Unlock()
}

// addLater is add for an item that may wait.
func (p *pool[T]) addLater(at int, item T) {
	s := p.shards[at]
	s.mu.Lock()
	if !s.closed {
		s.later = append(s.later, item)
		s.cond.Signal()
	}
	s.mu.Unlock()
}

// stuck is called at each tick. It reports whether a worker has made no progress for this many ticks. So a worker with
// a long queue is not stuck, and neither is one whose whole process stood still.
func (p *pool[T]) stuck(ticks int) (stuck bool) {
	for _, s := range p.shards {
		s.mu.Lock()
		if s.busy && s.looks.Add(1) > int64(ticks) {
			stuck = true
		}
		s.mu.Unlock()
	}
	return stuck
}

// close waits until the workers have finished all queued items.
func (p *pool[T]) close() {
	for _, s := range p.shards {
		s.mu.Lock()
		s.closed = true
		s.cond.Broadcast()
		s.mu.Unlock()
	}
	p.wg.Wait()
}

// shardOf spreads replicas over the shards from 1; shard 0 is for priority replicas.
func (p *pool[T]) shardOf(id uint64, priority bool) int {
	if priority || len(p.shards) == 1 {
		return 0
	}
	// Fibonacci hashing: neighbouring ids land on different shards.
	return 1 + int((id*0x9E3779B97F4A7C15)>>33)%(len(p.shards)-1)
}
