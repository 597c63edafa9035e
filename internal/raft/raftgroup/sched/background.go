package sched

import "sync"

// Background is a bounded pool for checkpoints and clean-up. It has one queue, and its jobs share a number of units.
type Background struct {
	mu        sync.Mutex
	cond      sync.Cond
	queue     []backgroundJob
	freeUnits int
	closed    bool
	wg        sync.WaitGroup
}

type backgroundJob struct {
	do    func()
	units int
}

// NewBackground starts a pool with so many units. It runs until Close.
func NewBackground(units int) *Background {
	b := &Background{freeUnits: units}
	b.cond.L = &b.mu
	for range units {
		b.wg.Go(b.loop)
	}
	return b
}

// Run queues a job that takes the given number of units, at most all. Jobs queued before Close still run.
func (b *Background) Run(units int, job func()) {
	b.mu.Lock()
	b.queue = append(b.queue, backgroundJob{job, units})
	b.mu.Unlock()
	b.cond.Signal()
}

func (b *Background) loop() {
	for {
		b.mu.Lock()
		for (len(b.queue) == 0 && !b.closed) || (len(b.queue) > 0 && b.queue[0].units > b.freeUnits) {
			b.cond.Wait()
		}
		if len(b.queue) == 0 {
			b.mu.Unlock()
			return
		}

		job := b.queue[0]
		b.queue[0] = backgroundJob{}
		b.queue = b.queue[1:]
		b.freeUnits -= job.units
		b.mu.Unlock()

		job.do()
		b.mu.Lock()
		b.freeUnits += job.units
		b.mu.Unlock()
		b.cond.Broadcast() // the next job may need the units of several
	}
}

// Close waits until all queued jobs have run.
func (b *Background) Close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.cond.Broadcast()
	b.wg.Wait()
}
