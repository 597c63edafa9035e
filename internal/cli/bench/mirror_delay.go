package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
)

// delays pairs the acknowledgement of each record with its arrival here. Either may come first.
type delays struct {
	mu     sync.Mutex
	open   map[[2]int64]time.Time // by partition and offset
	all    []time.Duration
	failed error
}

func (d *delays) note(r *kgo.Record, acknowledged bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := [2]int64{int64(r.Partition), r.Offset}
	first, ok := d.open[key]
	switch {
	case err != nil:
		d.failed = cmp.Or(d.failed, err)
	case !ok:
		d.open[key] = time.Now()
	case acknowledged: // the copy was faster than the answer
		d.all = append(d.all, 0)
		delete(d.open, key)
	default:
		d.all = append(d.all, time.Since(first))
		delete(d.open, key)
	}
}

// measureDelay writes to the source at a fixed rate, and reads here.
func (b *mirrorBench) measureDelay(ctx context.Context, r *mirrorResult) error {
	producer, err := b.source(ctx, kgo.DefaultProduceTopic(b.name), kgo.ProducerLinger(5*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer producer.Close()
	ends, err := kadm.NewClient(producer).ListEndOffsets(ctx, b.name)
	if err = errors.Join(err, ends.Error()); err != nil {
		return err
	}
	consumer, err := b.here(ctx, kgo.ConsumePartitions(ends.KOffsets()))
	if err != nil {
		return err
	}
	d := &delays{open: map[[2]int64]time.Time{}}
	var reading sync.WaitGroup
	defer reading.Wait()
	defer consumer.Close()
	reading.Go(func() {
		for closed := false; !closed && ctx.Err() == nil; {
			got := consumer.PollFetches(ctx)
			closed = got.IsClientClosed()
			got.EachRecord(func(r *kgo.Record) { d.note(r, false, nil) })
		}
	})
	task.Sleep(ctx, time.Second) // the consumer and the copy begin their fetch sessions
	began := time.Now()
	sent := b.load(ctx, producer, d, cmp.Or(float64(b.rate), min(r.Source, r.Copy)/2))
	r.Load = float64(sent) * float64(b.bytes) / time.Since(began).Seconds()
	if err := d.await(ctx, sent); err != nil {
		return err
	}
	slices.Sort(d.all)
	r.P50Millis, r.P99Millis = ui.MillisAt(d.all, 0.5), ui.MillisAt(d.all, 0.99)
	return nil
}

// load sends records at a rate of bytes a second, at least one. It returns their number.
func (b *mirrorBench) load(ctx context.Context, cl *kgo.Client, d *delays, rate float64) (sent int) {
	value := randomValues(b.bytes)(0)
	done := func(r *kgo.Record, err error) { d.note(r, true, err) }
	began := time.Now()
	for time.Since(began) < time.Duration(b.seconds)*time.Second && task.Sleep(ctx, time.Millisecond) {
		for due := 1 + int(time.Since(began).Seconds()*rate/float64(b.bytes)); sent < due; sent++ {
			cl.Produce(ctx, &kgo.Record{Value: value}, done)
		}
	}
	return sent
}

// await returns when all records have arrived.
func (d *delays) await(ctx context.Context, sent int) error {
	var failed error
	err := wait(ctx, stuckAfter, "the arrival of all records", func() (bool, error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		failed = d.failed
		return failed != nil || len(d.all) >= sent, fmt.Errorf("only %d of %d are here", len(d.all), sent)
	})
	return cmp.Or(failed, err)
}
