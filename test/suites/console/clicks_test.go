//go:build long

package console

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// developer is a user of the shop's cluster. No program of the shop runs, so only the tasks change it.
type developer struct {
	user
	shop shop
	// cl writes to the partition that a record names.
	cl  *kgo.Client
	adm *kadm.Client
	// orders are the first records of their topic. They go to its six partitions in turn.
	orders []*kgo.Record
}

// largeOrder is the index of the only order above 990 euros. It is not among the newest 50.
const largeOrder = 44

func newDeveloper(t *testing.T) developer {
	t.Helper()
	b := start(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	d := developer{
		user: newUser(b.open("about:blank"), c), shop: shop{t, c.Client, c.Must, "http://" + c.Node(1).Registry},
		cl: c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())),
	}
	d.adm = kadm.NewClient(d.cl)
	d.shop.furnish()
	return d
}

// TestTenTasks does the ten most common tasks of a developer with the mouse, each from the start page. A click into a
// field counts, and a choice from a list counts twice. TestFull_Stuck counts the clicks that free a stuck group.
func TestTenTasks(t *testing.T) {
	t.Parallel()
	d := newDeveloper(t)
	began := time.Now().Add(-time.Hour)
	for i := range 120 {
		r := newOrder(1000+i, 499+i)
		if i == largeOrder {
			r = newOrder(1000+i, 99_950)
		}
		r.Partition, r.Timestamp = int32(i%6), began.Add(time.Duration(i)*time.Second)
		d.orders = append(d.orders, r)
	}
	d.send(d.orders...)
	for _, task := range []struct {
		name   string
		clicks int
		do     func()
	}{
		{"find an order by its key", 4, func() { d.find("key = o-1044") }},
		{"find an order by a field", 4, func() { d.find("total > 990") }},
		{"go back in a topic", 3, d.goBack},
		{"see why a group lags", 3, d.explainLag},
		{"reset one partition of a group", 4, d.resetPartition},
		{"watch live", 3, d.watchLive},
		{"send a record again", 5, d.sendAgain},
		{"send a record again with a change", 5, d.sendChanged},
		{"send a record again to another topic", 7, d.sendElsewhere},
		{"send a test record with a schema", 4, d.sendExample},
		{"create a topic with a setting", 5, d.createTopic},
		{"read a schema and its differences", 2, d.readSchema},
		{"look at a share group", 2, d.lookAtQueue},
	} {
		d.count(task.name, "", task.clicks, task.do)
	}
	d.sendInvalidInput()
	noProblems(t, d.browser)
}

// within returns the context for a request of a Kafka client.
func (d developer) within() context.Context {
	ctx, cancel := context.WithTimeout(d.tb.Context(), time.Minute)
	d.tb.Cleanup(cancel)
	return ctx
}

func (d developer) send(records ...*kgo.Record) {
	d.tb.Helper()
	testkit.NoErr(d.tb, d.cl.ProduceSync(d.within(), records...).FirstErr())
}

// added returns the records that a topic gets during an action.
func (d developer) added(topic string, action func()) (records []*kgo.Record) {
	d.tb.Helper()
	before := testkit.Must(d.adm.ListEndOffsets(d.within(), topic))
	action()
	ctx, n := d.within(), 0
	testkit.Must(d.adm.ListEndOffsets(ctx, topic)).Each(func(end kadm.ListedOffset) {
		testkit.NoErr(d.tb, end.Err)
		n += int(end.Offset - before[topic][end.Partition].Offset)
	})
	cl := d.c.Client(kgo.ConsumePartitions(before.KOffsets()), kgo.FetchMaxWait(100*time.Millisecond))
	defer cl.Close()
	for len(records) < n {
		fetches := cl.PollFetches(ctx)
		testkit.NoErr(d.tb, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

// sends presses the button of a dialog. The topic must then get one record, which has the content of want.
func (d developer) sends(button, topic string, want *kgo.Record) *kgo.Record {
	d.tb.Helper()
	got := d.added(topic, func() {
		d.press(button)
		d.await(sentPlaces + ".some(Boolean)")
	})
	if len(got) != 1 {
		d.tb.Fatalf("%s has %d new records, want 1", topic, len(got))
	}
	if contentOf(got[0]) != contentOf(want) {
		d.tb.Errorf("%s has got\n%s, want\n%s", topic, contentOf(got[0]), contentOf(want))
	}
	d.awaitSent(got[0].Partition, got[0].Offset)
	return got[0]
}

// shows compares the texts of the elements that a selector finds, with single blanks between their words.
func (d developer) shows(selector, want string) {
	d.tb.Helper()
	texts := d.value(fmt.Sprintf("[...document.querySelectorAll(%q)].map(e => e.innerText).join(' ')", selector))
	if got := strings.Join(strings.Fields(texts), " "); got != want {
		d.tb.Errorf("%s shows\n%s, want\n%s", selector, got, want)
	}
}

const (
	recordRows = "document.querySelectorAll('.records tbody tr')"
	recordKeys = ".records .record-key"
)

func (d developer) openOrders() {
	d.openFrom("Topics", "orders")
	d.lists(50, hasOlder)
}

func (d developer) find(conditions string) {
	d.openOrders()
	d.typeInto(searchField, conditions)
	d.key("Enter")
	d.lists(1, atTheEnd)
	d.shows(recordKeys, "o-1044")
	d.clickOn(recordRows + "[0]")
	d.waitFor("Partition 2, offset 7", `"id": 1044`, `"total": 999.5`)
}

func (d developer) goBack() {
	d.openOrders()
	d.press("Older records")
	d.lists(100, hasOlder)
	var keys []string
	for _, r := range slices.Backward(d.orders[20:]) {
		keys = append(keys, string(r.Key))
	}
	d.shows(recordKeys, strings.Join(keys, " "))
}

// commitBefore lets a group stand at the end of all partitions of orders, and at offset 7 of some.
func (d developer) commitBefore(group string, partitions ...int32) {
	offsets := testkit.Must(d.adm.ListEndOffsets(d.within(), "orders")).Offsets()
	for _, p := range partitions {
		offsets["orders"][p] = kadm.Offset{Topic: "orders", Partition: p, At: 7, LeaderEpoch: -1}
	}
	testkit.NoErr(d.tb, d.adm.CommitAllOffsets(d.within(), group, offsets))
}

func (d developer) explainLag() {
	d.commitBefore("billing", 2)
	d.openFrom("Groups", "billing")
	d.waitFor("Lag\n13", "offset 7", "Time lag")
	d.press("offset 7")
	d.waitFor("Partition 2, offset 7", `"id": 1044`)
	d.says(groupAtRecord)
}

func (d developer) resetPartition() {
	d.commitBefore("shipping", 3, 4)
	d.openFrom("Groups", "shipping")
	d.press("Reset partition 4 of orders")
	d.waitFor("Records to read")
	d.shows("dialog tbody", "orders 4 7 0 20")
	d.press("Reset")
	d.succeeds()
	got := map[int32]int64{}
	for partition, offset := range testkit.Must(d.adm.FetchOffsets(d.within(), "shipping"))["orders"] {
		got[partition] = offset.At
	}
	if want := map[int32]int64{0: 20, 1: 20, 2: 20, 3: 7, 4: 0, 5: 20}; !maps.Equal(got, want) {
		d.tb.Errorf("the offsets after the reset are %v, want %v", got, want)
	}
}

func (d developer) watchLive() {
	d.openOrders()
	d.press("Watch live")
	d.lists(0, watching)
	d.send(newOrder(2000, 1250))
	d.waitFor(`"total":12.5`)
	d.lists(1, watching)
	d.shows(recordKeys, "o-2000")
}

// openOrder opens an order of the first page by its row.
func (d developer) openOrder(r *kgo.Record) {
	d.openOrders()
	d.clickOn(fmt.Sprintf("[...%s].findLast(r => r.cells[3].textContent === %q)", recordRows, r.Key))
	d.waitFor(fmt.Sprintf("Partition %d, offset %d", r.Partition, r.Offset))
}

func (d developer) sendAgain() {
	original := d.orders[117]
	d.openOrder(original)
	d.press("Send again")
	d.says("dialog[open] > p", "orders")
	if got := d.sends("Send again", "orders", original); got.Partition != original.Partition {
		d.tb.Errorf("the copy is in partition %d, and the original in %d", got.Partition, original.Partition)
	}
}

func (d developer) sendChanged() {
	changed := *d.orders[118]
	d.openOrder(&changed)
	d.press("Change and send")
	d.waitFor("JSON as Avro")
	value := dialogField("Value")
	d.typeInto(value, strings.Replace(d.value(value+".value"), `"coupon": null`, `"coupon": "TEA"`, 1))
	changed.Value = append(bytes.Clone(changed.Value[:len(changed.Value)-1]), "\x02\x06TEA"...)
	d.sends("Send", "orders", &changed)
}

func (d developer) sendElsewhere() {
	d.openOrder(d.orders[119])
	d.press("Change and send")
	d.pick("Topic", "returns")
	d.says(dialogTitle, "returns")
	d.sends("Send", "returns", d.orders[119])
}

func (d developer) sendExample() {
	d.openOrders()
	d.press("Send a record")
	d.waitFor("JSON as Avro", `"status": "NEW"`)
	const example = "\x00\x00\x00\x00\x02" + "\x02\x00" + "\x00\x00\x00\x00\x00\x00\xf8\x3f" + // 1, NEW and 1.5
		"\x08text\x08text" + "\x02\x08text\x02\x00" + "\x02\x08text" // the customer, one item and the coupon
	d.sends("Send", "orders", &kgo.Record{Value: []byte(example)})
}

func (d developer) createTopic() {
	d.openFrom("Topics", "Create a topic")
	d.typeInto(dialogField("Name"), "invoices")
	d.await(`document.querySelector('dialog option[value="retention.ms"]')`)
	d.typeInto(dialogField("Setting 1"), "retention.ms")
	d.says("dialog[open] .meaning")
	d.typeInto(dialogField("Value 1"), "30d")
	d.press("Create")
	d.succeeds()
	settings := testkit.Must(d.adm.DescribeTopicConfigs(d.within(), "invoices"))[0]
	isSet := func(c kadm.Config) bool { return c.Key == "retention.ms" && c.MaybeValue() == "2592000000" }
	if !slices.ContainsFunc(settings.Configs, isSet) {
		d.tb.Errorf("the topic does not keep its records for 30 days: %v", settings.Err)
	}
}

func (d developer) readSchema() {
	d.openFrom("Schemas", "orders-value")
	d.waitFor("The number on the invoice.", "coupon new")
	d.compares(1, 2)
	d.shows("ins, del", `+ }, + { + "name": "coupon", + "type": [ + "null", + "string" + ], + "default": null`)
}

// lookAtQueue has four jobs. A member has rejected the first one, and works on the others.
func (d developer) lookAtQueue() {
	d.c.Must("group", "alter", "mailer", "--config", "share.record.lock.duration.ms=1m")
	var jobs []*kgo.Record
	for i := range 4 {
		jobs = append(jobs, &kgo.Record{Topic: "emails", Value: fmt.Appendf(nil, "mail %d", i)})
	}
	testkit.NoErr(d.tb, d.c.Client(kgo.ProducerLinger(time.Second)).ProduceSync(d.within(), jobs...).FirstErr())
	member := d.c.Client(kgo.ConsumeTopics("emails"), kgo.ShareGroup("mailer"), kgo.ClientID("mailer-1"),
		kgo.FetchMaxWait(100*time.Millisecond))
	deadLetters := d.c.Client(kgo.ConsumeTopics("dlq.emails"), kgo.FetchMaxWait(100*time.Millisecond))
	fetches := member.PollFetches(d.within())
	testkit.NoErr(d.tb, fetches.Err())
	member.MarkAcks(kgo.AckReject, fetches.Records()[0])
	testkit.NoErr(d.tb, member.FlushAcks(d.within()))
	testkit.NoErr(d.tb, deadLetters.PollFetches(d.within()).Err())

	d.openFrom("Groups", "mailer")
	d.waitFor("emails-0, offset 0", "rejected", "1–3")
	d.shows(".stats > :nth-child(3)", "Running 3 1 member")
	d.shows("table[aria-label=Running] td:is(:nth-child(3), :nth-child(7))", "1–3 mailer-1")
}
