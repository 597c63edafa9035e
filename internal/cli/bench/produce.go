package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/cli/ui"
)

// connector returns a client of the cluster that the command line names.
type connector func(context.Context, ...kgo.Opt) (*kgo.Client, error)

// retryLog is a client's logger. It keeps the last error after which the client tried again.
type retryLog interface {
	kgo.Logger
	// Reason returns the error since the last call, "" if there was none. stalled is true while nothing is
	// acknowledged.
	Reason(stalled bool) string
}

type produceResult struct {
	Records          int64   `json:"records"`
	Bytes            int64   `json:"bytes"`
	Seconds          float64 `json:"seconds"`
	BytesPerSecond   float64 `json:"bytes_per_second"`
	RecordsPerSecond float64 `json:"records_per_second"`
	P50Millis        float64 `json:"p50_ms"`
	P99Millis        float64 `json:"p99_ms"`
	P999Millis       float64 `json:"p999_ms"`
}

type produceFlags struct {
	seconds int
	size    int
	single  bool
	acks    string
	linger  time.Duration
	batch   int32
	asJSON  bool
}

// newProduce returns the command. It produces incompressible records to a topic: as many as the cluster
// accepts, or one at a time.
func newProduce(open connector, retries retryLog) *cobra.Command {
	var f produceFlags
	c := &cobra.Command{
		Use: "produce TOPIC", Short: "measure the throughput of a topic, or the latency of single records",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			p := &progress{out: c.ErrOrStderr(), retries: retries}
			limit := time.Duration(f.seconds)*time.Second + grace
			ctx, cancel := context.WithTimeout(c.Context(), limit)
			defer cancel()
			r, err := f.run(ctx, open, args[0], p)
			if err != nil && ctx.Err() != nil && c.Context().Err() == nil {
				return fmt.Errorf("some records were not acknowledged within %v: %s", limit, p.lastReason())
			}
			if err != nil {
				return err
			}
			if f.asJSON {
				return json.NewEncoder(c.OutOrStdout()).Encode(r)
			}
			fmt.Fprintf(c.OutOrStdout(),
				"%d records, %.1f MB/s, %.0f records/s, p50 %.2f ms, p99 %.2f ms, p99.9 %.2f ms\n",
				r.Records, r.BytesPerSecond/1e6, r.RecordsPerSecond, r.P50Millis, r.P99Millis, r.P999Millis)
			return nil
		},
	}
	c.Flags().IntVar(&f.seconds, "seconds", 10, "duration")
	ui.SizeVar(c.Flags(), &f.size, "bytes", 1024, "size of a record")
	c.Flags().BoolVar(&f.single, "single", false, "send one record at a time")
	c.Flags().StringVar(&f.acks, "acks", "all", "all or 1")
	c.Flags().DurationVar(&f.linger, "linger", defaultLinger, "how long a batch waits for more records")
	ui.SizeVar(c.Flags(), &f.batch, "batch-bytes", defaultBatch, "size of the largest batch")
	c.Flags().BoolVar(&f.asJSON, "json", false, "print JSON")
	return c
}

const (
	defaultLinger = 5 * time.Millisecond
	defaultBatch  = 256 << 10
)

// throughput returns the bytes a second that the command reaches with its defaults, for records of this size.
func throughput(
	ctx context.Context, open connector, retries retryLog, topic string, seconds, size int,
) (float64, error) {
	f := produceFlags{seconds: seconds, size: size, linger: defaultLinger, batch: defaultBatch}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(seconds)*time.Second+3*grace)
	defer cancel()
	r, err := f.run(ctx, open, topic, &progress{out: io.Discard, retries: retries})
	if err != nil {
		return 0, err
	}
	return r.BytesPerSecond, nil
}

func (f *produceFlags) run(ctx context.Context, open connector, topic string, p *progress) (*produceResult, error) {
	linger := f.linger
	if f.single {
		linger = 0
	}
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(linger), kgo.ProducerBatchMaxBytes(f.batch),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(64 << 10),
		kgo.MaxBufferedBytes(64 << 20),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.WithLogger(p.retries),
		kgo.AllowIdempotentProduceCancellation(), // at the end of the time, an open outcome does not matter here
	}
	if f.acks == "1" {
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	}
	cl, err := open(ctx, opts...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	value := randomValues(f.size)
	defer p.watch(cl)()
	for i := range 64 { // opens connections and gets a producer id before the measurement begins
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: value(i)}).FirstErr(); err != nil {
			return nil, err
		}
		p.acked.Add(1)
	}
	began := time.Now()
	took, err := f.load(ctx, cl, p, value, began.Add(time.Duration(f.seconds)*time.Second))
	if err != nil {
		return nil, err
	}
	seconds := time.Since(began).Seconds()
	slices.Sort(took)
	at := func(q float64) float64 { return ui.MillisAt(took, q) }
	n := int64(len(took))
	return &produceResult{
		Records: n, Bytes: n * int64(f.size), Seconds: seconds, BytesPerSecond: float64(n) * float64(f.size) / seconds,
		RecordsPerSecond: float64(n) / seconds, P50Millis: at(0.5), P99Millis: at(0.99), P999Millis: at(0.999),
	}, nil
}

// grace is the time for the last acknowledgements, lookEvery the time between two looks at the acknowledgements. A test
// shortens them.
var (
	grace     = 10 * time.Second
	lookEvery = 2 * time.Second
)

// progress prints why nothing is acknowledged.
type progress struct {
	out     io.Writer
	retries retryLog
	acked   atomic.Int64
	mu      sync.Mutex
	reason  string // the last one that was printed
}

// watch checks every lookEvery, until the returned function is called, whether anything was acknowledged.
func (p *progress) watch(cl *kgo.Client) (stop func()) {
	before := int64(0)
	return ui.Repeat(lookEvery, func() {
		acked := p.acked.Load()
		stalled := acked == before && cl.BufferedProduceRecords() > 0
		before = acked
		if reason := p.retries.Reason(stalled); stalled && reason != "" {
			p.mu.Lock()
			p.reason = reason
			p.mu.Unlock()
			fmt.Fprintf(p.out, "nothing is acknowledged: %s\n", reason)
		}
	})
}

func (p *progress) lastReason() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.reason, "the brokers do not respond")
}

// load produces until end and returns the latency of every record.
func (f *produceFlags) load(
	ctx context.Context, cl *kgo.Client, p *progress, value func(int) []byte, end time.Time,
) ([]time.Duration, error) {
	var mu sync.Mutex
	var took []time.Duration
	var failure atomic.Pointer[error]
	for n := 0; time.Now().Before(end) && failure.Load() == nil; n++ {
		t := time.Now()
		rec := &kgo.Record{Value: value(n)}
		if f.single {
			if err := cl.ProduceSync(ctx, rec).FirstErr(); err != nil {
				return nil, err
			}
			p.acked.Add(1)
			took = append(took, time.Since(t))
			continue
		}
		cl.Produce(ctx, rec, func(_ *kgo.Record, err error) {
			if err != nil {
				failure.CompareAndSwap(nil, &err)
				return
			}
			d := time.Since(t)
			p.acked.Add(1)
			mu.Lock()
			took = append(took, d)
			mu.Unlock()
		})
	}
	if err := cl.Flush(ctx); err != nil {
		return nil, err
	}
	if err := failure.Load(); err != nil {
		return nil, *err
	}
	if len(took) == 0 {
		return nil, errors.New("nothing was produced")
	}
	return took, nil
}
