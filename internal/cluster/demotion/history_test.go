package demotion

import (
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/raft/raftgroup"
)

// A degradation keeps its start while its cause lasts.
func TestDegradedSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h history
		lasts := func(cause string) time.Duration {
			for range 60 {
				h.add(finding{cause: cause, fitness: raftgroup.Stalled})
				time.Sleep(time.Second)
			}
			return time.Since(h.degradation().Since.Time)
		}

		first, same, other := lasts(api.DiskStalled), lasts(api.DiskStalled), lasts(api.NetworkStalled)
		if first < 50*time.Second || same != first+time.Minute || other != time.Minute {
			t.Errorf("it has lasted for %v and %v, and another cause for %v", first, same, other)
		}
	})
}
