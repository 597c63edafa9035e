//go:build integration

package cli

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// answering runs a command at a terminal on which an answer was typed. It compares the exit code and the output.
func (o *operator) answering(answer, line string, wantCode int, text string) {
	o.t.Helper()
	keyboard, input := harness.Terminal(o.t)
	testkit.Must(keyboard.WriteString(answer + "\n"))
	var out strings.Builder
	code := Run(o.t.Context(), o.args(line), input, &out, &out)
	if code != wantCode || !strings.Contains(out.String(), text) {
		o.t.Errorf("chronik %s, answer %s: exit code %d, want %d and %q:\n%s", line, answer, code, wantCode, text, &out)
	}
}

func TestFinalStepsAskAtATerminal(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset billing --topic orders --create --to 0")
	cl := o.client(kgo.TransactionalID("pay"))
	testkit.NoErr(t, cl.BeginTransaction())
	testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	for line, question := range map[string]string{
		"group reset billing --topic orders --to latest": "would reset billing on orders",
		"group delete billing":                           "delete billing with all offsets? yes/no",
		"txn abort pay":                                  "abort the transaction of pay, open for",
		"user delete anna":                               "delete the user anna with its password? yes/no",
		"cert revoke 1f":                                 "revoke 1f permanently? yes/no",
	} {
		o.answering("no", line, 1, question)
	}
	o.shows("group describe billing", "orders 0 0 ")
	o.answering("no", "group reset billing --topic orders --dry-run", 0, "would reset")
	o.answering("no", "group reset billing --topic orders --yes", 0, "reset billing")
	o.answering("yes", "txn abort pay", 0, "aborted the transaction of pay")
	o.answering("no", "txn abort pay", 0, "has no open transaction")
	o.answering("yes", "group delete billing", 0, "deleted billing")
}

func TestPartitionsAndNodesAskAtATerminal(t *testing.T) {
	o := newOperator(t)
	o.answering("no", "cluster remove-node 1", 1, "decommission node 1 permanently? yes/no")
	o.answering("no", "topic alter orders --partitions 3", 1, "give orders 3 partitions? yes/no")
	o.answering("no", "topic alter orders --partitions 3 --yes", 0, "altered orders")
}

func TestForgetAsksAtATerminal(t *testing.T) {
	o, store := &operator{t: t}, t.TempDir()
	mark := store + "/old/nodes/1"
	testkit.NoErr(t, os.MkdirAll(store+"/old/nodes", 0o700))
	testkit.NoErr(t, os.WriteFile(mark, nil, 0o600))
	testkit.NoErr(t, os.Chtimes(mark, time.Time{}, time.Now().Add(-time.Hour)))
	line := "backup forget --cluster old --from file://" + store
	o.answering("yes", line, 1, "add --last-backup")
	o.answering("no", line+" --last-backup", 1, "remove for good all backups of cluster old")
	o.answering("yes", line+" --last-backup --dry-run", 0, "would remove")
	testkit.Must(os.Stat(mark))
	o.answering("yes", line+" --last-backup", 0, "removed all backups")
	o.answering("yes", line, 1, "contains no backups")
}
