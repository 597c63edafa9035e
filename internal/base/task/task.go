// Package task has tools for goroutines that work until the node stops.
package task

import (
	"context"
	"sync"
	"time"
)

// Every yields at every interval until ctx ends.
func Every(ctx context.Context, interval time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		t := time.NewTicker(interval)
		defer t.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-t.C:
			}
			if !yield() {
				return
			}
		}
	}
}

// Sleep pauses. It returns false if ctx ends before.
func Sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pause):
		return true
	}
}

// Run calls functions at the same time. It returns when all have returned.
func Run(ctx context.Context, all ...func(context.Context)) {
	var running sync.WaitGroup
	for _, f := range all {
		running.Go(func() { f(ctx) })
	}
	running.Wait()
}
