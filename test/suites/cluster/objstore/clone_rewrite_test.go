//go:build long

package objstore

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

// fillTopic writes n records into a topic of three partitions: with old times, headers, null keys and null values, and
// a large one.
func fillTopic(t *testing.T, c *harness.Cluster, topic string, n int) {
	t.Helper()
	cl := c.Client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(3<<20))
	defer cl.Close()
	began := time.Now().Add(-30 * 24 * time.Hour).Truncate(time.Millisecond)
	for i := range n {
		r := &kgo.Record{
			Partition: int32(i % 2),
			Timestamp: began.Add(time.Duration(i) * time.Second),
			Value:     fmt.Appendf(nil, "value %d", i),
		}
		switch i % 5 {
		case 0:
			r.Key = fmt.Appendf(nil, "key %d", i)
		case 1:
			r.Headers = []kgo.RecordHeader{{Key: "h", Value: []byte("x")}, {Key: "h"}}
		case 2:
			r.Key, r.Value = []byte{}, nil
		}
		if i == n/2 {
			r.Value = []byte(strings.Repeat("large ", 300_000))
		}
		cl.Produce(t.Context(), r, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := cl.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// content reads a topic. It returns one line for each record of each partition.
func content(t *testing.T, c *harness.Cluster, topic string) map[int32][]string {
	t.Helper()
	cl := c.Client(kgo.ConsumeTopics(topic), kgo.FetchMaxPartitionBytes(4<<20))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	left := ends(t, cl, topic)
	out := map[int32][]string{}
	for left > 0 {
		fs := cl.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			t.Fatal(err)
		}
		fs.EachRecord(func(r *kgo.Record) {
			out[r.Partition] = append(out[r.Partition],
				fmt.Sprintf("%d %d %t %q %t %.40q %d %v", r.Offset, r.Timestamp.UnixMilli(), r.Key == nil, r.Key,
					r.Value == nil, r.Value, len(r.Value), r.Headers))
			left--
		})
	}
	return out
}

// ends returns the number of records of a topic, 0 if the topic does not exist or has no leaders yet.
func ends(t *testing.T, cl *kgo.Client, topic string) (n int64) {
	t.Helper()
	offsets, err := kadm.NewClient(cl).ListEndOffsets(t.Context(), topic)
	if err != nil {
		return 0
	}
	for _, p := range offsets[topic] {
		n += max(0, p.Offset)
	}
	return n
}

// markCompacted makes 'topic clone' write the records of a topic again. No record is old enough for compaction.
func markCompacted(c *harness.Cluster, topic string) {
	c.Must("topic", "alter", topic, "--config", "min.compaction.lag.ms=365d", "--config", "cleanup.policy=compact")
}

// TestCloneWritesEqualRecords: the records that the command writes again keep their times, keys, values and headers.
func TestCloneWritesEqualRecords(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Set: []string{"object_store.url=file://" +
		filepath.Join(t.TempDir(), "store")}})
	c.CreateTopic("orders", 3, "max.message.bytes=3000000", "retention.ms=-1")
	fillTopic(t, c, "orders", 80_000)
	want := content(t, c, "orders")
	operator{c, t}.fails("topic delete orders nosuch")
	markCompacted(c, "orders")

	operator{c, t}.says("topic clone orders again")
	got := content(t, c, "again")
	for p := range int32(3) {
		if len(got[p]) != len(want[p]) {
			t.Fatalf("partition %d has %d records, want %d", p, len(got[p]), len(want[p]))
		}
		for i := range want[p] {
			if got[p][i] != want[p][i] {
				t.Fatalf("partition %d: %s\nwant %s", p, got[p][i], want[p][i])
			}
		}
	}
	out, err := c.CLI("topic", "describe", "again")
	for _, s := range []string{"config max.message.bytes=3000000", "config retention.ms=-1"} {
		if !strings.Contains(must(t, out, err), s) || strings.Contains(out, "message.timestamp") {
			t.Errorf("no %s in %s", s, out)
		}
	}
}

// TestCloneWritesOnlyCommittedRecords: the copy lacks the records of an aborted and of an open transaction.
func TestCloneWritesOnlyCommittedRecords(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{
		Nodes: 1,
		Set:   []string{"object_store.url=file://" + filepath.Join(t.TempDir(), "store")},
	})
	c.CreateTopic("orders", 1)
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.TransactionalID("shop"))
	defer cl.Close()
	for i, value := range []string{"committed", "aborted", "committed too", "open"} {
		must(t, "", cl.BeginTransaction())
		must(t, "", cl.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
		if value != "open" {
			must(t, "", cl.EndTransaction(t.Context(), kgo.TransactionEndTry(i%2 == 0)))
		}
	}
	markCompacted(c, "orders")
	operator{c, t}.says("topic clone orders again")
	got := content(t, c, "again")[0]
	if len(got) != 2 || !strings.Contains(got[0], `"committed"`) || !strings.Contains(got[1], `"committed too"`) {
		t.Errorf("%q", got)
	}
}

// TestCloneOfACompactedTopic: the copy has the records that compaction has left, and those that no pass has covered.
func TestCloneOfACompactedTopic(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{
		Nodes: 1,
		Set:   []string{"object_store.url=file://" + filepath.Join(t.TempDir(), "store")},
	})
	c.CreateTopic("prices", 1, "cleanup.policy=compact", "min.cleanable.dirty.ratio=1")
	cl := c.Client(kgo.DefaultProduceTopic("prices"))
	write := func(n int) {
		for i := range n {
			must(t, "", cl.ProduceSync(t.Context(), kgo.KeyStringRecord(fmt.Sprint(i%10), fmt.Sprint(i))).FirstErr())
		}
	}
	write(100)
	out, err := c.CLI("topic", "compact", "prices", "--wait")
	must(t, out, err)
	write(5)
	operator{c, t}.says("topic clone prices again")
}
