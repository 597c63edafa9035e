//go:build integration

package cli

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

func keyed(key string, value []byte) *kgo.Record {
	return &kgo.Record{Topic: "prices", Key: []byte(key), Value: value}
}

// withStalePrices returns an operator whose group jobs has rejected the first four records of the compacted topic
// prices. The keys tea and ada have a newer value and a tombstone. The keys rye and oat still have their values.
func withStalePrices(t *testing.T) *operator {
	t.Helper()
	o := withDeadLetters(t)
	o.shows("topic create prices --partitions 1 --config cleanup.policy=compact --config min.compaction.lag.ms=1h")
	o.shows("group reset jobs --topic prices --to earliest")
	old := []byte("old")
	o.produce(keyed("tea", old), keyed("ada", old), keyed("rye", old), keyed("oat", old))
	o.workIn("jobs", "prices", 4, kgo.AckReject)
	o.awaitText("group dead-letters jobs", "0:3 waiting")

	o.produce(keyed("tea", []byte("new")), keyed("ada", nil), keyed("oat", old))
	aborting := o.client(kgo.TransactionalID("shop"))
	testkit.NoErr(t, aborting.BeginTransaction())
	testkit.NoErr(t, aborting.ProduceSync(t.Context(), keyed("rye", []byte("aborted"))).FirstErr())
	testkit.NoErr(t, aborting.EndTransaction(t.Context(), kgo.TryAbort))
	o.awaitText("consume prices --from-beginning --exit-at-end --json", `"transaction":"aborted"`)
	return o
}

func TestRetryKeepsNewerValues(t *testing.T) {
	o := withStalePrices(t)
	o.refuses("group redrive jobs --all --dry-run")
	o.refuses("group redrive jobs --all")
	o.says("group redrive jobs 0:2 --again") // its own copy is no newer value

	var done adminapi.Retried
	o.post("/v1/groups/retry?group=jobs&id=0:0", &done)
	if got := o.waiting(); got != "0:0 0:1" {
		t.Errorf("these wait: %s; the answer is %+v", got, done)
	}
	testkit.Golden(t, "the admin API", done.Records[0].Error)

	// Compaction removes the job of ada, and may remove its tombstone later.
	o.shows("topic alter prices --config min.compaction.lag.ms=0")
	o.shows("topic compact prices --wait")
	o.refuses("group redrive jobs 0:1")

	o.says("group redrive jobs 0:1 --overwrite")
	o.post("/v1/groups/retry?group=jobs&id=0:0&overwrite=true", &done)
	if got := o.waiting(); got != "" {
		t.Errorf("these wait: %s", got)
	}
}

// For a user who cannot read the topic's settings, the topic counts as compacted.
func TestRetryKeepsNewerValuesIfCompactionIsUnknown(t *testing.T) {
	o := withStalePrices(t)
	allow := o.withACLs()
	allow("all --group jobs")
	allow("read --group jobs.retried --topic dlq.jobs")
	allow("read --topic prices")
	allow("write --topic prices")
	o.refuses("group redrive jobs 0:0")
	o.says("group redrive jobs 0:2") // its key has no newer value
	o.says("group redrive jobs 0:0 --overwrite")
}

func TestSendAgainWarnsOfNewerValues(t *testing.T) {
	o := withStalePrices(t)
	for _, c := range []struct {
		query string
		warns bool
	}{
		{"offset=0&dry_run=true", true},
		{"offset=0&to=orders", false},
		{"offset=1", true},
		{"offset=2", false},
		{"offset=4", false},
	} {
		var sent adminapi.Sent
		if status := o.post("/v1/topics/prices/records/again?partition=0&"+c.query, &sent); status != http.StatusOK {
			t.Errorf("%s: status %d", c.query, status)
		}
		if (len(sent.Warnings) > 0) != c.warns {
			t.Errorf("%s: the warnings are %q", c.query, sent.Warnings)
		}
		testkit.Golden(t, c.query, strings.Join(sent.Warnings, "\n"))
	}
}

func TestCompactWarnsOfWaitingJobs(t *testing.T) {
	o := withStalePrices(t)
	o.saysOf("topic compact prices --dry-run", `"jobs"`, testkit.MaskPattern(`\d+`, "<n>"))
}

func TestRemovedDeadLettersAreNamed(t *testing.T) {
	o := withStalePrices(t)
	o.shows("group dismiss jobs 0:0")
	o.shows("topic empty dlq.jobs --force")
	o.says("group dead-letters jobs")
}
