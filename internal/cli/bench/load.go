package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
)

// sample is one acknowledged record. Both durations count from the time when the record was due, even if
// it could only be sent later.
type sample struct {
	at   time.Duration // since the load began
	took time.Duration
}

// load produces to a topic in the background and keeps the latency of each record.
type load struct {
	cls     []*kgo.Client
	began   time.Time
	bytes   int
	stop    context.CancelFunc
	senders sync.WaitGroup

	mu      sync.Mutex
	samples []sample
	failed  atomic.Pointer[error]
}

// loadOptions configure a load.
type loadOptions struct {
	topic string
	bytes int // size of a record
	// With perSecond the records are sent at fixed times, whether earlier records are acknowledged or not.
	// If it is 0, each client always keeps this many records outstanding.
	perSecond, outstanding int
	clients                int // 0 means 1; each client has its own connections
	batchBytes             int32
}

// randomValues returns a function for the value of the n-th record. The values are different parts of the same random
// bytes, which do not compress.
func randomValues(size int) func(n int) []byte {
	const starts = 8 << 20
	pool := make([]byte, starts+size)
	_, _ = rand.Read(pool) // never fails
	return func(n int) []byte { return pool[n*7919%starts:][:size] }
}

// startLoad starts to produce incompressible records.
func startLoad(ctx context.Context, b *cluster, o loadOptions) (*load, error) {
	l := &load{bytes: o.bytes}
	value := randomValues(o.bytes)
	for range max(1, o.clients) {
		cl, err := b.client(
			kgo.DefaultProduceTopic(o.topic), kgo.ProducerLinger(0),
			kgo.ProducerBatchMaxBytes(cmp.Or(o.batchBytes, 1<<20)),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(1<<16),
			kgo.MaxBufferedBytes(256<<20),
			kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		if err == nil {
			l.cls = append(l.cls, cl)
			err = warmUp(ctx, cl, o.topic, value)
		}
		if err != nil {
			l.close()
			return nil, err
		}
	}
	ctx, l.stop = context.WithCancel(ctx)
	l.began = time.Now()
	if o.perSecond > 0 {
		l.senders.Go(func() { l.paced(ctx, o.perSecond, value) })
		return l, nil
	}
	for _, cl := range l.cls {
		l.senders.Go(func() { l.closed(ctx, cl, o.outstanding, value) })
	}
	return l, nil
}

// warmUp opens the connections, gets a producer id and finds the leader of every partition before
// the measurement begins.
func warmUp(ctx context.Context, cl *kgo.Client, topic string, value func(int) []byte) error {
	parts, err := connect.AwaitTopic(ctx, cl, topic, false)
	if err != nil {
		return err
	}
	for i := range 2 * parts { // one after the other, so that the partitioner uses every partition
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: value(i)[:1]}).FirstErr(); err != nil {
			return fmt.Errorf("produce to %s: %w", topic, err)
		}
	}
	return nil
}

func (l *load) close() {
	for _, cl := range l.cls {
		cl.Close()
	}
}

// produce sends one record and calls after when it is answered. Its latency counts from due.
func (l *load) produce(cl *kgo.Client, value []byte, due time.Time, after func()) {
	cl.Produce(context.Background(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
		if err != nil {
			l.failed.CompareAndSwap(nil, &err)
		}
		l.mu.Lock()
		l.samples = append(l.samples, sample{at: due.Sub(l.began), took: time.Since(due)})
		l.mu.Unlock()
		if after != nil {
			after()
		}
	})
}

func (l *load) paced(ctx context.Context, perSecond int, value func(int) []byte) {
	every := time.Second / time.Duration(perSecond)
	for n := 0; ctx.Err() == nil && l.failed.Load() == nil; n++ {
		due := l.began.Add(time.Duration(n) * every)
		time.Sleep(time.Until(due))
		l.produce(l.cls[n%len(l.cls)], value(n), due, nil)
	}
}

func (l *load) closed(ctx context.Context, cl *kgo.Client, outstanding int, value func(int) []byte) {
	free := make(chan struct{}, outstanding)
	for n := 0; l.failed.Load() == nil; n++ {
		select {
		case free <- struct{}{}:
		case <-ctx.Done():
			return
		}
		l.produce(cl, value(n), time.Now(), func() { <-free })
	}
}

// now returns the time since the load began.
func (l *load) now() time.Duration { return time.Since(l.began) }

// quiet lets the load run undisturbed for d.
func (l *load) quiet(ctx context.Context, d time.Duration) (window, error) {
	w := window{from: l.now(), to: l.now() + d}
	task.Sleep(ctx, d)
	return w, ctx.Err()
}

// end stops the load and waits for outstanding answers.
func (l *load) end(ctx context.Context) error {
	l.stop()
	l.senders.Wait()
	var errs []error
	for _, cl := range l.cls {
		errs = append(errs, cl.Flush(ctx))
	}
	l.close()
	err := errors.Join(errs...)
	if p := l.failed.Load(); p != nil {
		return fmt.Errorf("produce: %w", *p)
	}
	return err
}

// latency summarises the records of a load.
type latency struct {
	Records       int     `json:"records"`
	BytesPerSec   float64 `json:"bytes_per_second"`
	RecordsPerSec float64 `json:"records_per_second"`
	P50           float64 `json:"p50_ms"`
	P99           float64 `json:"p99_ms"`
	P999          float64 `json:"p999_ms"`
	Max           float64 `json:"max_ms"`
}

// window is a span of time, counted from the start of the load.
type window struct{ from, to time.Duration }

// between summarises the records that were due in any of the windows.
func (l *load) between(windows ...window) latency {
	l.mu.Lock()
	defer l.mu.Unlock()
	var took []time.Duration
	var length time.Duration
	for _, w := range windows {
		length += w.to - w.from
		for _, s := range l.samples {
			if s.at >= w.from && s.at < w.to {
				took = append(took, s.took)
			}
		}
	}
	v := latency{Records: len(took)}
	if len(took) == 0 || length <= 0 {
		return v
	}
	v.RecordsPerSec = float64(len(took)) / length.Seconds()
	v.BytesPerSec = v.RecordsPerSec * float64(l.bytes)
	slices.Sort(took)
	v.P50 = ui.MillisAt(took, 0.5)
	v.P99 = ui.MillisAt(took, 0.99)
	v.P999 = ui.MillisAt(took, 0.999)
	v.Max = ui.MillisAt(took, 1)
	return v
}

// fill produces n bytes as fast as the cluster accepts them.
func fill(ctx context.Context, b *cluster, topic string, n int64) error {
	const size = 64 << 10
	l, err := startLoad(ctx, b, loadOptions{topic: topic, bytes: size, outstanding: 32})
	if err != nil {
		return err
	}
	err = wait(ctx, 10*time.Minute, "fill "+topic, func() (bool, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if p := l.failed.Load(); p != nil {
			return true, nil
		}
		return int64(len(l.samples))*size >= n, nil
	})
	return errors.Join(err, l.end(ctx))
}
