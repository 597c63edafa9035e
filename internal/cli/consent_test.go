//go:build integration

package cli

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/connect"
	"chronik/test/lib/harness"
)

// answering runs a command at a terminal on which an answer was typed. It compares the exit code and the output.
func (o *operator) answering(answer, line string, wantCode int, masks ...testkit.Mask) {
	o.t.Helper()
	keyboard, input := harness.Terminal(o.t)
	testkit.Must(keyboard.WriteString(answer + "\n"))
	var out strings.Builder
	code := Run(o.t.Context(), o.args(line), input, &out, &out)
	if code != wantCode {
		o.t.Errorf("chronik %s, answer %s: exit code %d, want %d:\n%s", line, answer, code, wantCode, &out)
	}
	if o.kafka != "" && o.cluster == "" {
		o.cluster = testkit.Must((&connect.Bootstrap{Addrs: o.kafka}).ClusterID(o.t.Context()))
		o.transcript.Mask(o.cluster, "<cluster>")
	}
	o.golden(line+" <<< "+answer, singleSpaces(out.String()), masks...)
}

func TestFinalStepsAskAtATerminal(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset billing --topic orders --create --to 0")
	cl := o.client(kgo.TransactionalID("pay"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testkit.NoErr(t, cl.BeginTransaction())
	testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	for _, line := range []string{
		"group reset billing --topic orders --to latest", "group delete billing", "txn abort pay", "cert revoke 1f",
	} {
		o.answering("no", line, 1, testkit.MaskDurations)
	}
	o.shows("group describe billing", "orders 0 0 ")
	o.answering("no", "group reset billing --topic orders --dry-run --to earliest", 0)
	o.answering("no", "group reset billing --topic orders --yes --to earliest", 0)
	o.answering("yes", "txn abort pay", 0, testkit.MaskDurations)
	o.answering("no", "txn abort pay", 0)
	o.answering("yes", "group delete billing", 0)
}

func TestPartitionsAndNodesAskAtATerminal(t *testing.T) {
	o := newOperator(t)
	o.answering("no", "cluster decommission 1", 1)
	o.answering("no", "topic alter orders --partitions 3", 1)
	o.answering("no", "topic alter orders --partitions 3 --yes", 0)
}

func TestForgetAsksAtATerminal(t *testing.T) {
	o, store := &operator{t: t}, t.TempDir()
	mark := store + "/old/nodes/1"
	testkit.NoErr(t, os.MkdirAll(store+"/old/nodes", 0o700))
	testkit.NoErr(t, os.WriteFile(mark, nil, 0o600))
	testkit.NoErr(t, os.Chtimes(mark, time.Time{}, time.Now().Add(-time.Hour)))
	line := "backup forget --cluster old --from file://" + store
	o.answering("yes", line, 1)
	o.answering("no", line+" --last-backup", 1)
	o.answering("yes", line+" --last-backup --dry-run", 0)
	testkit.Must(os.Stat(mark))
	o.answering("yes", line+" --last-backup", 0)
	o.answering("yes", line, 1)
}
