//go:build long

package defaults

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestForgottenRetention: one node restarts without the line that keeps records for 90 days.
func TestForgottenRetention(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, `topic.retention = "90d"`)
	c.found()

	// Each node leads a partition of both topics, and has the only replica of it. So the forgetful node decides.
	tenDaysAgo := fmt.Sprint(time.Now().Add(-10 * 24 * time.Hour).UnixMilli())
	fill := func(topic string, flags ...string) (acknowledged string) {
		c.must("", append([]string{"topic", "create", topic, "-p", "3", "-r", "1"}, flags...)...)
		for partition := range 3 {
			input := records(fmt.Sprint(topic, partition), 100)
			c.must(input, "produce", topic, "--partition", fmt.Sprint(partition), "--timestamp", tenDaysAgo)
			acknowledged += input
		}
		return acknowledged
	}
	orders := fill("orders")

	forgetful := c.nodes[2]
	forgetful.stop()
	forgetful.forget("topic.retention")
	forgetful.start()
	c.awaitHealth()

	// This topic shows when retention has run on each node.
	fill("clicks", "--config", "retention.ms=1d")
	await(t, "the clicks expire", func() bool { return len(c.read("clicks")) == 0 })

	c.mustHave("orders", orders)
	if out := c.must("", "cluster", "settings"); !strings.Contains(out, "2160h") {
		t.Errorf("the value in force is not shown:\n%s", out)
	}
}

// TestForgottenPeers: a node has a new disk, and its file lacks the line that names its cluster.
func TestForgottenPeers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.found()
	acknowledged := records("old", 100)
	c.must(acknowledged, "produce", "orders")

	forgetful := c.nodes[2]
	forgetful.process.Kill()
	forgetful.unmount()
	remember := forgetful.forget("cluster.peers")
	forgetful.start()

	// The node may find its cluster or wait. It must not take records as a cluster of its own.
	alone := &cluster{t: t, nodes: []*node{forgetful}}
	late := records("late", 1)
	if _, err := alone.run(15*time.Second, late, "produce", "other"); err == nil {
		defer c.mustHave("other", late)
	}

	forgetful.process.Kill()
	remember()
	forgetful.start()
	c.awaitHealth()
	c.mustHave("orders", acknowledged)
}
