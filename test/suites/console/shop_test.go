//go:build long

package console

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"

	"chronik/internal/base/testkit"
)

const shopOrder = `{"type":"record","name":"Order","namespace":"shop","fields":[
	{"name":"id","type":"long","doc":"The number on the invoice."},
	{"name":"status","type":{"type":"enum","name":"Status","symbols":["NEW","PAID","SHIPPED"]}},
	{"name":"total","type":"double","doc":"In euros, with tax."},
	{"name":"customer","type":{"type":"record","name":"Customer","fields":[
		{"name":"name","type":"string"},{"name":"city","type":"string"}]}},
	{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[
		{"name":"sku","type":"string"},{"name":"quantity","type":"int"}]}}}`

// shopSchemas are registered in this order, so their ids are 1 to 4.
var shopSchemas = []struct{ subject, file, text string }{
	{"orders-value", "order.avsc", shopOrder + "]}"},
	{"orders-value", "order.avsc", shopOrder + `,{"name":"coupon","type":["null","string"],"default":null}]}`},
	{"payments-value", "payment.proto", `syntax = "proto3"; package shop;
		message Payment { int32 order_id = 1; int32 cents = 2; string method = 3; }`},
	{"stock-value", "stock.json", `{"$schema":"http://json-schema.org/draft-07/schema#","type":"object",
		"properties":{"sku":{"type":"string"},"left":{"type":"integer"}},"required":["sku"]}`},
}

// shop is the data of the pictures. It has orders in Avro, payments in Protobuf, groups that keep up, fall behind or
// are stuck, and a queue.
type shop struct {
	tb       testing.TB
	client   func(...kgo.Opt) *kgo.Client
	cli      func(...string) string
	registry string
}

// furnish creates the topics, the schemas and the queue.
func (s shop) furnish() {
	for _, line := range []string{
		"topic create orders --partitions 6", "topic create payments --partitions 3",
		"topic create page-views --partitions 6", "topic create emails --partitions 1",
		"topic create dlq.emails --partitions 1 --config errors.deadletterqueue.group.enable=true",
		"topic create returns --partitions 3",
		"topic create stock --partitions 3 --config cleanup.policy=compact",
		"group reset mailer --topic emails --create --share --to earliest",
		"group alter mailer --config errors.deadletterqueue.topic.name=dlq.emails",
	} {
		s.cli(strings.Fields(line)...)
	}
	for _, schema := range shopSchemas {
		s.register(schema.subject, schema.file, schema.text)
	}
}

// register adds a schema. The end of the file's name gives its format.
func (s shop) register(subject, name, text string) {
	file := filepath.Join(s.tb.TempDir(), name)
	testkit.NoErr(s.tb, os.WriteFile(file, []byte(text), 0o600))
	s.cli("schema", "register", subject, file, "--registry", s.registry)
}

// open starts the producers and consumers. They work until the test ends.
func (s shop) open() {
	s.furnish()
	ctx := s.tb.Context()
	var staff sync.WaitGroup
	producer := s.client()
	staff.Go(func() { sell(ctx, producer) })
	for _, g := range []struct {
		name, topic string
		// done is the offset up to which the consumer has finished when it has got the record.
		done func(*kgo.Record) int64
	}{
		{"shipping", "orders", func(r *kgo.Record) int64 { return r.Offset + 1 }},
		{"fraud-check", "payments", func(r *kgo.Record) int64 { return r.Offset + 1 }},
		{"search-index", "stock", func(r *kgo.Record) int64 { return r.Offset + 1 }},
		{"analytics", "page-views", func(r *kgo.Record) int64 { return r.Offset - r.Offset%2500/2 }},
		{"billing", "orders", func(r *kgo.Record) int64 {
			if r.Partition == 2 {
				return min(r.Offset+1, 212)
			}
			return r.Offset + 1
		}},
	} {
		cl := s.client(kgo.ConsumeTopics(g.topic), kgo.ConsumerGroup(g.name), kgo.ClientID(g.name+"-1"),
			kgo.DisableAutoCommit())
		staff.Go(func() { work(ctx, cl, g.done) })
	}
	mailer := s.client(kgo.ConsumeTopics("emails"), kgo.ShareGroup("mailer"), kgo.ClientID("mailer-1"))
	staff.Go(func() { mail(ctx, mailer) })
	s.tb.Cleanup(staff.Wait)
}

func pick(names ...string) string { return names[rand.N(len(names))] }

func anySKU() string { return pick("tea-green", "tea-black", "mug-blue", "kettle", "filter-100") }

// newOrder returns an order in the second version of its schema.
func newOrder(id, cents int) *kgo.Record {
	customers := [][2]string{
		{"Ada Lovelace", "London"},
		{"Grace Hopper", "New York"},
		{"Alan Turing", "Manchester"},
		{"Edsger Dijkstra", "Nuenen"},
		{"Barbara Liskov", "Boston"},
		{"Konrad Zuse", "Berlin"},
	}
	v := []byte{0, 0, 0, 0, 2}
	number := func(n int) { v = binary.AppendVarint(v, int64(n)) }
	text := func(s string) { number(len(s)); v = append(v, s...) }
	number(id)
	number(rand.N(3))
	v = binary.LittleEndian.AppendUint64(v, math.Float64bits(float64(cents)/100))
	customer := customers[rand.N(len(customers))]
	text(customer[0])
	text(customer[1])
	items := 1 + rand.N(2)
	number(items)
	for range items {
		text(anySKU())
		number(1 + rand.N(4))
	}
	v = append(v, 0, 0) // the end of the items, and no coupon
	trace := kgo.RecordHeader{Key: "trace", Value: fmt.Appendf(nil, "%08x", rand.Uint32())}
	return &kgo.Record{Topic: "orders", Key: fmt.Appendf(nil, "o-%d", id), Value: v, Headers: []kgo.RecordHeader{trace}}
}

func newPayment(id, cents int) *kgo.Record {
	v := []byte{0, 0, 0, 0, 3, 0}
	v = protowire.AppendVarint(protowire.AppendTag(v, 1, protowire.VarintType), uint64(id))
	v = protowire.AppendVarint(protowire.AppendTag(v, 2, protowire.VarintType), uint64(cents))
	v = protowire.AppendString(protowire.AppendTag(v, 3, protowire.BytesType), pick("card", "invoice", "wallet"))
	return &kgo.Record{Topic: "payments", Key: fmt.Appendf(nil, "o-%d", id), Value: v}
}

// sell writes records at rates that swing, until ctx ends.
func sell(ctx context.Context, cl *kgo.Client) {
	write := func(topic, key, format string, args ...any) {
		cl.Produce(ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: fmt.Appendf(nil, format, args...)}, nil)
	}
	for id, began := 100_000, time.Now(); ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		swing := func(mean, seconds float64) int {
			return int(mean * (1 + 0.6*math.Sin(time.Since(began).Seconds()/seconds)))
		}
		for range swing(30, 25) {
			id++
			cents := 499 + rand.N(100_000)
			cl.Produce(ctx, newOrder(id, cents), nil)
			if id%3 > 0 {
				cl.Produce(ctx, newPayment(id, cents), nil)
			}
			if id%10 == 0 {
				write("emails", fmt.Sprint("o-", id), `{"template":"confirmation","order":%d}`, id)
			}
		}
		for range swing(120, 14) {
			write("page-views", fmt.Sprint("v-", rand.N(9000)), `{"path":"/shop/%s","ms":%d}`, anySKU(), rand.N(400))
		}
		for range swing(4, 9) {
			sku := anySKU()
			write("stock", sku, "\x00\x00\x00\x00\x04"+`{"sku":%q,"left":%d}`, sku, rand.N(500))
		}
	}
}

// work reads as a member of a group, and commits what done says. The next round repeats a commit that has failed.
func work(ctx context.Context, cl *kgo.Client, done func(*kgo.Record) int64) {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		last := map[int32]*kgo.Record{}
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { last[r.Partition] = r })
		for _, r := range last {
			_ = cl.CommitRecords(ctx, &kgo.Record{Topic: r.Topic, Partition: r.Partition, Offset: done(r) - 1})
		}
	}
}

// mail does the jobs of the queue, and rejects a few.
func mail(ctx context.Context, cl *kgo.Client) {
	for ; ctx.Err() == nil; time.Sleep(2 * time.Second) {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if r.Offset%400 == 57 {
				cl.MarkAcks(kgo.AckReject, r)
			}
		})
	}
}
