//go:build long

package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// openTxn produces a line to the topic paid in a transaction, and leaves the transaction open.
func openTxn(t *testing.T, c *harness.Cluster, id, line string) (*exec.Cmd, *strings.Builder) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), c.Exe, "produce", "paid", "--transactional-id", id, "--transaction-timeout",
		"10m", "--quiet")
	cmd.Env = append(os.Environ(), "CHRONIK_BOOTSTRAP="+strings.Join(c.Bootstrap(), ","))
	errs := &strings.Builder{}
	cmd.Stderr = errs
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		_, err = io.WriteString(in, line+"\n")
	}
	if err != nil {
		t.Fatal(err)
	}
	var out string
	describe := "'chronik txn describe " + id + "'"
	c.Eventually(20*time.Second, "the transaction of "+id+" holds the partition", func() error {
		if out = must(t, c, "", "topic", "describe", "paid"); !strings.Contains(out, describe) {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	golden(t, "topic describe paid", linesOf(t, out, describe), testkit.MaskPattern(`producer \d+`, "producer <id>"))
	return cmd, errs
}

// transactions checks the outcomes of transactions for consumers, and the commands that show and end them.
func transactions(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "paid", "--partitions", "1")
	committed := func(want string) {
		t.Helper()
		equal(t, "read_committed",
			must(t, c, "", "consume", "paid", "--from-beginning", "--exit-at-end", "--isolation", "read_committed"),
			want)
	}
	if out := must(t, c, "a\nb\n", "produce", "paid", "--transactional-id", "payments",
		"--json"); !strings.Contains(out, `"transaction":"committed"`) {
		t.Error(out)
	}
	committed("a\nb\n")

	cmd, errs := openTxn(t, c, "payments", "c")
	committed("a\nb\n")
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err == nil {
		t.Errorf("after Ctrl-C: no error, %q", errs)
	}
	golden(t, "Ctrl-C", errs.String())

	cmd, _ = openTxn(t, c, "refunds", "d")
	_ = cmd.Process.Kill()
	_ = cmd.Wait() // killed
	must(t, c, "e\n", "produce", "paid")
	committed("a\nb\n")
	if out := must(t, c, "", "txn", "list"); !strings.Contains(out, "refunds ") || strings.Contains(out, "payments ") ||
		!strings.Contains(out, " paid-0 ") {
		t.Error(out)
	}
	var d struct {
		Transaction  struct{ State string }
		Participants []struct {
			Partition   string
			FirstOffset int64 `json:"first_offset"`
		}
	}
	if err := json.Unmarshal([]byte(must(t, c, "", "txn", "describe", "refunds", "--json")), &d); err != nil {
		t.Fatal(err)
	}
	if d.Transaction.State != "open" || len(d.Participants) != 1 || d.Participants[0].Partition != "paid-0" ||
		d.Participants[0].FirstOffset != 5 {
		t.Errorf("%+v", d)
	}
	says(t, c, "txn", "abort", "refunds")
	says(t, c, "txn", "abort", "refunds")
	committed("a\nb\ne\n")
	fails(t, c, "TRANSACTIONAL_ID_NOT_FOUND", "txn", "abort", "unknown")
}
