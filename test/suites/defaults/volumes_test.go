//go:build long

package defaults

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"chronik/test/lib/harness"
)

// TestMissingVolumes: all nodes start without their volumes, and later one does.
func TestMissingVolumes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.found()
	acknowledged := records("old", 100)
	c.must(acknowledged, "produce", "orders")

	var mounts []func()
	for _, n := range c.nodes {
		n.process.Kill()
		mounts = append(mounts, n.unmount())
	}
	c.start()
	c.mustFail(records("homeless", 10), "produce", "orders")

	for i, n := range c.nodes {
		n.awaitLog("chronik cluster init")
		n.process.Kill()
		mounts[i]()
	}
	c.start()
	c.awaitHealth()
	c.mustHave("orders", acknowledged)

	// An empty node joins a living cluster by itself, and can then stand in for any other one.
	c.nodes[0].process.Kill()
	c.nodes[0].unmount()
	c.nodes[0].start()
	c.awaitHealth()
	c.nodes[1].process.Kill()
	more := records("new", 100)
	c.must(more, "produce", "orders")
	c.mustHave("orders", acknowledged+more)
}

// TestStartedCopy: the volumes of a stopped cluster are copied, and start at other addresses with the same object store.
func TestStartedCopy(t *testing.T) {
	t.Parallel()
	store := fmt.Sprintf("object_store.url = %q", "file://"+t.TempDir())
	original := newCluster(t, 3, store)
	original.found()
	original.must("", "topic", "create", "clicks", "-p", "1", "--config", "remote.storage.enable=true",
		"--config", "local.retention.bytes=1", "--config", "segment.bytes=100000")
	acknowledged := records("real", 1000)
	original.must(acknowledged, "produce", "clicks", "--batch-records", "50", "--compression", "none")
	original.must("", "backup", "now")
	isTiered := regexp.MustCompile(`LOCAL START.*\n0 +(9\d\d|1000) `)
	await(t, "most records are only in the object store", func() bool {
		return isTiered.MatchString(original.must("", "topic", "describe", "clicks"))
	})
	original.stop()

	copied := newCluster(t, 3, store)
	for i, n := range copied.nodes {
		harness.CopyDir(t, original.nodes[i].dir, n.dir)
	}
	copied.start()
	for _, n := range copied.nodes {
		n.awaitLog("chronik cluster confirm")
	}

	// Somebody tidies up the copy. It may refuse each of these steps.
	for _, command := range [][]string{
		{"backup", "now"}, {"topic", "delete", "clicks", "--yes"}, {"backup", "forget", "clicks", "--yes"},
	} {
		_, err := copied.run(20*time.Second, "", command...)
		t.Logf("in the copy: %v: %v", command, err)
	}
	for _, n := range copied.nodes {
		n.process.Kill()
	}

	original.start()
	original.awaitHealth()
	original.mustHave("clicks", acknowledged)
}

// TestRestoredSnapshot: a volume goes back to a snapshot whose records have passed their retention since.
func TestRestoredSnapshot(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, fmt.Sprintf("object_store.url = %q", "file://"+t.TempDir()))
	c.found()
	n := c.nodes[0]
	c.must("", "topic", "create", "orders", "--config", "retention.ms=1d")
	c.must("", "backup", "now")

	// The node stops long before its first pass of retention could see these records expired.
	expiry := time.Now().Add(20 * time.Second)
	acknowledged := records("order", 100)
	c.must(acknowledged, "produce", "orders", "--timestamp", fmt.Sprint(expiry.Add(-24*time.Hour).UnixMilli()))
	n.stop()
	harness.CopyDir(t, n.dir, n.dir+".snapshot")

	n.start()
	c.awaitHealth()
	c.must(records("undone", 1), "produce", "other")
	c.must("", "backup", "now")
	n.stop()

	await(t, "the records are older than their retention", func() bool { return time.Now().After(expiry) })
	harness.CopyDir(t, n.dir+".snapshot", n.dir)
	n.start()
	n.awaitLog("chronik cluster confirm")
	c.must("", "ready", "--wait", "2m", "--data-dir", n.dir)

	// Retention runs every 30 seconds.
	for began := time.Now(); time.Since(began) < 45*time.Second && !t.Failed(); time.Sleep(5 * time.Second) {
		c.mustHave("orders", acknowledged)
	}
}
