//go:build long

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// row is a record as the clients compare it.
type row struct {
	offset     int64
	key, value string
	tombstone  bool
}

func (r row) String() string {
	if r.tombstone {
		return fmt.Sprintf("%d\t%s", r.offset, r.key)
	}
	return fmt.Sprintf("%d\t%s\t%s", r.offset, r.key, r.value)
}

func rowOf(r *kgo.Record) row { return row{r.Offset, string(r.Key), string(r.Value), r.Value == nil} }

// step is one request of the writer. Its records begin a new segment, because they are two hours younger than those
// before. All of them have times in the future, because the markers of transactions have the present time.
type step struct {
	keys []string
	// value of each record; "": the records are tombstones.
	value string
	codec kgo.CompressionCodec
	// transaction: the records are written in a transaction, which commits or aborts.
	transaction, abort bool
}

// steps returns the records of the topic. After it, whole segments have no record that remains: those of the rounds 3
// to 12, and those of the aborted transaction.
func steps() []step {
	keys := func(prefix string, n int) (all []string) {
		for i := range n {
			all = append(all, fmt.Sprintf("%s-%d", prefix, i))
		}
		return all
	}
	// some clients know no others without further packages
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression()}
	var all []step
	for i := range 15 {
		s := step{keys: keys("changing", 6), value: fmt.Sprintf("round %d", i), codec: codecs[i%len(codecs)]}
		if i < 3 || i > 12 {
			s.keys = slices.Insert(s.keys, i%6, keys(fmt.Sprintf("kept %d", i), 2)...)
		}
		all = append(all, s)
	}
	return append(
		all,
		step{keys: keys("changing", 4), value: "committed", transaction: true},
		step{keys: append(keys("changing", 6), "kept 1-0"), value: "aborted", transaction: true, abort: true},
		step{keys: []string{"changing-0", "kept 2-1"}},
		step{keys: keys("last", 3), value: "end"},
	)
}

// settings of the topic. Each step begins a segment, and a single new record is enough for a pass.
var settings = map[string]string{
	"cleanup.policy": "compact", "segment.ms": "3600000", "min.cleanable.dirty.ratio": "0.001",
	"message.timestamp.type": "CreateTime", "message.timestamp.after.max.ms": "9223372036854775807",
}

// writeCompacted creates a topic with one partition, writes the steps, and waits until only the records remain that
// compaction must keep. It returns them. more has further settings of the topic.
func writeCompacted(ctx context.Context, topic string, more map[string]string, opts ...kgo.Opt) ([]row, error) {
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.DefaultProduceTopic(topic)}, opts...)...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	configs := map[string]*string{}
	for _, all := range []map[string]string{settings, more} {
		for name, value := range all {
			configs[name] = &value
		}
	}
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, -1, configs, topic); err != nil {
		return nil, fmt.Errorf("create topic %s: %w", topic, err)
	}
	var written []row
	began := time.Now().Add(2 * time.Hour)
	for i, s := range steps() {
		rows, err := s.write(ctx, topic, began.Add(time.Duration(i)*2*time.Hour), opts)
		if err != nil {
			return nil, fmt.Errorf("step %d: %w", i, err)
		}
		if !s.abort {
			written = append(written, rows...)
		}
	}
	want := lastOfEachKey(written)
	return want, awaitRows(ctx, topic, want, opts)
}

// write writes the records of a step as one batch.
func (s step) write(ctx context.Context, topic string, at time.Time, opts []kgo.Opt) ([]row, error) {
	opts = append([]kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(time.Minute),
		kgo.ProducerBatchCompression(s.codec),
	}, opts...)
	if s.transaction {
		opts = append(opts, kgo.TransactionalID(topic))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if s.transaction {
		if err := cl.BeginTransaction(); err != nil {
			return nil, err
		}
	}
	records := make([]*kgo.Record, len(s.keys))
	var failed error
	for i, key := range s.keys {
		records[i] = &kgo.Record{Key: []byte(key), Timestamp: at}
		if s.value != "" {
			records[i].Value = []byte(s.value)
		}
		cl.Produce(ctx, records[i], func(_ *kgo.Record, err error) {
			if err != nil {
				failed = err
			}
		})
	}
	if err := cl.Flush(ctx); err != nil || failed != nil {
		return nil, fmt.Errorf("produce: %w", firstOf(err, failed))
	}
	if s.transaction {
		if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(!s.abort)); err != nil {
			return nil, err
		}
	}
	rows := make([]row, len(records))
	for i, r := range records {
		rows[i] = rowOf(r)
	}
	return rows, nil
}

func firstOf(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// lastOfEachKey returns the rows that no later row supersedes.
func lastOfEachKey(rows []row) (left []row) {
	last := map[string]int64{}
	for _, r := range rows {
		last[r.key] = r.offset
	}
	for _, r := range rows {
		if last[r.key] == r.offset {
			left = append(left, r)
		}
	}
	return left
}

// awaitRows reads the topic repeatedly until it has exactly these rows.
func awaitRows(ctx context.Context, topic string, want []row, opts []kgo.Opt) error {
	had := 0
	for {
		got, err := readAll(ctx, topic, want[len(want)-1].offset, opts)
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("the topic has %d records instead of the %d that must remain: %w", had, len(want),
				ctx.Err())
		case err != nil:
			return err
		case slices.Equal(got, want):
			return nil
		}
		had = len(got)
		select {
		case <-ctx.Done():
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// readAll returns the committed records up to offset last.
func readAll(ctx context.Context, topic string, last int64, opts []kgo.Opt) (rows []row, err error) {
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100 * time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}),
	}, opts...)...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	for len(rows) == 0 || rows[len(rows)-1].offset < last {
		fetched := cl.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			return rows, fmt.Errorf("read after %d records: %w", len(rows), err)
		}
		fetched.EachRecord(func(r *kgo.Record) { rows = append(rows, rowOf(r)) })
	}
	return rows, nil
}
