//go:build long

package upgrade

import (
	"errors"
	"strings"
	"testing"
	"time"

	"chronik/test/lib/harness"
)

// TestGoingBackAfterAReturn: a node with many replicas loses its disk, first beside a node of release 0.6.1, and then
// after the upgrade. Only then do the reports share entries. After a snapshot, the older release opens the data.
func TestGoingBackAfterAReturn(t *testing.T) {
	older := programOf(t, "0.6.1")
	c := harness.Start(t, harness.Options{Exe: older})
	swap := func(exe string, ids ...int) {
		for _, id := range ids {
			c.Stop(id)
			c.Swap(id, exe)
			c.Restart(id)
			c.Must("health", "--wait", "1m")
		}
	}
	wipe := func() {
		c.Kill(3)
		c.Wipe(3)
		c.Restart(3)
		c.Must("health", "--wait", "1m")
	}
	swap(harness.Binary(t), 1, 2)
	c.CreateTopic("many", 240)
	wipe()
	swap(harness.Binary(t), 3)
	wipe()
	prepareDowngrade(c, release{version: "0.6.1"})
	swap(older, 1, 2, 3)
	c.CreateTopic("later", 1)
	checkLogs(t, c)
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
