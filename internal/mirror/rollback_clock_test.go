//go:build integration

package mirror_test

import (
	"sync/atomic"
	"testing"
	"time"
)

// Rule E1: each node in turn has a clock that is a month ahead.
func TestOneWrongClockEndsNoRollback(t *testing.T) {
	takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
		var days [4]atomic.Int32
		for id := 1; id <= 3; id++ {
			x.Stop(id)
			x.Node(id).Wall = func() time.Time { return time.Now().AddDate(0, 0, int(days[id].Load())) }
			x.Start(id)
			x.AwaitReady()
		}
		x.promoteAndKeep()
		for id := 1; id <= 3; id++ {
			days[id].Store(30)
			time.Sleep(time.Minute)
			days[id].Store(0)
			time.Sleep(time.Minute)
		}
		x.awaitStep("copying")
	})
}
