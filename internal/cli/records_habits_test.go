//go:build integration

package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

// consumes compares the output of 'chronik consume' with words, in any order.
func (o *operator) consumes(flags, want string) {
	o.t.Helper()
	out, code := o.run("consume "+flags, "")
	if got := strings.Join(slices.Sorted(slices.Values(strings.Fields(out))), " "); code != 0 || got != want {
		o.t.Errorf("chronik consume %s: exit code %d, %q, want %q", flags, code, out, want)
	}
}

func (o *operator) produces(flags, input string) string {
	o.t.Helper()
	out, code := o.run("produce --quiet "+flags, input)
	if code != 0 {
		o.t.Fatalf("chronik produce %s: exit code %d: %s", flags, code, out)
	}
	return out
}

func TestConsumeRanges(t *testing.T) {
	o := newOperator(t)
	o.shows("topic alter orders --config message.timestamp.after.max.ms=9223372036854775807")
	o.produces("orders --partition 1 --timestamp 4102444800000", "x\ny\nz\n")
	for flags, want := range map[string]string{
		"orders --last 2 -e":                          "d e y z",
		"orders --last 4 -e":                          "b c d e x y z",
		"orders --last 0 -e":                          "",
		"-C -t orders -p 0 -o -2 -c 1":                "d",
		"orders -o beginning -e -p 1":                 "x y z",
		"orders -o 1:3":                               "b c y z",
		"orders -o :1":                                "a x",
		"orders -o 3:end":                             "d e",
		"orders -o -1:end":                            "e z",
		"orders -p 0 -o 3 -n 1":                       "d",
		"orders -p 0 --offset 1 --before 3":           "b c",
		"orders --before 4 --last 1":                  "d z",
		"orders --before 0s":                          "a b c d e",
		"orders -e -o s@4102444800000":                "x y z",
		"orders -e --from 2099-01-01T12:00":           "x y z",
		"orders -p 0 -o start --max-messages 2":       "a b",
		`orders -p 1 -o -1 -e -f %o=%s\n`:             "2=z",
		"--topic orders -p 1 --offset earliest -n 1 ": "x",
	} {
		o.consumes(flags, want)
	}
	if out := o.shows(`consume orders -p 0 --last 2 -e -f %s\n`); out != "d\ne\n" {
		t.Errorf("the last records, oldest first: %q", out)
	}
	o.says("consume orders -o 4:20", "e\n")
	o.says("consume orders -p 0 -o +4 -e")
	for _, flags := range []string{
		"-o 3",
		"-o @-1h",
		"-o -5 -g billing",
		"-o stored",
		"-o 1:x",
		"-n 1 -c 2",
		"-f %T",
		"other --newest-first",
		"--before 3 -g billing",
		"--last 1 --from latest",
	} {
		o.misused("consume orders " + flags)
	}
}

// TestLastCountsRecords: markers and aborted records have offsets, too.
func TestLastCountsRecords(t *testing.T) {
	o := newOperator(t)
	cl := o.client(kgo.TransactionalID("pay"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, value := range []string{"committed", "aborted"} {
		testkit.NoErr(t, cl.BeginTransaction())
		testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
		testkit.NoErr(t, cl.EndTransaction(t.Context(), value == "committed"))
	}
	o.awaitText("consume orders --from-beginning -e -J", `"transaction":"aborted"`)
	o.consumes("orders --last 2 -e --isolation read_uncommitted", "aborted committed")
	o.consumes("orders --last 2 -e --read-committed", "committed e")
}

func TestConsumeSeveralTopics(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create refunds --partitions 1")
	o.produces("refunds", "r\ns\n")
	o.consumes("orders refunds --from-beginning -e", "a b c d e r s")
	o.consumes("-t orders -t refunds --last 1 -e --format %t=%v", "orders=e refunds=s")
	o.consumes("-G billing orders refunds -e", "a b c d e r s")
	o.shows("group describe billing", "orders 0 5 5 0", "refunds 0 2 2 0")
	o.refuses("consume orders missing -e")
}

func TestConsumeFormats(t *testing.T) {
	o := newOperator(t)
	for _, flags := range []string{"--format json", "-f json", "-o json", "--output json", "-J"} {
		o.shows("consume orders --last 1 -e "+flags, `"value":"e"`)
	}
	o.misused("consume orders -e --group billing --format csv")
	o.says("consume orders -e --group billing --format .", strings.Repeat(".\n", 5))
}

func TestProduceWithKey(t *testing.T) {
	o := newOperator(t)
	o.produces("keyed --key k", "1\n2\n")
	o.produces("-P -t keyed -K : -z gzip -p 0 -H h=v", "l:3\n")
	o.consumes("keyed -o beginning -e -K =", "k=1 k=2 l=3")
	o.misused("produce keyed -k k -K :")
	o.golden("the header of rpk", o.produces("keyed -H h:v", ""))
}
