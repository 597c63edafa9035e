//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/loadgen"
)

const (
	copyWorkers   = 10
	recordsPerTxn = 10
	// mostCommits is more than a worker commits in a second. It gives the size of the input.
	mostCommits = 1000
)

// copiers copy one topic to another. Each has a group of its own, and commits its offset in each transaction.
type copiers struct {
	commits, started atomic.Int64
	stopping         atomic.Bool
	failure          atomic.Pointer[error]
}

// Count counts a transaction as one answer.
func (c *copiers) Count() (loadgen.Counts, error) {
	if err := c.failure.Load(); err != nil {
		return loadgen.Counts{}, *err
	}
	n := c.commits.Load()
	return loadgen.Counts{Answers: n, Written: n * recordsPerTxn * eventSize}, nil
}

func copyingExactlyOnce(ctx context.Context, t *turn) error {
	from, err := t.inputOfCopiers(ctx)
	if err != nil {
		return err
	}
	to, err := t.topic(ctx, t.name, usualPartitions)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout+t.length)
	defer cancel()
	var c copiers
	var workers sync.WaitGroup
	for i := range copyWorkers {
		id := fmt.Sprintf("copy-%d-%d", time.Now().UnixNano(), i)
		workers.Go(func() {
			err := c.work(ctx, kgo.SeedBrokers(t.seeds()...), kgo.TransactionalID(id), kgo.ConsumerGroup(id),
				kgo.ConsumeTopics(from.name), kgo.DefaultProduceTopic(to.name), kgo.ProducerLinger(0),
				kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ProducerBatchCompression(kgo.NoCompression()))
			if err != nil {
				c.failure.CompareAndSwap(nil, &err)
			}
		})
	}
	for c.started.Load() < copyWorkers && c.failure.Load() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	got, err := t.measure(ctx, &c, to)
	t.add(commitRate, "1/s", got.rate(got.Answers))
	c.stopping.Store(true)
	workers.Wait()
	_, failed := c.Count()
	return first(err, failed)
}

// inputOfCopiers returns a topic with more events than a worker copies in a turn.
func (t *turn) inputOfCopiers(ctx context.Context) (*topic, error) {
	input, err := t.topic(ctx, "input", 1)
	if err != nil || input.bytes > 0 {
		return input, err
	}
	cl, err := client(t.seeds(), kgo.DefaultProduceTopic(input.name), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	var records []*kgo.Record
	for range (int(t.length.Seconds()) + 5) * mostCommits * recordsPerTxn {
		records = append(records, kgo.SliceRecord(loadgen.Event(eventSize)))
	}
	input.bytes = int64(len(records)) * eventSize
	return input, cl.ProduceSync(ctx, records...).FirstErr()
}

func (c *copiers) work(ctx context.Context, opts ...kgo.Opt) error {
	session, err := kgo.NewGroupTransactSession(opts...)
	if err != nil {
		return err
	}
	defer session.Close()
	err = copyOnce(ctx, session)
	c.started.Add(1)
	for err == nil && !c.stopping.Load() {
		c.commits.Add(1)
		err = copyOnce(ctx, session)
	}
	return err
}

func copyOnce(ctx context.Context, session *kgo.GroupTransactSession) error {
	fetches := session.PollRecords(ctx, recordsPerTxn)
	if err := first(fetches.Err(), session.Begin()); err != nil {
		return err
	}
	var copies []*kgo.Record
	for r := range fetches.RecordsAll() {
		copies = append(copies, kgo.SliceRecord(r.Value))
	}
	if err := session.ProduceSync(ctx, copies...).FirstErr(); err != nil {
		return err
	}
	committed, err := session.End(ctx, kgo.TryCommit)
	if err == nil && !committed {
		return errors.New("a transaction was aborted")
	}
	return err
}
