package chroniktest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
)

// Target selects the node of a fault: a NodeID, a Leader or a Coordinator.
type Target interface{ parameters() parameters }

type parameters map[string]any

func (p parameters) parameters() parameters { return p }

// NodeID is the id of a node, from 1 on.
type NodeID int

func (id NodeID) parameters() parameters { return parameters{"node": id} }

// Leader selects the leader of a partition.
func Leader(topic string, partition int32) Target {
	return parameters{"topic": topic, "partition": partition}
}

// Coordinator selects the coordinator of a group.
func Coordinator(group string) Target { return parameters{"group": group} }

// Kill kills a node with SIGKILL. Like all faults, it returns the node when the fault is in effect, and calls t.Fatal
// if Chronik refuses.
func (c *Cluster) Kill(t testing.TB, node Target) NodeID {
	t.Helper()
	return c.post(t, "kill", node).Node
}

// Restart starts a node again, and waits up to a minute until it is ready. If it runs, it is killed first.
func (c *Cluster) Restart(t testing.TB, node Target) NodeID {
	t.Helper()
	return c.RestartWithin(t, node, time.Minute)
}

// RestartWithin is Restart with another limit. A node is ready only together with a majority, so start the first of
// several dead nodes with a wait of 0.
func (c *Cluster) RestartWithin(t testing.TB, node Target, wait time.Duration) NodeID {
	t.Helper()
	a := c.post(t, "restart", node, parameters{"wait": wait})
	if wait > 0 && !a.Ready {
		t.Fatalf("restart: node %d has started, but is not ready after %v", a.Node, wait)
	}
	return a.Node
}

// Wipe removes the data of a node that was killed.
func (c *Cluster) Wipe(t testing.TB, node NodeID) NodeID {
	t.Helper()
	return c.post(t, "wipe", node).Node
}

// Freeze pauses a node. Its connections stay open, but it does not answer.
func (c *Cluster) Freeze(t testing.TB, node Target) NodeID {
	t.Helper()
	return c.post(t, "freeze", node).Node
}

// CutOff separates a node from the other nodes.
func (c *Cluster) CutOff(t testing.TB, node Target) NodeID {
	t.Helper()
	return c.post(t, "cut-off", node).Node
}

// CutOffWithClients separates a node from the other nodes and from its clients.
func (c *Cluster) CutOffWithClients(t testing.TB, node Target) NodeID {
	t.Helper()
	return c.post(t, "cut-off", node, parameters{"clients": true}).Node
}

// SlowDown delays all that clients and other nodes send to a node.
func (c *Cluster) SlowDown(t testing.TB, node Target, delay time.Duration) NodeID {
	t.Helper()
	return c.post(t, "slow-down", node, parameters{"delay": delay}).Node
}

// MoveLeader lets another node lead a partition, and returns it.
func (c *Cluster) MoveLeader(t testing.TB, topic string, partition int32) NodeID {
	t.Helper()
	return c.post(t, "move-leader", Leader(topic, partition)).Node
}

// MoveLeaderTo is MoveLeader with a chosen node.
func (c *Cluster) MoveLeaderTo(t testing.TB, topic string, partition int32, to NodeID) NodeID {
	t.Helper()
	return c.post(t, "move-leader", Leader(topic, partition), parameters{"to": to}).Node
}

// MoveCoordinator lets another node coordinate a group, and returns it.
func (c *Cluster) MoveCoordinator(t testing.TB, group string) NodeID {
	t.Helper()
	return c.post(t, "move-coordinator", Coordinator(group)).Node
}

// MoveCoordinatorTo is MoveCoordinator with a chosen node.
func (c *Cluster) MoveCoordinatorTo(t testing.TB, group string, to NodeID) NodeID {
	t.Helper()
	return c.post(t, "move-coordinator", Coordinator(group), parameters{"to": to}).Node
}

// FailNext lets the next count requests of a kind fail, on whichever node, without any effect. request and code are
// Kafka's names, such as "Produce" and "NOT_ENOUGH_REPLICAS".
func (c *Cluster) FailNext(t testing.TB, request, code string, count int) {
	t.Helper()
	c.post(t, "fail-next", parameters{"request": request, "error": code, "count": count})
}

// AssertFired calls t.Fatal unless each error of this test's FailNext has fired. It waits for up to 10 seconds.
func (c *Cluster) AssertFired(t testing.TB) {
	t.Helper()
	c.AssertFiredWithin(t, 10*time.Second)
}

// AssertFiredWithin is AssertFired with another limit.
func (c *Cluster) AssertFiredWithin(t testing.TB, wait time.Duration) {
	t.Helper()
	c.send(t, "assert-fired", c.owners.of(t, false), parameters{"wait": wait})
}

// Heal undoes Freeze, CutOff and SlowDown of some nodes. Without nodes it heals all, and also undoes FailNext, except
// for the faults of parallel tests.
func (c *Cluster) Heal(t testing.TB, nodes ...NodeID) {
	t.Helper()
	if len(nodes) == 0 {
		c.send(t, "heal", c.owners.of(t, true))
	}
	for _, node := range nodes {
		c.send(t, "heal", node)
	}
}

// Reset heals all nodes, starts those that do not run, and waits until they are ready. Topics and records stay. It
// prints a warning for each injected error that has not fired.
//
// The faults of parallel tests stay. While a node has one, Reset does not wait.
func (c *Cluster) Reset(t testing.TB) {
	t.Helper()
	for _, text := range c.send(t, "reset", c.owners.of(t, true), parameters{"quiet": true}).Warnings {
		printWarning(t.Name(), warningPrefix+text)
	}
}

type answer struct {
	Node        NodeID
	Ready       bool
	Warnings    []string
	Error, Hint string
}

// client has its own transport, because a test may replace the default one. Chronik's own limits are shorter than the
// timeout, which ends only the wait for a process that hangs.
var client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 5 * time.Minute}

// post sends a fault that belongs to t.
func (c *Cluster) post(t testing.TB, action string, parts ...Target) answer {
	t.Helper()
	return c.send(t, action, append(parts, c.owners.add(t))...)
}

func (c *Cluster) send(t testing.TB, action string, parts ...Target) (a answer) {
	t.Helper()
	if c.stopped.Load() {
		t.Fatalf("%s: the cluster is stopped", action)
	}
	query := url.Values{}
	for _, part := range parts {
		for name, value := range part.parameters() {
			query.Set(name, fmt.Sprint(value))
		}
	}

	response, err := client.Post(c.Control+"/"+action+"?"+query.Encode(), "", nil)
	if err == nil {
		err = json.NewDecoder(response.Body).Decode(&a)
		_ = response.Body.Close() // it has been read
	}
	if err != nil {
		t.Fatalf("%s: no response from chronik dev: %v", action, err)
	}
	if a.Error != "" {
		t.Fatalf("%s: %s", action, strings.TrimSpace(a.Error+"\n"+a.Hint))
	}
	return a
}
