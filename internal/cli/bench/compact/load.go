package compact

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// write produces size bytes and returns the number of records. At first, each key appears once. The later records have
// random keys, so that every segment keeps some of its records. Values can be compressed to half of their size.
func (f *flags) write(ctx context.Context, brokers []string, size int64) (records int, err error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(codecs[f.compression]),
		kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedBytes(64<<20))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	records = int(max(1, size/int64(f.recordBytes)))
	keys := max(1, int(float64(records)*f.distinct))
	random := rand.New(rand.NewPCG(1, 2)) // the same data in each run
	var mu sync.Mutex
	var failed error
	for i := range records {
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
			func(_ *kgo.Record, err error) {
				if err != nil {
					mu.Lock()
					failed = err
					mu.Unlock()
				}
			})
	}
	if err := cl.Flush(ctx); err != nil {
		return 0, err
	}
	mu.Lock()
	defer mu.Unlock()
	if failed != nil {
		return 0, fmt.Errorf("produce: %w", failed)
	}
	return records, nil
}

// prober writes single records to a topic of its own and measures how long each takes.
type prober struct {
	stop    context.CancelFunc
	ended   sync.WaitGroup
	mu      sync.Mutex
	samples []float64 // milliseconds
	err     error
}

func startProber(ctx context.Context, brokers []string, rate int) (*prober, error) {
	p := &prober{stop: func() {}}
	if rate == 0 {
		return p, nil
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic("beside"),
		kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0))
	if err != nil {
		return nil, err
	}
	if err := cl.ProduceSync(ctx, kgo.StringRecord("first")).FirstErr(); err != nil {
		cl.Close()
		return nil, err
	}
	ctx, p.stop = context.WithCancel(ctx)
	p.ended.Go(func() {
		defer cl.Close()
		tick := time.NewTicker(time.Second / time.Duration(rate))
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			began := time.Now()
			cl.Produce(ctx, &kgo.Record{Value: make([]byte, 100)},
				func(_ *kgo.Record, err error) { p.took(ctx, time.Since(began), err) })
		}
	})
	return p, nil
}

func (p *prober) took(ctx context.Context, d time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.samples = append(p.samples, float64(d)/1e6)
	} else if ctx.Err() == nil {
		p.err = err
	}
}

// p99 returns the p99 since the last call, 0 without samples.
func (p *prober) p99() (float64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	samples := p.samples
	p.samples = nil
	if len(samples) == 0 {
		return 0, p.err
	}
	slices.Sort(samples)
	return samples[len(samples)*99/100], p.err
}

func (p *prober) close() {
	p.stop()
	p.ended.Wait()
}
