package raftgroup

import "sync"

// background is a bounded pool for checkpoints and clean-up. It has one queue, and its jobs share a number of units.
type background struct {
	mu     sync.Mutex
	cond   sync.Cond
	queue  []backgroundJob
	free   int // units
	closed bool
	wg     sync.WaitGroup
}

type backgroundJob struct {
	do    func()
	units int
}

func newBackground(units int) *background {
	b := &background{free: units}
	b.cond.L = &b.mu
	for range units {
		b.wg.Go(b.loop)
	}
	return b
}

// run queues a job that takes the given number of units, at most all. Jobs queued before close still run.
func (b *background) run(units int, job func()) {
	b.mu.Lock()
	b.queue = append(b.queue, backgroundJob{job, units})
	b.mu.Unlock()
	b.cond.Signal()
}

func (b *background) loop() {
	for {
		b.mu.Lock()
		for len(b.queue) == 0 && !b.closed || len(b.queue) > 0 && b.queue[0].units > b.free {
			b.cond.Wait()
		}
		if len(b.queue) == 0 {
			b.mu.Unlock()
			return
		}
		job := b.queue[0]
		b.queue[0] = backgroundJob{}
		b.queue = b.queue[1:]
		b.free -= job.units
		b.mu.Unlock()
		job.do()
		b.mu.Lock()
		b.free += job.units
		b.mu.Unlock()
		b.cond.Broadcast() // the next job may need the units of several
	}
}

func (b *background) close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.cond.Broadcast()
	b.wg.Wait()
}
