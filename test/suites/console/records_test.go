//go:build long

package console

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

func produce(c *harness.Cluster, records ...*kgo.Record) {
	c.TB.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := c.Client().ProduceSync(ctx, records...).FirstErr(); err != nil {
		c.TB.Fatal(err)
	}
}

// TestBinary shows keys and values that are no text. Different ones must look different.
func TestBinary(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("sensors", 1)
	for _, n := range []uint32{193, 200, 210, 300} {
		key, value := binary.BigEndian.AppendUint32(nil, n), binary.BigEndian.AppendUint64(nil, 1e12)
		produce(c, &kgo.Record{Topic: "sensors", Key: key, Value: value})
	}
	produce(
		c,
		&kgo.Record{Topic: "sensors", Key: []byte("latin-1"), Value: []byte("caf\xe9")},
		&kgo.Record{Topic: "sensors", Key: []byte("cut"), Value: []byte(strings.Repeat("x", 999) + "é")},
	)
	p := b.open("http://" + c.Node(1).Admin + "/console/#/topics/sensors")
	p.waitFor("6 shown", "00 00 00 c1", "00 00 00 c8", "00 00 00 d2", "00 00 01 2c", "63 61 66 e9", "xxxxxxxxxx")
	p.picture("binary")
	p.click("1")
	p.waitFor("as an integer: 200", "as an integer: 1000000000000", "000000  00 00 00 c8")
	p.pictures("binary-record")
	p.click("Close")
	p.enter("Options")
	p.textOf("#range-help")
	p.fill("Shown as", "integer")
	p.waitFor("193", "200", "210", "300", "1000000000000")
	noProblems(t, b)
}

// TestSearches searches by time, partition and key in New York. The search is in the address, survives a reload,
// and the browser's buttons lead to the searches before and after it.
func TestSearches(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("orders", 1, "retention.ms=-1") // the records have fixed dates
	at := time.Date(2026, 12, 22, 13, 38, 35, 723e6, time.UTC)
	for i, name := range []string{"yesterday", "midnight", "morning", "late"} {
		times := []time.Time{
			at.Add(-24 * time.Hour), time.Date(2026, 12, 22, 5, 0, 0, 0, time.UTC), at, at.Add(time.Minute),
		}
		produce(c, &kgo.Record{
			Topic: "orders", Key: []byte(name), Value: []byte("value of " + name),
			Timestamp: times[i],
		})
	}
	p := b.open("about:blank")
	p.do("Emulation.setTimezoneOverride", map[string]any{"timezoneId": "America/New_York"})
	p.visit("http://" + c.Node(1).Admin + "/console/#/topics/orders")
	p.waitFor("4 shown", "2026-12-22 08:38:35")
	p.click("2")
	p.waitFor("2026-12-22 08:38:35.723 America/New_York", "--offset 2 --max 1 --json --exact-offset")
	p.click("Close")

	for from, found := range map[string]int{
		"2026-12-22 08:38:35":                      2,
		"2026-12-22 08:38:35.723 America/New_York": 2,
		"2026-12-22 08:38:35.724":                  1,
		"2026-12-22T08:38":                         2,
		"2026-12-22":                               3,
		"2026-12-22T13:38:35Z":                     2,
		"2026-12-22T14:39:00+01:00":                1,
		"3":                                        1,
		"1,000":                                    0,
	} {
		p.goTo("topics/orders")
		p.lists(4, atTheEnd)
		p.enter("Options")
		testkit.Golden(t, "the positions", p.textOf("#range-help", "America/New_York"))
		p.fill("From", from)
		p.click("Show")
		p.lists(found, atTheEnd)
	}

	p.goTo("topics/orders?before=2")
	p.waitFor("before: 2", "value of midnight")
	p.lists(2, atTheEnd)
	p.goTo("topics/orders?key=late&partition=0") // an address of release 0.6
	p.waitFor("key: late", "value of late")
	p.lists(1, atTheEnd)
	p.enter("Remove key: late")
	p.lists(4, atTheEnd)
	p.enter("Options")
	p.textOf("#range-help")
	p.fill("From", "2026-12-22 08:38:35")
	p.click("Show")
	p.lists(2, atTheEnd)
	p.search("key = late")
	p.waitFor("value of late")
	p.lists(1, atTheEnd)
	p.search("key = morning")
	p.waitFor("value of morning")
	p.lists(1, atTheEnd)
	address := p.value("location.hash")
	for _, part := range []string{"#/topics/orders?", "partition=0", "from=2026-12-22T13%3A38%3A35Z", "where=key"} {
		if !strings.Contains(address, part) {
			t.Errorf("the address of the search is %s, without %s", address, part)
		}
	}
	p.do("Page.reload", nil)
	p.waitFor("value of morning")
	p.lists(1, atTheEnd)
	p.run("history.back()")
	p.waitFor("value of late", "partition: 0", "from: 2026-12-22 08:38:35")
	p.lists(1, atTheEnd)
	if text := p.value(searchField + ".value"); text != "key = late" {
		t.Errorf("after the button back, the search field has %q", text)
	}
	p.run("history.forward()")
	p.waitFor("value of morning")

	p.goTo("topics/orders/settings")
	p.waitFor("cleanup.policy")
	p.filter("retention")
	p.visit("about:blank")
	p.run("history.back()")
	p.waitFor("Comes from")
	if first := p.value("document.querySelector('tbody td').textContent"); !strings.Contains(first, "retention") {
		t.Errorf("the filter does not survive a reload: the first setting is %s", first)
	}
	noProblems(t, b)
}

// TestNames looks at all tables while topics, consumer groups and transactions have the longest names.
func TestNames(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{})
	name := strings.Repeat("n", 249)
	c.CreateTopic(name, 1)
	headers := []kgo.RecordHeader{{Key: name, Value: []byte(name)}}
	produce(c, &kgo.Record{Topic: name, Key: []byte(name), Value: []byte(name), Headers: headers})
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var offsets kadm.Offsets
	offsets.AddOffset(name, 0, 0, -1)
	if err := kadm.NewClient(c.Client()).CommitAllOffsets(ctx, name, offsets); err != nil {
		t.Fatal(err)
	}
	cl := c.Client(kgo.TransactionalID(name), kgo.TransactionTimeout(10*time.Minute))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: name}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if out, err := c.CLI("snapshot", "create"); err != nil {
		t.Fatal(err, out)
	}
	p := b.open("http://" + c.Node(1).Admin + "/")
	p.awaitVerdict("good")
	p.waitFor(name, "the same for")
	const tone = "[...document.querySelectorAll('.badge')].find(b => b.textContent.includes('the same for')).className"
	if got := p.value(tone); got != "badge plain" {
		t.Errorf("a lag that stays the same has the style %q", got)
	}
	for _, width := range []int{1280, 800, 390} {
		p.size(width, 800)
		for path, text := range map[string]string{
			"": "Kafka address", "topics": name, "groups": name, "groups/" + name: "Committed", "snapshots": name,
			"topics/" + name: "2 shown", "topics/" + name + "/partitions": "node",
			"topics/" + name + "/settings": "cleanup.policy",
			"transactions":                 name, "transfers": "Drain", "security": "Listener",
		} {
			p.goTo(path)
			p.waitFor(text)
			p.picture(fmt.Sprintf("names-%d-%s", width, strings.NewReplacer(name, "n", "/", "-").Replace(path)))
			const hidden = `[...document.querySelectorAll('.scroll, html')]
				.filter(e => e.scrollWidth > e.clientWidth).map(e => e.ariaLabel ?? 'page').join()`
			if wide := p.value(hidden); wide != "" {
				t.Errorf("%d pixels, %s: a part of %s is beyond the edge", width, strings.ReplaceAll(path, name, "…"),
					wide)
			}
		}
	}
	p.goTo("topics")
	p.waitFor("Create a topic")
	p.goTo("topics/" + name + "/settings")
	p.await("document.querySelector('.tabs [aria-current]')?.getBoundingClientRect().right <= innerWidth")
	noProblems(t, b)
}
