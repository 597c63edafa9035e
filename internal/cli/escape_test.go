//go:build integration

package cli

import (
	"bufio"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/test/lib/harness"
)

// oddName has an escape sequence, a C1 control, a bidi override, a tab and a line break.
const (
	oddName     = "app\x1b]0;title\a\u009b\u202e\tx\nforged"
	escapedName = `app\x1b]0;title\x07\u009b\u202e\tx\nforged`
)

// runWithName runs a command in which NAME stands for oddName, and returns both outputs as they are.
func (o *operator) runWithName(line string) (stdout, stderr string) {
	args := o.args(line)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "NAME", oddName)
	}
	var out, errs strings.Builder
	Run(o.t.Context(), args, strings.NewReader(""), &out, &errs)
	return out.String(), errs.String()
}

func checkEscaped(t *testing.T, what, text string) {
	t.Helper()
	if strings.ContainsAny(text, "\x1b\a\u009b\u202e") || strings.Contains(text, "\nforged") {
		t.Errorf("%s prints a name as it is: %.2000q", what, text)
	}
}

func TestNamesOfClientsAreEscaped(t *testing.T) {
	o := newOperator(t)
	o.runWithName("group reset NAME --topic orders --create --to earliest")
	o.runWithName("group reset NAME-idle --topic orders --create --to earliest")
	o.runWithName("group reset NAME-queue --topic orders --create --share --to earliest")
	member := o.client(kgo.ConsumerGroup(oddName), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.ClientID(oddName), kgo.Rack(oddName))
	member.PollFetches(t.Context())
	writer := o.client(kgo.TransactionalID(oddName), kgo.ClientID(oddName))
	testkit.NoErr(t, writer.BeginTransaction())
	testkit.NoErr(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())

	local := " --local " + testkit.Must(operate.New(o.client(), nil).Settings(t.Context(), 1))["log.dirs"]
	for _, line := range []string{
		"group list", "group list --topic orders", "group describe NAME", "group describe NAME --members -o wide",
		"group describe NAME-queue", "group describe NAME-missing", "group dead-letters NAME-queue",
		"group alter NAME-new --config share.record.lock.duration.ms=1m",
		"group alter NAME-new --config share.record.lock.duration.ms=50s --dry-run",
		"group reset NAME --topic orders --to earliest", "group reset NAME-idle --topic orders --dry-run --to earliest",
		"group skip NAME-idle --topic orders --partition 0 --dry-run", "group delete NAME",
		"group delete NAME-idle --dry-run", "txn list", "txn describe NAME", "topic describe orders",
		"clients -o wide", "clients --details", "acl create --user anna --group NAME --operation Read" + local,
		"acl explain --user anna --group NAME --operation Read" + local, "txn abort NAME",
	} {
		out, errs := o.runWithName(line)
		checkEscaped(t, line, out+errs)
		if !strings.Contains(out+errs, escapedName) && !strings.Contains(out+errs, `\x1b]0;title\a`) {
			t.Errorf("%s lacks the name: %q", line, out+errs)
		}
	}
	o.shows("acl create --user anna --group a\u202eb --operation Read"+local, `a\u202eb`)
	o.shows("acl list"+local, `a\u202eb`)
	metrics := o.metrics()
	checkEscaped(t, "/metrics", metrics)
	if !strings.Contains(metrics, `chronik_group_rebalances_total{group="app\\x1b]0;`) {
		t.Error("no metric has the group")
	}
	o.transcript.Mask("\u202e", "<U+202E>")
	o.shows("group reset a\u202eb --topic orders --create --to 0")
	o.answering("no", "group delete a\u202eb", 1)

	o.shows("group reset plain --topic orders --create --to earliest")
	if out, _ := o.runWithName("__complete group describe --bootstrap " + o.kafka + " p"); out != "plain\n:4\n" {
		t.Errorf("the completions are %q", out)
	}

	// JSON is safe at a terminal, and still has the exact name.
	out, _ := o.runWithName("group list --json")
	checkEscaped(t, "JSON", out)
	var groups []struct{ Group string }
	testkit.NoErr(t, json.Unmarshal([]byte(out), &groups))
	if !slices.Contains(groups, struct{ Group string }{oddName}) {
		t.Errorf("JSON has %q", groups)
	}
}

func TestConsumeEscapesOnlyAtATerminal(t *testing.T) {
	o := newOperator(t)
	const value = "a\x1b[2J\u009b\u202e\xff\rb"
	o.produce(&kgo.Record{Topic: "orders", Partition: 1, Key: []byte("\u202e"), Value: []byte(value)})
	const consume = "consume orders --partition 1 --from-beginning --exit-at-end "
	if out, _ := o.runWithName(consume); out != value+"\n" {
		t.Errorf("a pipe gets %q", out)
	}

	const escaped = `a\x1b[2J\u009b\u202e\xff\rb`
	for flags, want := range map[string]string{
		"": escaped, "--newest-first": escaped, "--json": `"key":"\u202e"`,
		`--format \x1b[1m%V\\x1b%v`: "\x1b[1m13\\x1b" + escaped, // the user's own escape sequence stays
	} {
		screen, terminal := harness.Terminal(t)
		var errs strings.Builder
		if code := Run(t.Context(), o.args(consume+flags), strings.NewReader(""), terminal, &errs); code != 0 {
			t.Fatalf("%s: %s", flags, &errs)
		}
		if got := testkit.Must(bufio.NewReader(screen).ReadString('\n')); !strings.Contains(got, want) {
			t.Errorf("with %q, the terminal gets %q, want %q", flags, got, want)
		}
	}
}
