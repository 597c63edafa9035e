//go:build long

package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
)

// TestNodesLeave empties, keeps and removes nodes: first one that runs, then one that is dead.
func TestNodesLeave(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 4})
	must(t, c, "", "topic", "create", "orders", "--partitions", "12", "--replication-factor", "3")
	must(t, c, strings.Repeat("a record\n", 5000), "produce", "orders")
	fails(t, c, "node 9 is not in the cluster", "cluster", "drain", "9")

	must(t, c, "", "cluster", "drain", "4", "--dry-run")
	if d := draining(t, c); len(d) > 0 {
		t.Errorf("a dry run has begun to empty %+v", d)
	}
	if out := must(t, c, "", "cluster", "drain", "4"); !strings.Contains(out, "node 4 is empty") {
		t.Errorf("%s", out)
	}
	held(t, c, 4, 0)
	if out := must(t, c, "", "status"); !strings.Contains(out, "draining") ||
		!strings.Contains(out, "node 4 is empty and gets no replicas") {
		t.Errorf("%s", out)
	}
	must(t, c, "", "cluster", "drain", "4", "--cancel")
	must(t, c, "", "cluster", "rebalance")
	held(t, c, 4, 9)

	if out := must(t, c, "", "cluster", "remove-node", "4"); !strings.Contains(out,
		"removed node 4: its process has ended") {
		t.Errorf("%s", out)
	}
	c.Eventually(5*time.Second, "node 4 has ended", func() error { // its addresses were closed a moment before
		if c.Node(4).Alive() {
			return errors.New("it runs")
		}
		return nil
	})
	must(t, c, "", "health", "--wait", "20s")
	fails(t, c, "nothing was changed, because 12 partitions cannot move", "cluster", "remove-node", "3")

	c.Kill(3)
	must(t, c, "", "topic", "alter", "orders", "--replication-factor", "2") // those on node 3 go
	if out := must(t, c, "", "cluster", "remove-node", "3"); !strings.Contains(out,
		"removed node 3: do not start it again") {
		t.Errorf("%s", out)
	}
	must(t, c, "", "health", "--wait", "20s")
	must(t, c, "", "verify", "orders")
	equal(t, "records", must(t, c, "", "consume", "orders", "--from-beginning", "--exit-at-end"),
		strings.Repeat("a record\n", 5000))
}

func draining(t *testing.T, c *harness.Cluster) []api.Draining {
	t.Helper()
	var all api.Moves
	if err := c.Get(1, "/v1/cluster/moves", &all); err != nil {
		t.Fatal(err)
	}
	return all.Draining
}

// held waits until node id has n replicas of topics.
func held(t *testing.T, c *harness.Cluster, id, n int) {
	t.Helper()
	c.Eventually(10*time.Second, fmt.Sprintf("node %d has %d replicas", id, n), func() error {
		var got api.Replicas
		if err := c.Get(id, "/v1/replicas", &got); err != nil {
			return err
		}
		has := 0
		for _, r := range got.Replicas {
			if !strings.HasPrefix(r.Topic, "__") {
				has++
			}
		}
		if has != n {
			return fmt.Errorf("%d", has)
		}
		return nil
	})
}

// TestReplicationFactor: the topic and the consumer groups of a node that was alone survive its death after it has
// got company.
func TestReplicationFactor(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.Set(1, "cluster.peers=1@"+c.Node(1).Raft) // the others join with the same list
	must(t, c, "", "topic", "create", "orders", "--partitions", "6")
	must(t, c, strings.Repeat("a record\n", 1000), "produce", "orders")
	must(t, c, "", "consume", "orders", "--group", "billing", "--max", "10")
	c.Join()
	c.Join()
	if out := must(t, c, "", "status"); !strings.Contains(out, "orders-0 to 5") ||
		!strings.Contains(out, "'chronik topic alter orders --replication-factor 3'") {
		t.Errorf("%s", out)
	}
	fails(t, c, "orders-0 to 5: 4 replicas need 4 nodes, and only 3 can have one", "topic", "alter", "orders",
		"--replication-factor", "4")
	must(t, c, "", "topic", "alter", "orders", "--replication-factor", "3")
	c.Eventually(60*time.Second, "the coordinators have three replicas", func() error {
		var cl api.Cluster
		if err := c.Get(1, "/v1/cluster", &cl); err != nil {
			return err
		}
		for _, p := range cl.Internal {
			if len(p.Replicas) != 3 || p.Move != nil {
				return fmt.Errorf("%+v", p)
			}
		}
		return nil
	})
	var h api.Health
	if err := json.Unmarshal([]byte(must(t, c, "", "health", "--wait", "20s", "--json")), &h); err != nil ||
		len(h.Problems) > 0 {
		t.Errorf("%v, %+v", err, h)
	}
	c.Kill(1)
	c.Eventually(20*time.Second, "another node coordinates the consumer group", func() error {
		if r := runCLI(t, c, nil, "consume", "orders", "--group", "billing", "--max", "10"); r.code != 0 {
			return fmt.Errorf("%s", r.errs)
		}
		return nil
	})
}

// TestFrozenNode: the process of the node with the first address is frozen, so the address accepts connections and
// never answers. Every command uses the others.
func TestFrozenNode(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	must(t, c, "", "topic", "create", "orders", "--partitions", "3")
	must(t, c, "a\nb\n", "produce", "orders")
	must(t, c, "", "consume", "orders", "--group", "billing", "--max", "1")
	must(t, c, "", "health", "--wait", "20s")
	if err := syscall.Kill(c.Node(1).PID, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Kill(c.Node(1).PID, syscall.SIGCONT) })
	c.Eventually(20*time.Second, "the others notice it", func() error {
		var cl api.Cluster
		if err := c.Get(2, "/v1/cluster", &cl); err != nil {
			return err
		}
		if cl.NodeByID(1).Alive {
			return errors.New("it counts as alive")
		}
		return nil
	})
	for _, command := range []string{
		"status", "topic list", "topic describe orders", "group list", "group describe billing", "txn list",
		"quota list", "cluster rebalance --dry-run",
		"consume orders --from-beginning --exit-at-end", "produce orders", "consume orders --group billing --max 1",
		"topic create more", "topic delete more",
	} {
		began := time.Now()
		out := must(t, c, "c\n", strings.Fields(command)...)
		harness.AtMost(t, command, time.Since(began), 10*time.Second)
		if command == "status" && !strings.Contains(out, "node 1 is down or unreachable") {
			t.Errorf("%s", out)
		}
	}
	if r := runCLI(t, c, nil, "health"); r.code != 1 || !strings.Contains(r.errs, "the cluster is not healthy") {
		t.Errorf("exit code %d: %s%s", r.code, r.out, r.errs)
	}
}
