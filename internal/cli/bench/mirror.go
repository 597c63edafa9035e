package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/mirror"
	"chronik/internal/cli/ui"
)

const mirrorLong = "Measure a mirror: the speed of a first copy beside that of `chronik bench produce` with the " +
	"same batches, and the time from the source's acknowledgement until a consumer has the record here.\n\n" +
	"The command creates a topic in both clusters and fills it at full speed, so do not use a source in production. " +
	"It deletes the topics and its mirror at the end. The source must need neither TLS nor authentication."

// newMirror returns the command 'chronik bench mirror'.
func newMirror() *cobra.Command {
	var here, source connect.Bootstrap
	var out ui.Result
	var load string
	b := &mirrorBench{here: here.Client, retries: &connect.RetryReason{}}
	b.source = func(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
		return source.Client(connect.WithClientFile(ctx, nil), opts...)
	}
	c := &cobra.Command{
		Use: "mirror --from HOST:PORT", Short: "measure the speed and the delay of a mirror", Long: mirrorLong,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			rate, err := config.ParseSize(strings.TrimSuffix(load, "/s"))
			switch {
			case err != nil:
				return ui.Usagef("--load: %w", err)
			case source.Addrs == "":
				return ui.Usagef("--from is missing: want addresses of the source's brokers")
			case b.seconds < 1 || b.partitions < 1 || b.bytes < 1 || b.bytes > 128<<10:
				return ui.Usagef("want --seconds and --partitions from 1 on, and --bytes from 1 to 131072")
			}
			b.name, b.rate, b.progress = "bench-mirror-"+strings.ToLower(rand.Text()[:8]), int64(rate), c.ErrOrStderr()
			m, err := mirror.Open(c.Context(), &here, b.name)
			if err != nil {
				return err
			}
			b.create = func(ctx context.Context) error { return m.CreateSingle(ctx, source.Addrs) }
			b.remove = m.Delete
			r, err := b.run(c.Context())
			if err != nil {
				return err
			}
			return out.Print(c.OutOrStdout(), r, "produce here %.1f MB/s, first copy %.1f MB/s: %.2f times\n"+
				"delay at %.1f MB/s: p50 %.2f ms, p99 %.2f ms", r.Produce/1e6, r.Copy/1e6, r.Ratio, r.Load/1e6,
				r.P50Millis, r.P99Millis)
		},
	}
	here.Register(c)
	out.Register(c)
	c.Flags().StringVar(&source.Addrs, "from", "", "addresses of brokers of the source, host:port,host:port")
	c.Flags().Int32Var(&b.partitions, "partitions", 100, "partitions of the topic")
	c.Flags().IntVar(&b.seconds, "seconds", 10, "duration of each load")
	ui.SizeVar(c.Flags(), &b.bytes, "bytes", 1024, "size of a record")
	c.Flags().StringVar(&load, "load", "0",
		"bytes a second while the delay is measured, such as 20MB; 0: half of the slower cluster's speed")
	return c
}

// mirrorBench is one run. It creates the topic with its name in both clusters, and deletes it again.
type mirrorBench struct {
	name         string
	here, source connector
	retries      retryLog
	// create creates a mirror of the topic without a limit of its rate, and remove deletes it.
	create, remove func(context.Context) error
	partitions     int32
	seconds, bytes int
	// rate is the bytes a second during the measurement of the delay; 0: half of the slower cluster's speed.
	rate     int64
	progress io.Writer
}

// mirrorResult has the speeds in bytes of values a second.
type mirrorResult struct {
	Produce   float64 `json:"produce_bytes_per_second"`
	Source    float64 `json:"source_bytes_per_second"`
	Copy      float64 `json:"copy_bytes_per_second"`
	Ratio     float64 `json:"copy_to_produce"`
	Load      float64 `json:"load_bytes_per_second"`
	P50Millis float64 `json:"p50_ms"`
	P99Millis float64 `json:"p99_ms"`
}

// run measures. It removes its topics and its mirror, also after an error.
func (b *mirrorBench) run(ctx context.Context) (r mirrorResult, err error) {
	here, err := adminOf(ctx, b.here)
	if err != nil {
		return r, err
	}
	defer here.Close()
	source, err := adminOf(ctx, b.source)
	if err != nil {
		return r, fmt.Errorf("the source: %w", err)
	}
	defer source.Close()
	cleanUp := func(f func(context.Context) error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stuckAfter)
		defer cancel()
		err = errors.Join(err, f(ctx))
	}
	fmt.Fprintln(b.progress, "producing here")
	r.Produce, err = b.fill(ctx, here, b.here)
	cleanUp(b.remover(here))
	if err != nil {
		return r, err
	}
	defer cleanUp(b.remover(source))
	fmt.Fprintln(b.progress, "producing to the source")
	if r.Source, err = b.fill(ctx, source, b.source); err != nil {
		return r, fmt.Errorf("the source: %w", err)
	}
	records, err := b.records(ctx, source)
	if err != nil {
		return r, fmt.Errorf("the source: %w", err)
	}
	fmt.Fprintln(b.progress, "copying")
	if err := b.create(ctx); err != nil {
		return r, err
	}
	defer cleanUp(b.remover(here))
	defer cleanUp(b.remove)
	if r.Copy, err = b.awaitCopy(ctx, here, records); err != nil {
		return r, err
	}
	r.Ratio = r.Copy / r.Produce
	fmt.Fprintln(b.progress, "following")
	err = b.measureDelay(ctx, &r)
	return r, err
}

func adminOf(ctx context.Context, open connector) (*kadm.Client, error) {
	cl, err := open(ctx)
	if err != nil {
		return nil, err
	}
	return kadm.NewClient(cl), nil
}

func (b *mirrorBench) remover(cl *kadm.Client) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := cl.DeleteTopics(ctx, b.name) // the result has an error if the topic was never created
		return err
	}
}

// fill creates the topic, and returns the speed of 'chronik bench produce' for it.
func (b *mirrorBench) fill(ctx context.Context, cl *kadm.Client, open connector) (float64, error) {
	if _, err := cl.CreateTopic(ctx, b.partitions, -1, nil, b.name); err != nil {
		return 0, fmt.Errorf("create topic %s: %w", b.name, err)
	}
	return throughput(ctx, open, b.retries, b.name, b.seconds, b.bytes)
}

// records returns the sum of the ends of all partitions.
func (b *mirrorBench) records(ctx context.Context, cl *kadm.Client) (sum int64, err error) {
	ends, err := cl.ListEndOffsets(ctx, b.name)
	ends.Each(func(o kadm.ListedOffset) { sum += max(o.Offset, 0) })
	return sum, errors.Join(err, ends.Error())
}

// awaitCopy returns the speed of the first copy. Its time begins when the mirror is created, so it includes elections.
func (b *mirrorBench) awaitCopy(ctx context.Context, here *kadm.Client, records int64) (float64, error) {
	began, moved, copied := time.Now(), time.Now(), int64(0)
	for copied < records {
		n, err := b.records(ctx, here)
		if n > copied {
			copied, moved = n, time.Now()
		}
		if time.Since(moved) > stuckAfter {
			return 0, errors.Join(fmt.Errorf("the copy stands still at %d of %d records", copied, records), err)
		}
		if copied < records && !task.Sleep(ctx, 50*time.Millisecond) {
			return 0, ctx.Err()
		}
	}
	return float64(records) * float64(b.bytes) / time.Since(began).Seconds(), nil
}
