package shop

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestNoOrderIsLostWhenTheLeaderDies(t *testing.T) {
	chronik := startChronik(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(chronik.Bootstrap, ",")...),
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
			chronik.fault(t, "kill?topic=orders")
		}
		orders = append(orders, fmt.Sprint("order ", number))
		if err := client.ProduceSync(ctx, kgo.StringRecord(orders[number])).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	client.AddConsumeTopics("orders")
	for len(read) < len(orders) && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(record *kgo.Record) { read = append(read, string(record.Value)) })
	}
	if !slices.Equal(read, orders) {
		t.Errorf("read %q, want %q", read, orders)
	}
}
