//go:build integration

package cli

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

// TestConsumeAroundTransactions: consume warns of hidden offsets, of missing records and of uncommitted ones. The
// offsets have: 0 committed, 1 its marker, 2 aborted, 3 its marker, 4 open, 5 later.
func TestConsumeAroundTransactions(t *testing.T) {
	kafka, _ := startNode(t)
	t.Setenv("CHRONIK_BOOTSTRAP", kafka)
	t.Setenv("CHRONIK_REGISTRY", "")
	do := func(in, line string) string {
		var out, errs strings.Builder
		code := Run(t.Context(), strings.Fields(line), strings.NewReader(in), &out, &errs)
		return fmt.Sprint(code, " ", strings.Fields(out.String()), " ", errs.String())
	}
	do("", "health --wait 30s")
	do("", "topic create t --partitions 1")
	cl := testkit.Must(kgo.NewClient(kgo.SeedBrokers(kafka), kgo.TransactionalID("pay"), kgo.DefaultProduceTopic("t"),
		kgo.TransactionTimeout(10*time.Minute)))
	defer cl.Close()
	for _, value := range []string{"committed", "aborted", "open"} {
		err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
		if err == nil && value != "open" {
			err = cl.EndTransaction(t.Context(), value == "committed")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	do("later", "produce t")
	if got := do("", "consume t --newest-first --json --where offset=2"); !strings.HasSuffix(got,
		`"value":"aborted","transaction":"aborted"}] `) {
		t.Errorf("the mark of a record: %s", got)
	}
	const all, at = "--from-beginning --exit-at-end ", "--partition 0 --max 1 --isolation read_uncommitted --offset "
	for flags, want := range map[string]string{
		all + "--isolation read_committed":                "0 [committed] ",
		all + "--contains open":                           "0 [open] ",
		all + "--contains later":                          "0 [later] ",
		"--from-beginning --max 1":                        "0 [committed] ",
		"--from-beginning --max 2":                        "0 [committed open] ",
		all + "--contains aborted":                        "0 [] ",
		"--partition 0 --max 1 --offset 2 --exact-offset": "0 [aborted] ",
		"--last 3 --exit-at-end":                          "0 [committed open later] ",
		"--newest-first --isolation read_uncommitted":     "0 [later open aborted committed] ",
		at + "1":                "0 [aborted] ",
		at + "2 --exact-offset": "0 [aborted] ",
		at + "1 --exact-offset": "1 [] ",
		at + "6 --exact-offset": "1 [] ",
		"--newest-first":        "0 [later open committed] ",
		"--newest-first --isolation read_committed --max 2": "0 [later committed] ",
		"--newest-first --before 2":                         "0 [committed] ",
		"--newest-first --before 1798443203000":             "0 [later open committed] ",
		"--newest-first --before 1 --from 2":                "0 [] ",
		"--newest-first --before now-1h":                    "0 [] ",
		"--newest-first --group g":                          "2 [] ",
		"--exact-offset":                                    "2 [] ",
	} {
		got := do("", "consume t "+flags)
		messages, ok := strings.CutPrefix(got, want)
		if !ok {
			t.Errorf("%s: %s, want %s", flags, got, want)
		}
		testkit.Golden(t, flags, messages)
	}
}

// TestConsumeEndsAtAnAbortedRecord: the client gets nothing for the last offset before the open transaction.
func TestConsumeEndsAtAnAbortedRecord(t *testing.T) {
	o := newOperator(t)
	begin := func(id string) *kgo.Client {
		cl := testkit.Must(kgo.NewClient(kgo.SeedBrokers(o.kafka), kgo.TransactionalID(id),
			kgo.RecordPartitioner(kgo.ManualPartitioner())))
		t.Cleanup(cl.Close)
		testkit.NoErr(t, cl.BeginTransaction())
		testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(id)}).FirstErr())
		return cl
	}
	aborted, open := begin("aborted"), begin("open")
	testkit.NoErr(t, aborted.EndTransaction(t.Context(), kgo.TryAbort))
	const consume = "consume orders --isolation read_committed --exit-at-end"
	o.awaitText("consume orders --from-beginning --exit-at-end --json", `"transaction":"aborted"`)
	o.shows(consume+" --from-beginning", "a\nb\nc\nd\ne\nchronik: warning")
	o.refuses(consume + " --partition 0 --offset 5 --exact-offset")
	if err := open.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Errorf("consume has waited until the open transaction timed out: %v", err)
	}
}
