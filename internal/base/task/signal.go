package task

import (
	"sync"
)

// Signal wakes all goroutines that wait for a change. Its zero value is ready to use.
type Signal struct {
	mu sync.Mutex
	ch chan struct{} // closed at the next Notify; nil if no goroutine waits
}

// Wait returns a channel that is closed at the next Notify.
func (s *Signal) Wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

// Notify wakes all that wait.
func (s *Signal) Notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}
