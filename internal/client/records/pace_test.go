package records

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/task"
)

// TestPace: searches share the rate, and pause after their work.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		twice := func(bytes int, work time.Duration) time.Duration {
			p, began := NewPace(), time.Now()
			search := func(ctx context.Context) {
				for range 100 {
					p.step(ctx, bytes, func() { time.Sleep(work) })
				}
			}
			task.Run(t.Context(), search, search)
			p.step(t.Context(), 0, func() {})
			return time.Since(began).Round(time.Millisecond)
		}
		if took := twice(paceRate/200, 0); took != time.Second-paceCredit {
			t.Errorf("the bytes of a second took %v", took)
		}
		if took := twice(1, 4*time.Millisecond); took != time.Second {
			t.Errorf("0.8 s of work took %v", took)
		}
	})
}
