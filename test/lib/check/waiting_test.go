package check_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"chronik/test/lib/check/waiting"
)

// Job 0 is due after a second, and fails once. Job 7 has the same key, and job 1 another one.
func TestVerdicts(t *testing.T) {
	type delivery struct{ atMs, number, count int }
	for name, c := range map[string]struct {
		want       error
		deliveries []delivery
	}{
		"all is right":               {nil, []delivery{{200, 1, 1}, {1000, 0, 1}, {1320, 0, 2}, {1320, 7, 1}}},
		"before the group's delay":   {waiting.ErrEarly, []delivery{{199, 1, 1}}},
		"before the header's time":   {waiting.ErrEarly, []delivery{{999, 0, 1}}},
		"no pause":                   {waiting.ErrNoPause, []delivery{{1000, 0, 1}, {1319, 0, 2}}},
		"a delayed job is overtaken": {waiting.ErrOrder, []delivery{{200, 7, 1}}},
		"a failed job is overtaken":  {waiting.ErrOrder, []delivery{{1000, 0, 1}, {1000, 7, 1}, {1320, 0, 2}}},
		"a job never comes":          {waiting.ErrUnfinished, []delivery{{200, 1, 1}, {1000, 0, 1}, {1320, 0, 2}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var j waiting.Judge
			began := time.Now()
			for range 8 {
				j.NewJob("jobs")
			}
			for _, d := range c.deliveries {
				time.Sleep(time.Until(began.Add(time.Duration(d.atMs) * time.Millisecond)))
				j.Delivered(d.number, d.count)
			}
			if got := j.Check([]int{0, 1, 7}); !errors.Is(got, c.want) {
				t.Errorf("%s: %v", name, got)
			}
		})
	}
}
