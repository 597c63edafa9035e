package harness

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ProduceEach sends n records of random bytes, one in each request, and waits for each.
func (c *Cluster) ProduceEach(cl *kgo.Client, topic string, n, size int) {
	c.TB.Helper()
	ctx, cancel := context.WithTimeout(c.TB.Context(), Deadline(time.Minute))
	defer cancel()

	for i := range n {
		value := make([]byte, size)
		_, _ = rand.Read(value) // it never fails
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr(); err != nil {
			c.TB.Fatalf("record %d: %v", i, err)
		}
	}
}
