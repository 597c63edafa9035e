//go:build long

package upgrade

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestRelease061IsRefused: a node of this build and the nodes of 0.6.1 stay apart, and the side with the majority goes
// on. With all nodes stopped, a held cluster goes forward and back.
func TestRelease061IsRefused(t *testing.T) {
	older, newer := programOf(t, "0.6.1"), harness.Binary(t)
	c := harness.Start(t, harness.Options{Exe: older})
	o := newOperator(t, c, newer)
	c.CreateTopic(savedTopic, 1)
	saved := 0
	save := func() {
		o.node().save(t, savedTopic, saved, saved+10)
		saved += 10
	}
	swap := func(exe string, ids ...int) {
		for _, id := range ids {
			c.Stop(id)
		}
		for _, id := range ids {
			c.Swap(id, exe)
			c.Restart(id)
		}
	}
	o.await("", "cluster upgrade hold")

	// A rolling upgrade ends at its first node, which can go back.
	swap(newer, 3)
	eventually(t, "both sides name the way", func() error {
		why := fmt.Sprint(c.Ready(3))
		if !strings.Contains(why, "stop all nodes") || !strings.Contains(c.NodeLog(1), "stop all nodes") {
			return errors.New(why)
		}
		return nil
	})
	save()
	if n := strings.Count(c.NodeLog(3), "release is too old"); n != 2 {
		t.Errorf("node 3 has %d warnings about its two peers", n)
	}
	swap(older, 3)
	o.awaitHealthy()

	// One node is forgotten.
	swap(newer, 1, 2)
	awaitJSON(o, "health", func(h api.Health) bool {
		return slices.ContainsFunc(h.Problems, func(p api.Problem) bool {
			return p.Kind == "release_too_old" && slices.Equal(p.Nodes, []int32{3})
		})
	})
	save()
	swap(newer, 3)
	o.awaitHealthy()
	o.awaitUpgrade(func(u api.Upgrade) bool { return u.CanGoBackTo == "0.6.1" })
	save()

	swap(older, 1, 2, 3)
	o.awaitHealthy()
	save()
	testkit.NoErr(t, c.CheckRecords(savedTopic, 0, saved, savedValue))
	eventually(t, "the replicas are equal", func() error { return c.DigestsEqual(savedTopic, 0, int64(saved)) })
	if strings.Contains(c.Logs(), "quarantined") { // errors are expected, because the minority logs that it is one
		t.Error("a replica was quarantined")
	}
}

// TestAnOlderNodeCannotJoin: it could not read the metadata. Its attempt changes nothing.
func TestAnOlderNodeCannotJoin(t *testing.T) {
	c := harness.Start(t, harness.Options{})
	c.Kill(3)
	c.Wipe(3)
	c.Swap(3, programOf(t, "0.7.0"))
	c.Restart(3)
	c.Eventually(time.Minute, "the node says why it cannot join", func() error {
		if !strings.Contains(c.Logs(), "node 3 runs an older release, which cannot read the metadata") {
			return errors.New("it is not in the logs")
		}
		return nil
	})

	c.Kill(3)
	c.Swap(3, harness.Binary(t))
	c.Restart(3)
	c.Must("health", "--wait", "1m")
}
