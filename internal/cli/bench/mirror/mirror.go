// Package mirror measures a mirror for 'chronik bench mirror': the speed of a first copy beside that of producers, and
// the time from the source's acknowledgement until a consumer has the record here.
package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/task"
	"chronik/internal/cli/bench/produce"
)

// Bench is one run. It creates the topic Name in both clusters, and deletes it again.
type Bench struct {
	Name         string
	Here, Source produce.Connect
	Retries      produce.Retries
	// Create creates a mirror of the topic without a limit of its rate, and Delete deletes it.
	Create, Delete func(context.Context) error
	Partitions     int32
	Seconds, Bytes int
	// Load is the bytes a second during the measurement of the delay; 0: half of the slower cluster's speed.
	Load     int64
	Progress io.Writer
}

// Result has the speeds in bytes of values a second.
type Result struct {
	Produce   float64 `json:"produce_bytes_per_second"`
	Source    float64 `json:"source_bytes_per_second"`
	Copy      float64 `json:"copy_bytes_per_second"`
	Ratio     float64 `json:"copy_to_produce"`
	Load      float64 `json:"load_bytes_per_second"`
	P50Millis float64 `json:"p50_ms"`
	P99Millis float64 `json:"p99_ms"`
}

// stall is how long a copy may make no progress.
const stall = time.Minute

// Run measures. It removes its topics and its mirror, also after an error.
func (b *Bench) Run(ctx context.Context) (r Result, err error) {
	here, err := admin(ctx, b.Here)
	if err != nil {
		return r, err
	}
	defer here.Close()
	source, err := admin(ctx, b.Source)
	if err != nil {
		return r, fmt.Errorf("the source: %w", err)
	}
	defer source.Close()
	cleanUp := func(f func(context.Context) error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stall)
		defer cancel()
		err = errors.Join(err, f(ctx))
	}
	fmt.Fprintln(b.Progress, "producing here")
	r.Produce, err = b.fill(ctx, here, b.Here)
	cleanUp(b.remover(here))
	if err != nil {
		return r, err
	}
	defer cleanUp(b.remover(source))
	fmt.Fprintln(b.Progress, "producing to the source")
	if r.Source, err = b.fill(ctx, source, b.Source); err != nil {
		return r, fmt.Errorf("the source: %w", err)
	}
	records, err := b.records(ctx, source)
	if err != nil {
		return r, fmt.Errorf("the source: %w", err)
	}
	fmt.Fprintln(b.Progress, "copying")
	if err := b.Create(ctx); err != nil {
		return r, err
	}
	defer cleanUp(b.remover(here))
	defer cleanUp(b.Delete)
	if r.Copy, err = b.awaitCopy(ctx, here, records); err != nil {
		return r, err
	}
	r.Ratio = r.Copy / r.Produce
	fmt.Fprintln(b.Progress, "following")
	err = b.measureDelay(ctx, &r)
	return r, err
}

func admin(ctx context.Context, connect produce.Connect) (*kadm.Client, error) {
	cl, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	return kadm.NewClient(cl), nil
}

func (b *Bench) remover(cl *kadm.Client) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := cl.DeleteTopics(ctx, b.Name) // the result has an error if the topic was never created
		return err
	}
}

// fill creates the topic, and returns the speed of 'chronik bench produce' for it.
func (b *Bench) fill(ctx context.Context, cl *kadm.Client, connect produce.Connect) (float64, error) {
	if _, err := cl.CreateTopic(ctx, b.Partitions, -1, nil, b.Name); err != nil {
		return 0, fmt.Errorf("create topic %s: %w", b.Name, err)
	}
	return produce.Throughput(ctx, connect, b.Retries, b.Name, b.Seconds, b.Bytes)
}

// records returns the sum of the ends of all partitions.
func (b *Bench) records(ctx context.Context, cl *kadm.Client) (sum int64, err error) {
	ends, err := cl.ListEndOffsets(ctx, b.Name)
	ends.Each(func(o kadm.ListedOffset) { sum += max(o.Offset, 0) })
	return sum, errors.Join(err, ends.Error())
}

// awaitCopy returns the speed of the first copy. Its time begins when the mirror is created, so it includes elections.
func (b *Bench) awaitCopy(ctx context.Context, here *kadm.Client, records int64) (float64, error) {
	began, moved, copied := time.Now(), time.Now(), int64(0)
	for copied < records {
		n, err := b.records(ctx, here)
		if n > copied {
			copied, moved = n, time.Now()
		}
		if time.Since(moved) > stall {
			return 0, errors.Join(fmt.Errorf("the copy stands still at %d of %d records", copied, records), err)
		}
		if copied < records && !task.Sleep(ctx, 50*time.Millisecond) {
			return 0, ctx.Err()
		}
	}
	return float64(records) * float64(b.Bytes) / time.Since(began).Seconds(), nil
}
