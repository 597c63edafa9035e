package bench

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/cli/records"
)

// write produces size bytes and returns the number of records. At first, each key appears once. The later records have
// random keys, so that every segment keeps some of its records. Values can be compressed to half of their size.
func (f *compactFlags) write(ctx context.Context, b *cluster, size int64) (count int, err error) {
	cl, err := b.client(kgo.DefaultProduceTopic(compactedTopic),
		kgo.ProducerBatchCompression(records.Codecs[f.compression]),
		kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedBytes(64<<20))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	count = int(max(1, size/int64(f.recordBytes)))
	keys := max(1, int(float64(count)*f.distinct))
	random := rand.New(rand.NewPCG(1, 2)) // the same data in each run
	var sent kgo.FirstErrPromise
	for i := range count {
		key := i
		if i >= keys {
			key = random.IntN(keys)
		}
		value := make([]byte, f.recordBytes)
		raw := make([]byte, f.recordBytes/2)
		for j := 0; j+8 <= len(raw); j += 8 {
			binary.LittleEndian.PutUint64(raw[j:], random.Uint64())
		}
		hex.Encode(value, raw)
		cl.Produce(ctx, &kgo.Record{Key: binary.BigEndian.AppendUint64(nil, uint64(key)), Value: value},
			sent.Promise())
	}
	if err := cl.Flush(ctx); err != nil {
		return 0, err
	}
	if err := sent.Err(); err != nil {
		return 0, fmt.Errorf("produce: %w", err)
	}
	return count, nil
}

// startBeside starts the producer whose latency shows how much a pass disturbs. Without a rate, it produces nothing.
func (f *compactFlags) startBeside(ctx context.Context, b *cluster) (*load, error) {
	if f.rate == 0 {
		return &load{began: time.Now(), stop: func() {}}, nil
	}
	if err := b.topic(ctx, "beside", 1); err != nil {
		return nil, err
	}
	return startLoad(ctx, b, loadOptions{topic: "beside", bytes: 100, perSecond: f.rate})
}
