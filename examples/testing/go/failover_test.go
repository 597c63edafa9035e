package shop

import (
	"chronik/go/chroniktest"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestNoOrderIsLostWhenTheLeaderDies(t *testing.T) {
	chronik := chroniktest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(chronik.Brokers...),
		kgo.DefaultProduceTopic("orders"), kgo.AllowAutoTopicCreation(),
		kgo.MetadataMinAge(100*time.Millisecond)) // by default, the client looks for a new leader only every 5 s
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	var orders, read []string
	for number := range 20 {
		if number == 10 {
			chronik.Kill(t, chroniktest.Leader("orders", 0))
		}
		if number == 15 {
			chronik.FailNext(t, "Produce", "NOT_ENOUGH_REPLICAS", 1)
		}
		orders = append(orders, fmt.Sprint("order ", number))
		if err := client.ProduceSync(ctx, kgo.StringRecord(orders[number])).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	chronik.AssertFired(t)

	client.AddConsumeTopics("orders")
	for len(read) < len(orders) && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(record *kgo.Record) { read = append(read, string(record.Value)) })
	}
	if !slices.Equal(read, orders) {
		t.Errorf("read %q, want %q", read, orders)
	}
}
