package dev

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
)

const (
	demoProducers = 4
	demoPause     = 20 * time.Millisecond // between two records of a producer
)

// demoLoad produces records and remembers the offset of each acknowledged one.
type demoLoad struct {
	cl *kgo.Client // used by the producers in the background
	// bulk writes the records that node 3 misses. It is a client of its own, so that the producers do not wait behind
	// them.
	bulk *kgo.Client
	quit chan struct{}
	once sync.Once
	wg   sync.WaitGroup
	// moved is called for each record of bulk.
	moved func()
	// abort closes the clients. Only that ends the wait for a record that is in flight.
	abort func()

	mu sync.Mutex
	// sums has the first 8 bytes of the SHA-256 of each acknowledged value, by offset.
	sums    map[int64]uint64
	bytes   int64
	highest int64 // highest acknowledged offset
	timings []timing
	failure error
}

// timing is the latency of one record of a producer in the background.
type timing struct {
	at   time.Time
	took time.Duration
}

func newDemoLoad(seeds string, moved func()) (*demoLoad, error) {
	l := &demoLoad{moved: moved, quit: make(chan struct{}), sums: make(map[int64]uint64), highest: -1}
	l.abort = sync.OnceFunc(func() {
		for _, cl := range []*kgo.Client{l.cl, l.bulk} {
			if cl != nil {
				cl.Close()
			}
		}
	})

	for _, cl := range []**kgo.Client{&l.cl, &l.bulk} {
		var err error
		if *cl, err = demoClient(seeds, kgo.DefaultProduceTopic(demoTopic), kgo.ProducerLinger(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ProduceRequestTimeout(2*time.Second), kgo.RequestTimeoutOverhead(time.Second)); err != nil {
			l.close()
			return nil, err
		}
	}
	return l, nil
}

func (l *demoLoad) close() {
	l.abort()
	_ = l.stop() // an error was reported before
}

// produce produces a record of n random bytes and waits for its acknowledgement.
func (l *demoLoad) produce(ctx context.Context, cl *kgo.Client, rng *rand.ChaCha8, n int) (time.Duration, error) {
	value := make([]byte, n)
	_, _ = rng.Read(value) // never fails
	began := time.Now()
	rec, err := cl.ProduceSync(ctx, &kgo.Record{Value: value}).First()
	took := time.Since(began)
	if err != nil {
		return took, fmt.Errorf("produce to %s: %w", demoTopic, err)
	}
	sum := shortSum(value)
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.sums[rec.Offset]; ok {
		return took, fmt.Errorf("%w: offset %d of %s was given to two records", errNotVerified, rec.Offset, demoGroup)
	}
	l.sums[rec.Offset] = sum
	l.bytes += int64(n)
	l.highest = max(l.highest, rec.Offset)
	return took, nil
}

func shortSum(b []byte) uint64 {
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}

func newChaCha() *rand.ChaCha8 {
	var seed [32]byte
	for i := 0; i < len(seed); i += 8 {
		binary.LittleEndian.PutUint64(seed[i:], rand.Uint64())
	}
	return rand.NewChaCha8(seed)
}

// write produces n records of size bytes, one per request, with parallel requests at a time. On a slow machine, the
// records that remain after waitTimeout are short.
func (l *demoLoad) write(ctx context.Context, parallel, n, size int, waitTimeout time.Duration) error {
	errs := make([]error, parallel)
	began := time.Now()
	var wg sync.WaitGroup
	for i := range parallel {
		wg.Go(func() {
			rng := newChaCha()
			for k := i; k < n && errs[i] == nil; k += parallel {
				long := size
				if time.Since(began) > waitTimeout {
					long = min(size, 100)
				}
				_, errs[i] = l.produce(ctx, l.bulk, rng, long)
				l.moved()
			}
		})
	}
	wg.Wait()
	return cmp.Or(append(errs, l.failed())...)
}

// start starts the producers in the background. They run until stop.
func (l *demoLoad) start(ctx context.Context) {
	for range demoProducers {
		l.wg.Go(func() {
			rng := newChaCha()
			tick := time.NewTicker(demoPause)
			defer tick.Stop()
			for {
				select {
				case <-l.quit:
					return
				case <-tick.C:
				}
				took, err := l.produce(ctx, l.cl, rng, 100)
				l.mu.Lock()
				if err != nil && l.failure == nil {
					l.failure = err
				}
				l.timings = append(l.timings, timing{at: time.Now(), took: took})
				l.mu.Unlock()
				if err != nil {
					return
				}
			}
		})
	}
}

// stop stops the producers and waits for outstanding acknowledgements.
func (l *demoLoad) stop() error {
	l.once.Do(func() { close(l.quit) })
	l.wg.Wait()
	return l.failed()
}

func (l *demoLoad) failed() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failure
}

// wait waits for d. It returns an error if ctx ends or a producer has failed.
func (l *demoLoad) wait(ctx context.Context, d time.Duration) error {
	task.Sleep(ctx, d)
	return cmp.Or(ctx.Err(), l.failed())
}

// p99 returns the 99th percentile of the latencies within the spans, in milliseconds. Each span is a pair of times.
func (l *demoLoad) p99(spans ...time.Time) float64 { return l.latencyAt(0.99, spans...) }

// latencyAt is p99 for any quantile.
func (l *demoLoad) latencyAt(quantile float64, spans ...time.Time) float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	var in []time.Duration
	for _, t := range l.timings {
		for i := 0; i+1 < len(spans); i += 2 {
			if !t.at.Before(spans[i]) && t.at.Before(spans[i+1]) {
				in = append(in, t.took)
			}
		}
	}
	slices.Sort(in)
	return ui.MillisAt(in, quantile)
}

// acked returns the total size of the acknowledged values.
func (l *demoLoad) acked() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

// end returns the offset after the highest acknowledged one.
func (l *demoLoad) end() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.highest + 1
}

func (l *demoLoad) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.sums)
}

// readBack reads the partition from its start. It returns how many acknowledged records have the right offset and
// bytes, and an error that names the first wrong record.
func (l *demoLoad) readBack(ctx context.Context, seeds string) (int, error) {
	cl, err := demoClient(seeds, kgo.FetchMaxWait(200*time.Millisecond), kgo.FetchMaxBytes(8<<20),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{demoTopic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	rd := demoReading{want: l.sums}
	for end := l.end(); rd.next < end; {
		fs := cl.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return rd.found, fmt.Errorf("%s: read up to offset %d of %d: %w", demoGroup, rd.next, end, err)
		}
		fs.EachError(func(_ string, _ int32, err error) { rd.fail("offset %d: %w", rd.next, err) })
		fs.EachRecord(func(r *kgo.Record) { rd.check(r.Offset, r.Value) })
		if rd.err != nil {
			return rd.found, rd.err
		}
	}
	return rd.found, rd.finish()
}

// demoReading checks the records of a partition in the order of their offsets.
type demoReading struct {
	want  map[int64]uint64 // like demoLoad.sums
	next  int64
	found int
	err   error // the first error
}

func (rd *demoReading) fail(format string, args ...any) {
	if rd.err == nil {
		rd.err = fmt.Errorf(demoGroup+": "+format, args...)
	}
}

// check checks the next record. A record without an acknowledgement may exist; it is not an error.
func (rd *demoReading) check(offset int64, value []byte) {
	sum, ok := rd.want[offset]
	switch {
	case offset != rd.next:
		rd.fail("offset %d where %d is next", offset, rd.next)
	case ok && sum != shortSum(value):
		rd.fail("offset %d has other bytes than were acknowledged", offset)
	case ok:
		rd.found++
	}
	rd.next = offset + 1
}

func (rd *demoReading) finish() error {
	if rd.found != len(rd.want) {
		rd.fail("%d of %d acknowledged records are there", rd.found, len(rd.want))
	}
	return rd.err
}
