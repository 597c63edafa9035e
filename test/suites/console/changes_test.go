//go:build long

package console

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestChanges makes the changes for which the console has a button. Each asks first and shows a command.
func TestChanges(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := cluster(t)
	p := b.open("http://" + c.Node(1).Admin + "/")
	p.awaitVerdict("good")
	abortTransaction(c, p)
	noProblems(t, b)
	takeSnapshots(c, p)
	noProblems(t, b)
	changeSettings(c, p)
	noProblems(t, b, "400.*retention.ms%3Dsoon")
}

// pictures takes pictures of an open dialog on a notebook and on a phone. The dialog must be in the middle of the
// window, and fit the phone.
func (p *page) pictures(name string) {
	p.tb.Helper()
	p.picture(name)
	var off float64
	const lower = `{
		const r = document.querySelector('dialog[open]').getBoundingClientRect();
		Math.abs(r.top - (innerHeight - r.bottom))
	}`
	if err := p.eval(lower, &off); err != nil || off > 2 {
		p.tb.Errorf("%s: the space above and below the dialog differs by %v pixels, %v", name, off, err)
	}
	p.size(390, 800)
	p.picture(name + "-phone")
	var width int
	const beyond = "{ const d = document.querySelector('dialog[open]'); Math.max(d.scrollWidth - d.clientWidth, " +
		"d.getBoundingClientRect().right - innerWidth) }"
	if err := p.eval(beyond, &width); err != nil || width > 0 {
		p.tb.Errorf("%s: on a phone, %d pixels of the dialog cannot be seen, %v", name, width, err)
	}
	p.size(1280, 900)
}

// openTransaction begins a transaction with one record.
func openTransaction(c *harness.Cluster, id, topic string) {
	c.TB.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cl := c.Client(kgo.TransactionalID(id))
	err := cl.BeginTransaction()
	if err == nil {
		err = cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("open")}).FirstErr()
	}
	if err != nil {
		c.TB.Fatal(err)
	}
}

// abortTransaction aborts a transaction whose id has markup.
func abortTransaction(c *harness.Cluster, p *page) {
	p.tb.Helper()
	openTransaction(c, markup, "orders")
	p.goTo("transactions")
	p.waitFor(shown, "open")
	p.click("Abort")
	p.waitFor("chronik txn abort $'", "Cancel")
	p.asks()
	p.pictures("abort")
	p.click("Abort")
	p.succeeds()
	p.says(".empty strong")
	p.click("Close")
	var got struct{ Transaction struct{ State string } }
	c.MustJSON(&got, "txn", "describe", markup)
	if got.Transaction.State != "aborted" {
		p.tb.Errorf("after the abort: %+v", got)
	}
}

// takeSnapshots takes those of a topic, of all partitions, and of one partition. Each time, all nodes take theirs.
func takeSnapshots(c *harness.Cluster, p *page) {
	p.tb.Helper()
	index := func(group string) uint64 {
		p.tb.Helper()
		var all api.CheckpointList
		if err := c.Get(1, "/v1/snapshots?archived=false", &all); err != nil {
			p.tb.Fatal(err)
		}
		for _, s := range all.Checkpoints {
			if s.RaftGroup == group {
				return s.Index
			}
		}
		return 0
	}
	if before := index("orders-0"); before != 0 {
		p.tb.Fatalf("orders-0 has a snapshot at %d before the test takes one", before)
	}
	p.goTo("topics/orders/partitions")
	p.waitFor("Write checkpoints")
	p.click("Write checkpoints")
	p.waitFor("chronik snapshot create orders")
	p.asks()
	p.pictures("snapshot-topic")
	p.click("Write checkpoints")
	p.succeeds()
	p.click("Close")
	first := index("orders-0")
	if first == 0 || index("empty-0") != 0 {
		p.tb.Errorf("after the snapshots of orders, orders-0 has one at %d and empty-0 at %d", first, index("empty-0"))
	}

	p.goTo("snapshots")
	p.waitFor("orders-0")
	p.click("Write checkpoints")
	p.asks()
	p.click("Write checkpoints")
	p.succeeds(testkit.MaskPattern(`^\d+`, "<n>")) // the number includes internal partitions
	p.waitFor("empty-0")
	p.click("Close")

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("one more")}).FirstErr(); err != nil {
		p.tb.Fatal(err)
	}
	p.run("[...document.querySelectorAll('tbody tr')].find(r => " +
		"r.textContent.startsWith('orders-0')).querySelector('button').click()")
	p.waitFor("chronik snapshot create orders --partition 0")
	p.asks()
	p.pictures("snapshot")
	p.run("document.querySelector('dialog button.primary').click()")
	p.succeeds()
	p.click("Close")
	if now := index("orders-0"); now <= first {
		p.tb.Errorf("the new snapshot of orders-0 is at %d, the first one at %d", now, first)
	}
}

// changeSettings gives a topic a wrong value, a right one and the default again.
func changeSettings(c *harness.Cluster, p *page) {
	p.tb.Helper()
	retention := func() string {
		p.tb.Helper()
		return topicSetting(c, "orders", "retention.ms")
	}
	p.goTo("topics/orders/settings")
	p.waitFor("604800000 (7 d)")
	p.says("table[aria-label=Settings] tr", "retention.ms", "604800000")
	p.choose("retention.ms")
	p.asks()
	p.fill("Value", "soon")
	p.says(dialogFailure, "soon")
	p.pictures("setting-refused")
	p.fill("Value", "1d")
	p.waitFor("chronik topic alter orders --config retention.ms=1d", "86400000 (1 d)")
	p.pictures("setting")
	if now := retention(); now != "" {
		p.tb.Errorf("retention.ms is %s before the answer", now)
	}
	p.click("Change")
	p.succeeds()
	p.click("Close")
	p.waitFor("this topic")
	if now := retention(); now != "86400000" {
		p.tb.Errorf("retention.ms is %q after the change", now)
	}
	p.choose("retention.ms")
	p.waitFor("Back to the default")
	p.tick("Back to the default")
	p.waitFor("chronik topic alter orders --delete-config retention.ms", "604800000 (7 d)")
	p.pictures("setting-default")
	p.choose("Change")
	p.succeeds()
	p.click("Close")
	if now := retention(); now != "" {
		p.tb.Errorf("retention.ms is %q after the return to the default", now)
	}
}

// TestRights uses the console with permissions on one topic. The console begins with the topics. It names the
// permission that a change lacks.
func TestRights(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Secure: true})
	c.CreateTopic("orders", 1)
	const password = "a long password of the guest"
	if out, err := c.CLIInput(password, "user", "create", "guest", "--password-file", "-"); err != nil {
		t.Fatal(err, out)
	}
	rights := []string{"--operation", "Describe", "--operation", "DescribeConfigs", "--topic", "orders"}
	if out, err := c.CLI(append([]string{"acl", "create", "--user", "guest"}, rights...)...); err != nil {
		t.Fatal(err, out)
	}
	p := b.open("about:blank")
	p.logIn("https://"+c.Node(1).Admin+"/", "guest", password)
	p.waitFor("1 topic", "orders")
	p.says(".health.plain")
	p.says("main .notice.info")
	p.picture("guest")
	alerts := p.value("[...document.querySelectorAll('.failure, .bad')].map(e => e.textContent).join()")
	if alerts != "" {
		t.Errorf("a user who may not see the health gets the alert %q", alerts)
	}
	p.goTo("topics/orders/settings?setting=retention.ms")
	p.says(dialogRefusal)
	p.pictures("rights")
	p.click("Cancel")
}
