package snapshot

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Priority orders the Fetches that wait for a slot. The lowest value goes first.
type Priority int

// Priorities, most urgent first.
const (
	PriorityMeta        Priority = iota // the metadata group
	PriorityCoordinator                 // groups of coordinators
	PriorityUnderMinISR                 // partitions below min.insync.replicas
	PriorityFollowUp                    // the last snapshot was too old for the log when it was installed
	PriorityVoter
	PriorityLearner
)

// A slot has several shares. A snapshot of at most shareBytes takes one share, and any other takes the whole
// slot. A small snapshot hardly loads disk or network: it mostly waits for syncs, and many can share those.
// Together the small ones move no more than a large one: shares × shareBytes is twice the bytes that a large
// one has in flight. So a node that returns with a hundred small partitions is not slowed down by
// snapshot.max_concurrent, which suits large ones: the default of 2 allows sixteen small snapshots, and 1 allows eight.
const (
	shares     = 8
	shareBytes = 1 << 20
)

// sharesOf returns the number of shares of a snapshot of that size.
func sharesOf(bytes int64) int {
	if bytes <= shareBytes {
		return 1
	}
	return shares
}

// slots is a semaphore that serves waiters by priority, then by age. A waiter that needs more shares than are
// free blocks the waiters after it, so that no waiter starves.
type slots struct {
	mu      sync.Mutex
	free    int // shares
	waiting []*slotWaiter
}

type slotWaiter struct {
	priority Priority
	shares   int
	granted  chan struct{}
}

func (s *slots) ask(p Priority, n int) *slotWaiter {
	w := &slotWaiter{priority: p, shares: n, granted: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	at := len(s.waiting)
	for at > 0 && s.waiting[at-1].priority > p {
		at--
	}
	s.waiting = slices.Insert(s.waiting, at, w)
	s.grantLocked()
	return w
}

func (s *slots) grantLocked() {
	for len(s.waiting) > 0 && s.free >= s.waiting[0].shares {
		s.free -= s.waiting[0].shares
		close(s.waiting[0].granted)
		s.waiting = s.waiting[1:]
	}
}

// release gives back n shares.
func (s *slots) release(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free += n
	s.grantLocked()
}

// cancel removes w, which may have got its shares meanwhile.
func (s *slots) cancel(w *slotWaiter) {
	s.mu.Lock()
	i := slices.Index(s.waiting, w)
	if i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
		s.grantLocked() // it may have blocked smaller ones
	}
	s.mu.Unlock()
	if i < 0 {
		s.release(w.shares)
	}
}

// acquire waits for n shares. Meanwhile it calls alive at the given interval. An error of alive ends the
// wait.
func (s *slots) acquire(ctx context.Context, p Priority, n int, every time.Duration, alive func() error) error {
	w := s.ask(p, n)
	select {
	case <-w.granted:
		return nil
	default:
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-w.granted:
			return nil
		case <-ctx.Done():
			s.cancel(w)
			return context.Cause(ctx)
		case <-tick.C:
			if err := alive(); err != nil {
				s.cancel(w)
				return err
			}
		}
	}
}
