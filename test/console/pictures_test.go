//go:build long

package console

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/harness"
)

// TestPictures writes the pictures of the documentation anew. It takes five minutes, in which the charts fill.
func TestPictures(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_UPDATE") == "" {
		t.Skip("writes docs/images: set CHRONIK_TEST_UPDATE=1")
	}
	b := start(t)
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("orders", 3)
	registerOrders(c)
	ctx, cancel := context.WithCancel(context.Background())
	var shop sync.WaitGroup
	defer shop.Wait()
	defer cancel()
	producer, consumer := c.Client(), c.Client(kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("shipping"))
	shop.Go(func() { sell(ctx, producer) })
	shop.Go(func() { ship(ctx, consumer) })
	c.Eventually(10*time.Minute, "the charts are filled", func() error {
		var h struct{ Groups map[string][]*float64 }
		err := c.Get(1, "/v1/groups/history", &h)
		if lag := h.Groups["billing"]; err == nil && (len(lag) == 0 || lag[4] == nil) {
			err = errors.New("the lag has no value of four minutes ago")
		}
		time.Sleep(time.Second)
		return err
	})
	p := b.open("http://" + c.Node(1).Admin + "/console/#/groups")
	p.document("groups", 320, "billing", "shipping", " more")
	p.goTo("schemas/orders-value")
	p.document("schemas", 800, "From version 1 to version 2", "lines added")
	p.goTo("topics/orders")
	p.waitFor("shown")
	p.fill("Field", "customer.name=Ada Lovelace")
	p.click("Show")
	p.document("records", 800, "up to the end", "Read ", "--field")
	p.goTo("")
	p.document("console", 672, "The cluster is healthy", "Throughput")
}

// document waits for the texts, and writes the top of the page into docs/images.
func (p *page) document(name string, height int, texts ...string) {
	p.tb.Helper()
	p.size(1200, height)
	p.waitFor(texts...)
	p.run("new Promise(drawn => requestAnimationFrame(() => requestAnimationFrame(drawn)))")
	p.screenshot("../../docs/images/"+name+".png", false)
}

// registerOrders registers orderSchema, and a second version with one more field.
func registerOrders(c *harness.Cluster) {
	second := strings.TrimSuffix(orderSchema, "]}") + `,{"name":"coupon","type":["null","string"],"default":null}]}`
	file := filepath.Join(c.TB.TempDir(), "order.avsc")
	for _, text := range []string{orderSchema, second} {
		err := os.WriteFile(file, []byte(text), 0o600)
		if err == nil {
			_, err = c.CLI("schema", "register", "orders-value", file, "--registry", "http://"+c.Node(1).Registry)
		}
		if err != nil {
			c.TB.Fatal(err)
		}
	}
}

// sell writes orders at a rate that swings, until ctx ends.
func sell(ctx context.Context, cl *kgo.Client) {
	customers := []string{"Grace Hopper", "Alan Turing", "Edsger Dijkstra", "Barbara Liskov"}
	for id, began := int64(0), time.Now(); ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		for range int(200 + 120*math.Sin(time.Since(began).Seconds()/25)) {
			id++
			r := order(id, customers[id%int64(len(customers))])
			if id%50_000 == 1815 {
				r = order(id, "Ada Lovelace")
			}
			r.Headers = nil
			cl.Produce(ctx, r, nil)
		}
	}
}

// ship reads the orders. It also commits for the group billing, which gets through only a part of them.
func ship(ctx context.Context, cl *kgo.Client) {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		var slow kadm.Offsets
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { slow.AddOffset(r.Topic, r.Partition, r.Offset*4/5, -1) })
		_ = cl.CommitUncommittedOffsets(ctx)                          // the next round commits again
		_ = kadm.NewClient(cl).CommitAllOffsets(ctx, "billing", slow) // the same
	}
}
