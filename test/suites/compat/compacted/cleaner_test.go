//go:build long

package main

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
)

const topic = "prices"

// produce writes the records from number from to number to. Their keys are the numbers below keys, in turn, and their
// values begin with their own number.
func produce(t *testing.T, c *harness.Cluster, from, to, keys int, pad string) {
	t.Helper()
	cl := c.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(5*time.Millisecond),
		kgo.MaxBufferedRecords(50_000))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var failed atomic.Value
	for k := from; k < to; k++ {
		cl.Produce(ctx, &kgo.Record{Key: fmt.Append(nil, k%keys), Value: fmt.Append(nil, k, pad)},
			func(_ *kgo.Record, err error) {
				if err != nil {
					failed.Store(err)
				}
			})
	}
	if err := cl.Flush(ctx); err != nil || failed.Load() != nil {
		t.Fatal(err, failed.Load())
	}
}

// wantLast checks that the last n records have the last value of each key.
func wantLast(t *testing.T, got []*kgo.Record, n, keys int, pad string) {
	t.Helper()
	last := map[string]string{}
	for _, r := range got {
		last[string(r.Key)] = string(r.Value)
	}
	for k := n - keys; k < n; k++ {
		if key, want := fmt.Sprint(k%keys), fmt.Sprint(k, pad); last[key] != want {
			t.Fatalf("key %s has %.20q, want %.20q", key, last[key], want)
		}
	}
	if len(last) != keys {
		t.Errorf("%d keys, want %d", len(last), keys)
	}
}

// consume reads the topic from its start to its end, and returns the records in order.
func consume(t *testing.T, c *harness.Cluster, end int64, opts ...kgo.Opt) []*kgo.Record {
	t.Helper()
	cl := c.Client(append(opts,
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))...)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var all []*kgo.Record
	for len(all) == 0 || all[len(all)-1].Offset < end-1 {
		fs := cl.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			t.Fatalf("after %d records: %v", len(all), err)
		}
		all = append(all, fs.Records()...)
	}
	return all
}

// compacted waits until the leader has covered all records with passes.
func compacted(t *testing.T, c *harness.Cluster) api.Replica {
	t.Helper()
	var lead api.Replica
	c.Eventually(30*time.Second, "the partition is clean", func() error {
		var err error
		if _, lead, err = c.Leader(topic + "-0"); err != nil {
			return err
		}
		if s := lead.Compaction; s == nil || s.State != api.CompactionClean || s.TotalBytes == 0 ||
			s.OldestDirtySeconds > 0 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	return lead
}

// TestQuietTopic: 200,000 updates of ten keys become about 20 records soon after the last one, on all nodes alike.
func TestQuietTopic(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d nodes", nodes), func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, harness.Options{Nodes: nodes, Set: quick})
			c.CreateTopic(topic, 1, "cleanup.policy=compact")
			const n, keys = 200_000, 10
			produce(t, c, 0, n, keys, "")
			lead := compacted(t, c)
			got := consume(t, c, n)
			if lead.HighWatermark != n || len(got) > 2*keys {
				t.Errorf("%d records in %d bytes for the offsets below %d", len(got), lead.SizeBytes,
					lead.HighWatermark)
			}
			wantLast(t, got, n, keys, "")
			c.Eventually(20*time.Second, "equal digests", func() error { return c.DigestsEqual(topic, 0, n) })
		})
	}
}

// TestLeaderKilled: the leader dies by kill -9 in the middle of a pass. The next leader compacts the partition, and
// all nodes have the same files in the end.
func TestLeaderKilled(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{
		Threshold: 200,
		Set:       append([]string{"log.cleaner.io.max.bytes.per.second=4MiB"}, quick...),
	})
	c.CreateTopic(topic, 1, "cleanup.policy=compact", "segment.bytes=1000000")
	const n, keys = 60_000, 500
	pad := strings.Repeat(".", 200)
	produce(t, c, 0, n, keys, pad)
	killed := 0
	c.Eventually(30*time.Second, "a pass runs and has replaced segments", func() error {
		id, lead, err := c.Leader(topic + "-0")
		if err != nil {
			return err
		}
		if s := lead.Compaction; s == nil || s.State != api.CompactionRunning || lead.SizeBytes > n*200*3/4 {
			return fmt.Errorf("%d bytes, %+v", lead.SizeBytes, s)
		}
		c.Kill(id)
		killed = id
		return nil
	})
	const end = n + 5*keys // with a few more, the share of new records would be too small for a pass
	produce(t, c, n, end, keys, pad)
	c.Restart(killed)
	lead := compacted(t, c)
	wantLast(t, consume(t, c, end), end, keys, pad)
	if lead.SizeBytes > 5*keys*250 {
		t.Errorf("%d bytes stay", lead.SizeBytes)
	}
	c.Eventually(30*time.Second, "equal digests", func() error { return c.DigestsEqual(topic, 0, end) })
}
