package cli

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/test/harness"
)

// TestLongFrozenNode: the process of the node with the first address is frozen, so the address accepts connections and
// never answers. Every command uses the others.
func TestLongFrozenNode(t *testing.T) {
	harness.Long(t)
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
		if command == "status" && !strings.Contains(out, "node 1 is down or out of reach") {
			t.Errorf("%s", out)
		}
	}
	if r := runCLI(t, c, nil, "health"); r.code != 1 || !strings.Contains(r.errs, "the cluster is not healthy") {
		t.Errorf("exit code %d: %s%s", r.code, r.out, r.errs)
	}
}
