// Producer sends three orders to the topic "orders".
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	servers := cmp.Or(os.Getenv("CHRONIK_BOOTSTRAP"), "127.0.0.1:9092")
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(servers, ",")...))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for number := 1; number <= 3; number++ {
		// Records with the same key go to the same partition, and keep their order.
		record := &kgo.Record{Topic: "orders", Key: []byte("ada"), Value: fmt.Appendf(nil, "order %d", number)}
		// ProduceSync waits for the answer. To send many records, use Produce with a callback instead.
		if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
			log.Fatal(err)
		}
		fmt.Printf("stored in partition %d at offset %d\n", record.Partition, record.Offset)
	}
}
