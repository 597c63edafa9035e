//go:build integration

package cli

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func TestEmptyFlagReachesNoDefault(t *testing.T) {
	o := &operator{t: t}
	o.kafka, o.admin = startNode(t)
	t.Setenv("CHRONIK_BOOTSTRAP", o.kafka)
	o.shows("health --wait 30s")
	o.shows("topic create orders")
	for _, flag := range []string{"--brokers=", "--client=", "--profile="} {
		var out strings.Builder
		code := Run(t.Context(), []string{"topic", "delete", "orders", flag}, strings.NewReader(""), &out, &out)
		if code != 2 {
			t.Errorf("%s: exit code %d: %s", flag, code, &out)
		}
	}
	o.misused("group reset billing --to earliest --topic=")
	o.shows("topic list", "orders")
}

func TestShortRetentionNeedsAConfirmation(t *testing.T) {
	t.Parallel()
	o := &operator{t: t}
	o.kafka, o.admin = startNode(t)
	o.shows("health --wait 30s")
	o.shows("topic create orders")
	// For new records, the estimates would depend on the speed of the test.
	producer := o.client(kgo.DefaultProduceTopic("orders"))
	for range 5 {
		old := &kgo.Record{Value: []byte("old"), Timestamp: time.Now().Add(-time.Hour)}
		testkit.NoErr(t, producer.ProduceSync(t.Context(), old).FirstErr())
	}

	const file = "topics: {b: {settings: {retention.ms: 3}}, orders: {settings: {retention.bytes: 10}}}"
	o.refuses("topic create a --config retention.ms=3")
	o.answering("no", "topic create a --config retention.ms=3", 1)
	o.says("topic create a --config delete.retention.ms=3 --config local.retention.bytes=10 --dry-run")
	o.refuses("topic alter orders --config retention.bytes=10 --yes")
	o.answering("yes", "topic alter orders --config retention.ms=9999 --yes", 1)
	o.fed("apply -f - --yes", file, 1)
	o.fed("apply -f - --yes", "settings: {log.retention.ms: 168}", 1)
	for _, path := range []string{"?topic=a&config=retention.ms=3", "/orders/settings?config=retention.ms=3"} {
		var plan api.CreatedTopic
		if status := o.post("/v1/topics"+path, &plan); status != http.StatusConflict {
			t.Errorf("%s: status %d", path, status)
		}
		if status := o.post("/v1/topics"+path+"&dry_run=true", &plan); len(plan.ShortRetentions) != 1 {
			t.Errorf("%s: the dry run has the status %d and %+v", path, status, plan)
		}
	}
	o.says("export")

	o.answering("yes", "topic create a --config retention.ms=3", 0)
	o.shows("topic create c --config retention.ms=10s --config retention.bytes=-1")
	o.shows("topic alter c --config retention.ms=4 --allow-short-retention")
	o.warnsOverHTTP("/v1/topics?topic=d&config=retention.ms=5&allow_short_retention=true", 0)
	o.warnsOverHTTP("/v1/topics/d/settings?config=retention.bytes=6&allow_short_retention=true", 0)
	o.fed("apply -f - --allow-short-retention", file, 0)
	o.fed("apply -f -", file, 0) // it changes nothing
	o.says("export")
}
