//go:build long

package console

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
)

// TestPreviewsWarn: the dialogs warn before a change harms waiting jobs, and before a copy overwrites a newer value.
// The topic's clients include the one whose record was refused.
func TestPreviewsWarn(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.CreateTopic("jobs", 1, "share.deliver.at.enable=true", "cleanup.policy=compact", "min.compaction.lag.ms=3600000")
	cl := c.Client(kgo.DefaultProduceTopic("jobs"))
	for _, value := range []string{"old", "new"} {
		testkit.NoErr(t, cl.ProduceSync(t.Context(), kgo.KeyStringRecord("tea", value)).FirstErr())
	}
	invalid := kgo.KeyStringRecord("tea", "")
	invalid.Headers = []kgo.RecordHeader{{Key: record.DeliverAtHeader, Value: []byte("soon")}}
	if cl.ProduceSync(t.Context(), invalid).FirstErr() == nil {
		t.Fatal("the record with an invalid delivery time is stored")
	}
	c.Must(strings.Fields("group alter workers --config share.delivery.order=key")...)
	c.Must(strings.Fields("group reset workers --topic jobs --create --share --to earliest")...)

	p := b.open("http://" + c.Node(1).Admin + "/#/topics/jobs/settings?setting=share.deliver.at.enable")
	p.waitFor("Back to the default")
	p.tick("Back to the default")
	p.says(dialogWarning, "workers")
	p.choose("Cancel")

	p.goTo("topics/jobs/partitions")
	p.ask("Add partitions", "--partitions")
	p.says(dialogWarning, "workers")
	p.choose("Cancel")

	p.goTo("groups/workers?setting=share.delivery.order")
	p.waitFor("Back to the default")
	p.tick("Back to the default")
	p.waitFor("--delete-config share.delivery.order")
	p.says(dialogWarning, "workers")
	p.choose("Cancel")

	p.goTo("topics/jobs/clients")
	p.waitFor("Refused records", "1 refused")
	p.says("table[aria-label='Writers of invalid records'] td", record.DeliverAtHeader)
	p.checkPage("topics/jobs/clients", "invalid-writers")

	p.goTo("topics/jobs?record=0:0")
	p.waitFor("Partition 0, offset 0")
	p.ask("Send again")
	p.says(dialogWarning)
	noProblems(t, b)
}
