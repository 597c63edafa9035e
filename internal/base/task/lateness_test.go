package task

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGraceFollowsLateTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 100 * time.Millisecond
		var m Lateness
		for _, step := range []struct {
			what         string
			ticks        int
			apart, grace time.Duration
		}{
			{"slightly late ticks", 10, 140 * time.Millisecond, 0},
			{"a late tick", 1, 650 * time.Millisecond, 4 * time.Second},
			{"a standstill", 1, time.Hour, graceMost},
			{"two minutes on time", 1200, interval, 0},
			{"many short delays", 1000, 200 * time.Millisecond, 3630 * time.Millisecond},
		} {
			for range step.ticks {
				time.Sleep(step.apart)
				m.Tick(interval)
			}
			if got := m.Grace(); got != step.grace {
				t.Errorf("after %s, the grace is %v, want %v", step.what, got, step.grace)
			}
		}
		time.Sleep(time.Minute)
		if got := m.Grace(); got != graceMost {
			t.Errorf("with an overdue tick, the grace is %v", got)
		}
	})
}
