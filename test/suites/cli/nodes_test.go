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
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestNodesLeave empties, keeps and removes nodes: first one that runs, then one that is dead.
func TestNodesLeave(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 4})
	must(t, c, "", "topic", "create", "orders", "--partitions", "12", "--replication-factor", "3")
	must(t, c, strings.Repeat("a record\n", 5000), "produce", "orders")
	refuses(t, c, "cluster", "drain", "9")

	must(t, c, "", "cluster", "drain", "4", "--dry-run")
	if d := draining(t, c); len(d) > 0 {
		t.Errorf("a dry run has begun to empty %+v", d)
	}
	golden(t, "cluster drain 4", lastLine(must(t, c, "", "cluster", "drain", "4")))
	held(t, c, 4, 0)
	if out := wantProblem(t, c, finding.Draining.Name); !strings.Contains(out, "draining") {
		t.Errorf("%s", out)
	}
	must(t, c, "", "cluster", "drain", "4", "--cancel")
	must(t, c, "", "cluster", "rebalance")
	held(t, c, 4, 9)

	golden(t, "cluster decommission 4", lastLine(must(t, c, "", "cluster", "decommission", "4")))
	c.Eventually(5*time.Second, "node 4 has ended", func() error { // its addresses were closed a moment before
		if c.Node(4).Alive() {
			return errors.New("it runs")
		}
		return nil
	})
	must(t, c, "", "health", "--wait", "20s")
	refuses(t, c, "cluster", "decommission", "3")

	c.Kill(3)
	must(t, c, "", "topic", "alter", "orders", "--replication-factor", "2") // those on node 3 go
	golden(t, "cluster decommission 3", lastLine(must(t, c, "", "cluster", "decommission", "3")))
	must(t, c, "", "health", "--wait", "20s")
	must(t, c, "", "verify", "orders")
	equal(t, "records", must(t, c, "", "consume", "orders", "--from-beginning", "--exit-at-end"),
		strings.Repeat("a record\n", 5000))
}

// lastLine returns the result of a command that prints its plan first.
func lastLine(out string) string {
	return out[strings.LastIndex(strings.TrimSpace(out), "\n")+1:]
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
	must(t, c, "", "topic", "create", "orders", "--partitions", "6", "--replication-factor", "1")
	must(t, c, strings.Repeat("a record\n", 1000), "produce", "orders")
	must(t, c, "", "consume", "orders", "--group", "billing", "--max", "10")
	c.Join()
	c.Join()
	if out := must(t, c, "", "status"); !strings.Contains(out, "orders-0 to 5") ||
		!strings.Contains(out, "'chronik topic alter orders --replication-factor 3'") {
		t.Errorf("%s", out)
	}
	refuses(t, c, "topic", "alter", "orders", "--replication-factor", "4")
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
		len(h.Problems) != 1 || h.Problems[0].Kind != api.WouldFound {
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
		must(t, c, "c\n", strings.Fields(command)...)
	}
	wantProblem(t, c, finding.NodeDown.Name, testkit.MaskPattern(`[,:;] .*`, ""))
	r := runCLI(t, c, nil, "health")
	if r.code != 1 {
		t.Errorf("exit code %d: %s%s", r.code, r.out, r.errs)
	}
	golden(t, "health", r.errs)
}
