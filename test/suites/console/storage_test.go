//go:build long

package console

import (
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

// TestTieredTopic looks at a topic of which 3 MB are only in the object store, in the console and with the command.
func TestTieredTopic(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Set: []string{"object_store.url=file://" + t.TempDir()}})
	c.CreateTopic("plain", 1)
	c.CreateTopic("orders", 1, "remote.storage.enable=true", "local.retention.bytes=0", "local.retention.ms=1",
		"segment.bytes=1000")
	cl := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 4 {
		record := &kgo.Record{Topic: "orders", Value: make([]byte, 750_000)}
		if err := cl.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	p := b.open("http://" + c.Node(1).Admin + "/console/#/topics/orders")
	p.waitFor("Storage")
	p.click("Storage")
	p.waitFor("tiered", "0 B, in all replicas 0 B", "3 MB, less than $0.0001 a month", "First offset on disk")
	p.checkPage("topics/orders/storage", "tiered")
	p.goTo("topics")
	p.waitFor("3 MB (0 B on disk)")
	c.Must("backup", "now")
	p.goTo("snapshots")
	p.waitFor("Backup complete up to ", "Last good drill", "Newest backup", "Recovery points")
	noProblems(t, b)
	for topic, want := range map[string]string{
		"orders": `(?s)LOCAL START.*\n0 +4 +0 B +3.0 MB .*only in the object store: 3.0 MB, less than \$0.0001 a month`,
		"plain":  `\n\non disk: 0 B, in all replicas 0 B\nonly in the object store: 0 B, .*\nrequests since`,
	} {
		if out, err := c.CLI("topic", "describe", topic); err != nil || !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("the description of %s: %v\n%s", topic, err, out)
		}
	}
}
