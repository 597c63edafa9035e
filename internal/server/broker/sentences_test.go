//go:build integration

package broker

import (
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// problemOfKind waits until the verdict of node 1 has a problem of this kind, and returns the first one.
func (c *trio) problemOfKind(kind string, limit time.Duration) (found api.Problem) {
	c.t.Helper()
	c.env.Eventually(limit, "the problem "+kind, func() error {
		all := c.broker(1).Source().Health(c.t.Context()).Problems
		i := slices.IndexFunc(all, func(p api.Problem) bool { return p.Kind == kind })
		if i < 0 {
			return fmt.Errorf("%+v", all)
		}
		found = all[i]
		return nil
	})
	return found
}

// explains waits for a problem of this kind, and compares its text and advice with the golden file.
func (c *trio) explains(kind string, limit time.Duration, masks ...testkit.Mask) {
	c.t.Helper()
	p := c.problemOfKind(kind, limit)
	testkit.GoldenStep(c.t, kind, p.Level+": "+p.Text+"\n"+p.Advice, masks...)
}

// becomesHealthy waits until node 1 finds the cluster healthy.
func (c *trio) becomesHealthy() {
	c.t.Helper()
	c.env.Eventually(2*time.Minute, "the cluster is healthy", func() error {
		if h := c.broker(1).Source().Health(c.t.Context()); !h.Healthy {
			return fmt.Errorf("%+v", h.Problems)
		}
		return nil
	})
}

var (
	maskSeconds = testkit.MaskPattern(`\d+ ?s\b`, "<seconds>")
	maskNode    = testkit.MaskPattern(`node \d`, "node <n>")
)
