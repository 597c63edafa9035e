// Consumer prints the records of the topic "orders" until Ctrl-C.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	servers := cmp.Or(os.Getenv("CHRONIK_BOOTSTRAP"), "127.0.0.1:9092")
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(servers, ",")...),
		kgo.ConsumeTopics("orders"),
		// The cluster remembers how far this group has read. A new group begins at the first record.
		kgo.ConsumerGroup("billing"),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close() // commits the offsets and leaves the group

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	for {
		fetches := client.PollFetches(ctx)
		fetches.EachRecord(func(record *kgo.Record) {
			fmt.Printf("%s: %s\n", record.Key, record.Value)
		})
		if ctx.Err() != nil {
			return
		}
		fetches.EachError(func(topic string, partition int32, err error) {
			log.Printf("%s, partition %d: %v", topic, partition, err)
		})
	}
}
