package connect

import (
	"context"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestAllAnswers checks which addresses are compared, and how long the others delay a command.
func TestAllAnswers(t *testing.T) {
	const ms, broken = time.Millisecond, -1
	for _, c := range []struct {
		takes         []time.Duration
		want, dropped []int
		after         time.Duration
	}{
		{[]time.Duration{ms, 3 * ms, 2 * ms}, []int{0, 1, 2}, nil, 3 * ms},
		{[]time.Duration{broken, ms, broken}, []int{1}, nil, ms},
		{[]time.Duration{time.Second, ms, 2 * ms}, []int{1, 2}, []int{0}, ms + headStart},
		{[]time.Duration{time.Second, broken}, []int{0}, nil, time.Second},
		{[]time.Duration{broken, broken}, nil, nil, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, late := time.Now(), make(chan int, len(c.takes))
			values, errs := allAnswers(t.Context(), len(c.takes), headStart, func(_ context.Context, i int) (int, error) {
				if c.takes[i] == broken {
					return 0, os.ErrInvalid
				}
				time.Sleep(c.takes[i])
				return i, nil
			}, func(i int) { late <- i })
			took := time.Since(began)
			time.Sleep(time.Minute)

			var got, dropped []int
			for i, err := range errs {
				if err == nil {
					got = append(got, values[i])
				}
			}
			for len(late) > 0 {
				dropped = append(dropped, <-late)
			}
			if !slices.Equal(got, c.want) || !slices.Equal(dropped, c.dropped) || took != c.after {
				t.Errorf("%v: %v after %v, dropped %v", c.takes, got, took, dropped)
			}
		})
	}
}
