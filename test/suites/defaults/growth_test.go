//go:build long

package defaults

import (
	"encoding/json"
	"slices"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// TestSingleNodeGrows: the operator adds two nodes to a single one, and later loses the first disk.
func TestSingleNodeGrows(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	all, first := c.nodes, c.nodes[0]
	c.nodes = all[:1]
	remember := first.forget("cluster.peers")
	c.found()
	acknowledged := records("early", 100)
	c.must(acknowledged, "produce", "orders")
	c.must("topics: {applied: {replicas: 3}}", "apply", "-f", "-")
	c.must("", "topic", "create", "scratch")
	c.must("", "topic", "alter", "scratch", "--replication-factor", "1")

	first.stop()
	remember()
	c.nodes = all
	c.start()
	factorOf := func(name string) int {
		var topics []adminapi.Topic
		testkit.NoErr(t, json.Unmarshal([]byte(c.must("", "topic", "list", "--json")), &topics))
		return topics[slices.IndexFunc(topics, func(t adminapi.Topic) bool { return t.Topic == name })].ReplicationFactor
	}
	c.awaitReady()
	await(t, "the topics have three replicas", func() bool { return factorOf("orders") == 3 && factorOf("applied") == 3 })
	if got := factorOf("scratch"); got != 1 {
		t.Errorf("a topic for which one replica was chosen has %d", got)
	}

	c.must("", "topic", "delete", "scratch", "--yes")
	c.must("", "cluster", "may-stop", "1", "--destroy", "--wait", "2m")
	first.stop()
	first.unmount()
	c.mustHave("orders", acknowledged)
}
