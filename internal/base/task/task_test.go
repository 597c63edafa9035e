package task

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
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

// TestMap: all calls run at the same time, and the results keep the order of the items.
func TestMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		got := Map([]time.Duration{3, 1, 2}, func(d time.Duration) time.Duration {
			time.Sleep(d)
			return time.Since(began)
		})
		if !slices.Equal(got, []time.Duration{3, 1, 2}) {
			t.Error(got)
		}
	})
}

func TestEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, n := range []int{0, 1, 4, 13} {
			var sum atomic.Int64
			began := time.Now()
			err := Each(n, 4, func(i int) error {
				time.Sleep(time.Second)
				sum.Add(int64(i + 1))
				return nil
			})
			rounds := int(time.Since(began) / time.Second)
			if err != nil || sum.Load() != int64(n*(n+1)/2) || rounds != (n+3)/4 {
				t.Errorf("%d numbers: the sum is %d after %d rounds, %v", n, sum.Load(), rounds, err)
			}
		}
		var calls atomic.Int64
		err := Each(40, 4, func(i int) error {
			calls.Add(1)
			time.Sleep(time.Duration(40 - i)) // the lowest number fails last
			return fmt.Errorf("number %d", i)
		})
		if err == nil || err.Error() != "number 0" || calls.Load() != 4 {
			t.Errorf("%v after %d calls", err, calls.Load())
		}
	})
}

// TestAwait: a change is not missed if it comes while the condition is checked, and the wait ends with the context.
func TestAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var s Signal
		checks := 0
		err := Await(ctx, s.Wait, func() bool {
			checks++
			s.Notify()
			return checks == 3
		})
		if err != nil || checks != 3 {
			t.Errorf("%v after %d checks", err, checks)
		}
		if err := Await(ctx, s.Wait, func() bool { return false }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without a change: %v", err)
		}
	})
}

func TestNudgeLeavesOneToken(t *testing.T) {
	wake := make(chan struct{}, 1)
	Nudge(wake)
	Nudge(wake)
	if len(wake) != 1 {
		t.Errorf("%d tokens", len(wake))
	}
}
