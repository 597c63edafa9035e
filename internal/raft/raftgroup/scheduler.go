package raftgroup

import (
	"runtime"
	"sync"
	"time"
)

// pool runs items on sharded workers: one goroutine a shard, one queue a shard, no goroutine, channel or timer an
// item. An item's own queued flag makes sure that it is queued at most once.
type pool[T any] struct {
	shards []*shard[T]
	wg     sync.WaitGroup
}

// shard is one worker's queue.
type shard[T any] struct {
	mu   sync.Mutex
	cond sync.Cond
	// queue holds the waiting items, in order. The worker swaps it for an empty one.
	queue  []T
	closed bool
	// began is when the worker took its current batch, zero while it waits.
	began time.Time
	// yields: the worker lets other goroutines run before it takes a batch. Go runs a woken goroutine before all
	// others. So without this, a raft worker begins after the first of many connections that have input, and it sends
	// a message and writes a frame for each of them. If nothing else can run, the worker does not wait.
	yields bool
}

// newPool starts n workers. newWork is called once for each worker and returns its work: a function that takes all
// waiting items, in order. For yields, see shard.
func newPool[T any](n int, yields bool, newWork func() func([]T)) *pool[T] {
	p := &pool[T]{}
	for range n {
		s := &shard[T]{yields: yields}
		s.cond.L = &s.mu
		p.shards = append(p.shards, s)
		work := newWork()
		p.wg.Go(func() { s.loop(work) })
	}
	return p
}

func (s *shard[T]) loop(work func([]T)) {
	var batch []T
	for {
		s.mu.Lock()
		s.began = time.Time{}
		for len(s.queue) == 0 && !s.closed {
			s.cond.Wait()
		}
		if len(s.queue) == 0 {
			s.mu.Unlock()
			return
		}
		if s.yields {
			s.mu.Unlock()
			runtime.Gosched()
			s.mu.Lock()
		}
		s.queue, batch = batch[:0], s.queue
		s.began = time.Now()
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

// stuck reports whether a worker has worked on one batch for as long as limit.
func (p *pool[T]) stuck(now time.Time, limit time.Duration) bool {
	for _, s := range p.shards {
		s.mu.Lock()
		began := s.began
		s.mu.Unlock()
		if !began.IsZero() && now.Sub(began) >= limit {
			return true
		}
	}
	return false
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
