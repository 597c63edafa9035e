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
	for _, flags := range []string{
		"--config retention.ms=604800",
		"--config retention.ms=20d",
		"--delete-config retention.ms",
		"--config retention.bytes=1 --allow-short-retention",
		"--config retention.bytes=1000000",
		"--config cleanup.policy=compact",
	} {
		o.answering("no", "topic alter old "+flags, 1)
		o.answering("yes", "topic alter old --dry-run "+flags, 0)
	}
	o.says("topic alter old --dry-run --config retention.ms=1 --partitions 2")
	o.shows("topic alter old --dry-run --config retention.ms=1 -r 1 --json", `"losses"`, `"altered": false`)
	o.answering("no", "topic alter old --config retention.ms=40d", 0)
	o.answering("no", "topic alter old --config retention.ms=35d --yes", 0)
	o.answering("yes", "topic alter old --config retention.ms=32d", 0)
	o.says("topic alter old --config retention.ms=1d --partitions 2")
}

func TestApplyNamesTheAmount(t *testing.T) {
	o, file := withOldRecords(t), filepath.Join(t.TempDir(), "cluster.yaml")
	for _, text := range []string{
		"topics: {old: {settings: {retention.ms: 1d}}}",
		"settings: {log.retention.ms: 1}",
	} {
		testkit.NoErr(t, os.WriteFile(file, []byte(text), 0o600))
		o.answering("no", "apply --allow-short-retention -f "+file, 1)
	}
}

func TestDryRunsChangeNothing(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset billing --topic orders --create --to 0")
	o.answering("yes", "topic delete orders --dry-run", 0)
	o.answering("yes", "group delete billing --dry-run", 0)
	o.answering("yes", "group delete none --dry-run", 1)
	o.answering("yes", "topic create new -p 3 --dry-run", 0)
	o.answering("yes", "topic create new -r 2 --dry-run", 1)
	o.answering("yes", "topic alter orders -r 2 --dry-run", 1)
	o.shows("topic create new --config cleanup.policy=compact")
	o.shows("group describe billing", "orders 0 0 5")
	o.answering("no", "topic compact new", 1)
	o.answering("no", "topic compact new --dry-run", 0)
	o.answering("no", "topic compact orders --dry-run", 1)
}
