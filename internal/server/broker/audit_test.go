//go:build integration

package broker

import (
	"strings"
	"testing"
)

func TestChangesOfTheClusterAreAudited(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		for _, step := range []struct {
			path    string
			refused bool
			lines   int
		}{
			{"/v1/cluster/rebalance?dry_run=true", false, 0},
			{"/v1/cluster/rebalance", false, 1},
			{"/v1/topics/missing/replication?factor=2", true, 1},
			{"/v1/users/app/disconnect", false, 1},
			{"/v1/snapshots?nodes=all", false, 1},
			{"/v1/cluster/nodes/2/remove", false, 1},
		} {
			var answer any
			if err := c.Post(1, step.path, &answer); (err != nil) != step.refused {
				t.Errorf("%s: %v, %v", step.path, answer, err)
			}
			if n := strings.Count(c.env.Logs(), "POST "+step.path); n != step.lines {
				t.Errorf("%s has %d audit lines, want %d", step.path, n, step.lines)
			}
		}
	})
}
