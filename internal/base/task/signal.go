package task

import (
	"context"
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

// Changes yields at once, and again after each change until ctx ends. changed is a function like Signal.Wait. A change
// that comes while the body of the loop runs is not missed.
func Changes(ctx context.Context, changed func() <-chan struct{}) func(yield func() bool) {
	return func(yield func() bool) {
		for next := changed(); yield(); next = changed() {
			select {
			case <-next:
			case <-ctx.Done():
				return
			}
		}
	}
}

// Await asks done at once and after each change, until it returns true. If ctx ends before, Await returns its error.
func Await(ctx context.Context, changed func() <-chan struct{}, done func() bool) error {
	for range Changes(ctx, changed) {
		if done() {
			return nil
		}
	}
	return ctx.Err()
}

// Nudge puts a token into a channel that has room for one, unless there is one already. So it wakes one goroutine, also
// one that is not waiting yet.
func Nudge(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
