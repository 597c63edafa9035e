package observe

import (
	"sync"
	"time"
)

// shared lets concurrent callers share a computation. One computation runs at a time. Each caller gets the result of
// one that began after its call, so no result is stale.
type shared[T any] struct {
	mu sync.Mutex
	// next has not begun yet, so callers may join it. It is nil if no caller waits.
	next *computation[T]
	// newest is closed when the newest computation has ended.
	newest chan struct{}
	// restUntil is the earliest start of the next computation. Only the running one uses it.
	restUntil time.Time
}

type computation[T any] struct {
	done   chan struct{}
	result T
}

// A computation that takes longer than costly is followed by a rest of twice its time, up to maxRest.
const (
	costly  = 5 * time.Millisecond
	maxRest = time.Second
)

// get returns a result of compute. The callers must not change it.
func (s *shared[T]) get(compute func() T) T {
	s.mu.Lock()
	if c := s.next; c != nil {
		s.mu.Unlock()
		<-c.done
		return c.result
	}
	c := &computation[T]{done: make(chan struct{})}
	defer close(c.done)
	before := s.newest
	s.next = c
	s.newest = c.done
	s.mu.Unlock()
	if before != nil {
		<-before
	}
	time.Sleep(time.Until(s.restUntil))
	s.mu.Lock()
	s.next = nil
	s.mu.Unlock()
	c.result = compute()
	return c.result
}

// paced is get for work of the processor. A rest follows it, so that eager callers cannot keep a core busy.
func (s *shared[T]) paced(compute func() T) T {
	return s.get(func() T {
		began := time.Now()
		result := compute()
		if took := time.Since(began); took > costly {
			s.restUntil = time.Now().Add(min(2*took, maxRest))
		}
		return result
	})
}
