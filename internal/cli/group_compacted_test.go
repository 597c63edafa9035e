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
	refused := []string{
		"0:0 prices 0 0 the topic is compacted, and a copy overwrites the newer value of its key at offset 4",
		"0:1 prices 0 1 the topic is compacted, and a copy restores the key that the tombstone at offset 5 has deleted",
	}
	o.check("group retry jobs --all --dry-run", 1, append(refused, "0:2 prices 0 2 would be", "0:3 prices 0 3 would be"))
	o.check("group retry jobs --all", 1, append(refused, "0:2 prices 0 2 redriven", "0:3 prices 0 3 redriven"))
	o.shows("group retry jobs 0:2 --again", "redriven") // its own copy is no newer value

	var done adminapi.Retried
	o.post("/v1/groups/retry?group=jobs&id=0:0", &done)
	if got := o.waiting(); got != "0:0 0:1" || !strings.Contains(done.Letters[0].Error, "compacted") {
		t.Errorf("these wait: %s; the answer is %+v", got, done)
	}

	// Compaction removes the job of ada, and may remove its tombstone later.
	o.shows("topic alter prices --config min.compaction.lag.ms=0")
	o.shows("topic compact prices --wait")
	o.refuses("group retry jobs 0:1", "the record has been removed")

	o.shows("group retry jobs 0:1 --overwrite", "redriven", "prices is compacted")
	o.post("/v1/groups/retry?group=jobs&id=0:0&overwrite=true", &done)
	if got := o.waiting(); got != "" {
		t.Errorf("these wait: %s", got)
	}
}

// A user who cannot read the topic's settings keeps the permission to retry.
func TestRetryWarnsIfCompactionIsUnknown(t *testing.T) {
	o := withStalePrices(t)
	allow := o.withACLs()
	allow("all --group jobs")
	allow("read --group jobs.retried --topic dlq.jobs")
	allow("read --topic prices")
	allow("write --topic prices")
	o.shows("group retry jobs 0:0 --dry-run", "would be redriven", "If topic prices is compacted", "DescribeConfigs")
	allow("describe-configs --topic prices")
	o.refuses("group retry jobs 0:0", "overwrites the newer value")
}

func TestSendAgainWarnsOfNewerValues(t *testing.T) {
	o := withStalePrices(t)
	for _, c := range [][2]string{
		{"offset=0&dry_run=true", "overwrites the newer value of its key at offset 4"},
		{"offset=0&to=orders", ""},
		{"offset=1", "the tombstone at offset 5"},
		{"offset=2", ""},
		{"offset=4", ""},
	} {
		var sent adminapi.Sent
		if status := o.post("/v1/topics/prices/records/again?partition=0&"+c[0], &sent); status != http.StatusOK {
			t.Errorf("%s: status %d", c[0], status)
		}
		if got := strings.Join(sent.Warnings, " "); !strings.Contains(got, c[1]) || c[1] == "" && got != "" {
			t.Errorf("%s: the warnings are %q, want %q", c[0], got, c[1])
		}
	}
}

func TestCompactWarnsOfWaitingJobs(t *testing.T) {
	o := withStalePrices(t)
	o.shows("topic compact prices --dry-run", `share group "jobs" has`, "compaction deletes a waiting record")
}

func TestRemovedDeadLettersAreNamed(t *testing.T) {
	o := withStalePrices(t)
	o.shows("group dismiss jobs 0:0")
	o.shows("topic empty dlq.jobs")
	o.shows("group dead-letters jobs", "has lost up to 3 dead-letter records")
}
