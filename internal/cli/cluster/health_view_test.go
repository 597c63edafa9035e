package cluster

import (
	"testing"
	"time"

	"chronik/internal/base/api"
)

func TestSinceText(t *testing.T) {
	now := time.Date(2027, 1, 2, 0, 6, 0, 0, time.FixedZone("", 3600))
	ago := func(d time.Duration) time.Time { return now.Add(-d).UTC() }
	for want, since := range map[string]api.Onset{
		"since 00:02 (4 min)":                     {Time: ago(4 * time.Minute)},
		"since 00:02 or earlier (at least 4 min)": {Time: ago(4 * time.Minute), OrEarlier: true},
		"since 2027-01-01 23:56 (10 min)":         {Time: ago(10 * time.Minute)},
		"since 00:07 (0 s)":                       {Time: ago(-time.Minute)}, // the clock of a node is ahead
	} {
		if got := sinceText(since, now); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
