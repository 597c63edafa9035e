//go:build integration

package cli

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

// withOldRecords returns an operator whose topic "old" keeps 30 days. It has 3 records of 10 days, and a new one.
func withOldRecords(t *testing.T) *operator {
	t.Helper()
	o := newOperator(t)
	o.shows("topic create old --partitions 1 --config retention.ms=30d")
	cl := o.client()
	for _, days := range []int{10, 10, 10, 0} {
		r := &kgo.Record{Topic: "old", Timestamp: time.Now().AddDate(0, 0, -days)}
		testkit.NoErr(t, cl.ProduceSync(t.Context(), r).FirstErr())
	}
	return o
}

func TestSettingsThatRemoveRecordsAsk(t *testing.T) {
	o := withOldRecords(t)
	for _, c := range [][2]string{
		{"--config retention.ms=604800", "older than 10m 4s 800ms will be deleted"},
		{"--config retention.ms=20d", "none of 4 records"},
		{"--delete-config retention.ms", "about 3 of 4 records"},
		{"--config retention.bytes=1", "about 4 of 4 records"},
		{"--config retention.bytes=1000000", "none of 4 records"},
		{"--config cleanup.policy=compact", "up to 4 of 4 records"},
	} {
		o.answering("no", "topic alter old "+c[0], 1, c[1])
		o.answering("yes", "topic alter old --dry-run "+c[0], 0, c[1])
	}
	o.shows("topic alter old --dry-run --config retention.ms=1 --partitions 2", "2592000000 -> 1", "would alter old")
	o.shows("topic alter old --dry-run --config retention.ms=1 -r 1 --json", `"losses"`, `"altered": false`)
	o.answering("no", "topic alter old --config retention.ms=40d", 0, "altered old")
	o.answering("no", "topic alter old --config retention.ms=35d --yes", 0, "altered old")
	o.answering("yes", "topic alter old --config retention.ms=32d", 0, "altered old")
	o.shows("topic alter old --config retention.ms=1d --partitions 2", "about 3 of 4 records", "altered old")
}

func TestApplyNamesTheAmount(t *testing.T) {
	o, file := withOldRecords(t), filepath.Join(t.TempDir(), "cluster.yaml")
	for text, want := range map[string]string{
		"topics: {old: {settings: {retention.ms: 1d}}}": "about 3 of 4 records",
		"settings: {log.retention.ms: 1}":               "about 5 of 5 records at once, in orders",
	} {
		testkit.NoErr(t, os.WriteFile(file, []byte(text), 0o600))
		o.answering("no", "apply -f "+file, 1, want)
	}
}

func TestDryRunsChangeNothing(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset billing --topic orders --create --to 0")
	o.answering("yes", "topic delete orders --dry-run", 0, "would delete orders")
	o.answering("yes", "group delete billing --dry-run", 0, "would delete billing")
	o.answering("yes", "group delete none --dry-run", 1, "none")
	o.answering("yes", "topic create new -p 3 --dry-run", 0, "would create new: 3 partitions")
	o.answering("yes", "topic create new -r 2 --dry-run", 1, "with 2 replicas")
	o.answering("yes", "topic alter orders -r 2 --dry-run", 1, "with 2 replicas")
	o.shows("topic create new --config cleanup.policy=compact")
	o.shows("group describe billing", "orders 0 0 5")
	o.answering("no", "topic compact new", 1, "among 0 records of new? yes/no")
	o.answering("no", "topic compact new --dry-run", 0, "would remove")
	o.answering("no", "topic compact orders --dry-run", 1, "does not have cleanup.policy=compact")
}
