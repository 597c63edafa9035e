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

// swapStopped stops some nodes together, and starts them with the program exe.
func swapStopped(c *harness.Cluster, exe string, ids ...int) {
	for _, id := range ids {
		c.Stop(id)
	}
	for _, id := range ids {
		c.Swap(id, exe)
		c.Restart(id)
	}
}

// checkNoQuarantine is checkLogs for nodes that have been a minority, which they log as an error.
func checkNoQuarantine(t *testing.T, c *harness.Cluster) {
	t.Helper()
	if strings.Contains(c.Logs(), "quarantined") {
		t.Error("a replica was quarantined")
	}
}

// TestAnOlderPeerIsRefused: the nodes of this build and of 0.9 stay apart, both name the step, and the side with the
// majority goes on. Nodes of 0.10 are peers even while the cluster is still held at 0.9.
func TestAnOlderPeerIsRefused(t *testing.T) {
	t.Parallel()
	const step = "upgrade all nodes to 0.10 and run 'chronik cluster upgrade finalize'"
	older, peer, newer := programOf(t, "0.9.0"), programOf(t, "0.10.0"), harness.Binary(t)
	c := harness.Start(t, harness.Options{Exe: older})
	c.CreateTopic(savedTopic, 1)
	newOperator(t, c, older).await("", "cluster upgrade hold")
	o := operator{t: t, c: c, exe: newer, bootstrap: c.Node(2).Kafka, dir: c.Node(2).Dir}
	saved := 0
	save := func() {
		o.node().save(t, savedTopic, saved, saved+10)
		saved += 10
	}

	// A rolling upgrade ends at its first node, which can take the step.
	swapStopped(c, newer, 3)
	eventually(t, "both sides name the step", func() error {
		why := fmt.Sprint(c.Ready(3))
		if !strings.Contains(why, step) || !strings.Contains(c.NodeLog(1), step) {
			return errors.New(why)
		}
		return nil
	})
	save()
	if n := strings.Count(c.NodeLog(3), "release is too old"); n != 2 {
		t.Errorf("node 3 has %d warnings about its two peers", n)
	}
	swapStopped(c, peer, 3)
	o.awaitHealthy()

	// One node is forgotten.
	swapStopped(c, newer, 2, 3)
	awaitJSON(o, "health", func(h api.Health) bool {
		return slices.ContainsFunc(h.Problems, func(p api.Problem) bool {
			return p.Kind == "release_too_old" && slices.Equal(p.Nodes, []int32{1}) && strings.Contains(p.Advice, step)
		})
	})
	save()
	swapStopped(c, peer, 1)
	o.awaitHealthy()
	save()

	// The hold at 0.9 still allows a downgrade to 0.10.
	swapStopped(c, newer, 1)
	o.awaitHealthy()
	o.awaitUpgrade(func(u api.Upgrade) bool { return u.CanGoBackTo == "0.10" && u.ClusterVersion == 16 })
	save()
	swapStopped(c, peer, 1, 2, 3)
	o.awaitHealthy()
	save()
	testkit.NoErr(t, c.CheckRecords(savedTopic, 0, saved, savedValue))
	eventually(t, "the replicas are equal", func() error { return c.DigestsEqual(savedTopic, 0, int64(saved)) })
	checkNoQuarantine(t, c)
}

// TestAnOlderNodeCannotJoin: it could not read the metadata. Its attempt changes nothing.
func TestAnOlderNodeCannotJoin(t *testing.T) {
	c := harness.Start(t, harness.Options{})
	c.Kill(3)
	c.Wipe(3)
	c.Swap(3, programOf(t, lastRelease().version))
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
