package task

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestEndWithTheContext: periodic work, pauses and functions side by side end when the context does.
func TestEndWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		ticks, pauses := 0, 0
		Run(ctx, func(ctx context.Context) {
			for range Every(ctx, time.Second) {
				ticks++
			}
		}, func(ctx context.Context) {
			for Sleep(ctx, 2*time.Second) {
				pauses++
			}
		})
		if ticks != 3 || pauses != 1 {
			t.Errorf("%d ticks and %d pauses, want 3 and 1", ticks, pauses)
		}
	})
}

// TestSignal: Notify wakes all that wait, and none that wait later.
func TestSignal(t *testing.T) {
	var s Signal
	first, second := s.Wait(), s.Wait()
	s.Notify()
	<-first
	<-second
	select {
	case <-s.Wait():
		t.Error("an old signal wakes again")
	default:
	}
}
