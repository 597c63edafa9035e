//go:build long

package console

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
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
	p.waitFor("tiered", "First offset on disk")
	p.await(`document.querySelector('main dd').innerText.match(/\b0 B/g)?.length === 2`)
	p.says("main dd")
	p.says("main dd", "3 MB")
	p.checkPage("topics/orders/storage", "tiered")
	p.goTo("topics")
	p.waitFor("3 MB (0 B on disk)")
	c.Must("backup", "now")
	p.goTo("snapshots")
	p.waitFor("Backup complete up to ", "Last good drill", "Newest backup", "Recovery points")
	noProblems(t, b)

	for _, topic := range []string{"orders", "plain"} {
		// The text is cut at the number of requests, which varies, as do the clients after it.
		_, storage, _ := strings.Cut(c.Must("topic", "describe", topic), "\n\n")
		testkit.Golden(t, topic, storage, testkit.MaskPattern(`(?s)\d+ \(\d+ get.*`, "<requests>"))
	}
}
