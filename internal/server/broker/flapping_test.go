//go:build integration

package broker

import (
	"testing"
	"time"

	"chronik/internal/base/finding"
)

func TestFlappingNodeLeadsLater(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.place(3, 1, 2)
		c.awaitLeaders("t", [3]int{0, 0, 1})
		// restart returns the time from the start of node 3 until it leads again.
		restart := func(end func(...int)) time.Duration {
			end(3)
			time.Sleep(4 * time.Second)
			c.Start(3)
			began := time.Now()
			c.serving(3)
			if c.parts(1).judge.Flapping(3) {
				c.explains(finding.NodeFlapping.Name, 2*time.Minute, maskSeconds)
			}
			c.awaitLeaders("t", [3]int{0, 0, 1})
			return time.Since(began)
		}
		for i, end := range []func(...int){c.Stop, c.Stop, c.Stop, c.Crash, c.Crash, c.Crash, c.Stop} {
			const thirdCrash = 5
			if took := restart(end); (took > 25*time.Second) != (i == thirdCrash) {
				t.Errorf("after restart %d, the node leads after %v", i+1, took)
			}
		}
	})
}
