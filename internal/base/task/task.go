// Package task has tools for goroutines that work until the node stops.
package task

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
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

// Map calls f for all items at the same time, and returns the results in the order of the items.
func Map[Item, Result any](items []Item, f func(Item) Result) []Result {
	results := make([]Result, len(items))
	var running sync.WaitGroup
	for i, item := range items {
		running.Go(func() { results[i] = f(item) })
	}
	running.Wait()
	return results
}

// Each calls f for the numbers below n in their order, atOnce at a time. After an error it begins no further call. It
// returns the error of the lowest number, so that the result does not depend on which call is faster.
func Each(n, atOnce int, f func(i int) error) error {
	errs := make([]error, n)
	var next atomic.Int64
	var running sync.WaitGroup
	for range min(n, atOnce) {
		running.Go(func() {
			for i := int(next.Add(1) - 1); i < n; i = int(next.Add(1) - 1) {
				if errs[i] = f(i); errs[i] != nil {
					next.Store(int64(n))
				}
			}
		})
	}
	running.Wait()
	return cmp.Or(errs...)
}
