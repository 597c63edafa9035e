//go:build long

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"chronik/test/lib/check"
	"chronik/test/lib/harness"
)

func TestMain(m *testing.M) {
	// sarama never stops its metrics.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/rcrowley/go-metrics.(*meterArbiter).tick"))
}

// quick has the cleaner look often.
var quick = []string{"log.cleaner.backoff.ms=200"}

// reader returns the first record from an offset on.
type reader func(t *testing.T, c *harness.Cluster, topic string, offset int64) row

// TestClients: the Go clients read compacted topics from every offset. In one topic, the segments were joined. In
// the other one, each has few records or none. Their batches were compressed anew.
func TestClients(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Set: quick})
	for topic, more := range map[string]map[string]string{
		"joined": {"compression.type": "zstd"}, "sparse": {"segment.bytes": "300", "compression.type": "snappy"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		want, err := writeCompacted(ctx, topic, more, kgo.SeedBrokers(c.Bootstrap()...))
		if err != nil {
			t.Fatal(err)
		}
		for name, read := range map[string]reader{"franz-go": franz, "sarama": saramaReader, "kafka-go": segmentio} {
			t.Run(name+" "+topic, func(t *testing.T) {
				t.Parallel()
				next := 0
				for offset := range want[len(want)-1].offset + 1 {
					if want[next].offset < offset {
						next++
					}
					if got := read(t, c, topic, offset); got != want[next] {
						t.Fatalf("from offset %d on, the first record is %v, want %v", offset, got, want[next])
					}
				}
			})
		}
	}
}

func franz(t *testing.T, c *harness.Cluster, topic string, offset int64) row {
	cl := c.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(offset)}}))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	fetched := cl.PollRecords(ctx, 1)
	if err := fetched.Err(); err != nil {
		t.Fatal(err)
	}
	return rowOf(fetched.Records()[0])
}

func saramaReader(t *testing.T, c *harness.Cluster, topic string, offset int64) row {
	cfg := sarama.NewConfig()
	cfg.Version = sarama.V2_8_0_0
	cfg.Consumer.MaxWaitTime = 10 * time.Millisecond // Close waits for the fetch under way
	cons, err := sarama.NewConsumer(c.Bootstrap(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cons.Close() }()
	pc, err := cons.ConsumePartition(topic, 0, offset)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = pc.Close() }()
	select {
	case m := <-pc.Messages():
		return row{m.Offset, string(m.Key), string(m.Value), m.Value == nil}
	case <-time.After(20 * time.Second):
		t.Fatalf("no record from offset %d on", offset)
		return row{}
	}
}

func segmentio(t *testing.T, c *harness.Cluster, topic string, offset int64) row {
	r := kafkago.NewReader(kafkago.ReaderConfig{
		Brokers: c.Bootstrap(), Topic: topic, MaxWait: 100 * time.Millisecond, MinBytes: 1, MaxBytes: 1 << 20,
	})
	defer func() { _ = r.Close() }()
	if err := r.SetOffset(offset); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	m, err := r.ReadMessage(ctx)
	if err != nil {
		t.Fatalf("from offset %d on: %v", offset, err)
	}
	return row{m.Offset, string(m.Key), string(m.Value), m.Value == nil}
}

// TestKills: while a topic is written and compacted, each node is killed once. No key loses its last value, and the
// replicas stay equal.
func TestKills(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Set: quick, Threshold: 200})
	c.CreateTopic("changes", 1, "cleanup.policy=compact", "segment.bytes=50000", "min.cleanable.dirty.ratio=0.01")
	p := &check.Partition{
		Name: "changes-0", Idempotent: true, AllKnown: true, Key: func(n int) string { return fmt.Sprint(n % 301) },
	}
	stop := make(chan struct{})
	var writing sync.WaitGroup
	var failed error
	writing.Go(func() { failed = write(t.Context(), c, p, stop) })
	for id := 1; id <= 3; id++ {
		awaitPass(t, c)
		c.Kill(id)
		c.Restart(id)
		c.Eventually(time.Minute, "the node is back", func() error { return c.Ready(id) })
	}
	awaitPass(t, c)
	close(stop)
	writing.Wait()
	if failed != nil {
		t.Fatal(failed)
	}
	end := p.Acks[len(p.Acks)-1].Offset
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	rows, err := readAll(ctx, "changes", end, []kgo.Opt{kgo.SeedBrokers(c.Bootstrap()...)})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rows {
		n := check.Foreign
		if _, err := fmt.Sscan(r.value, &n); err != nil || p.Key(n) != r.key {
			n = check.Foreign
		}
		p.Reads = append(p.Reads, check.Read{Offset: r.offset, Number: n})
	}
	for _, v := range p.Check() {
		t.Error(v)
	}
	if len(rows) == p.Sent {
		t.Error("nothing was removed")
	}
	t.Logf("%d of %d records are left", len(rows), p.Sent)
	c.Eventually(time.Minute, "equal replicas", func() error { return c.DigestsEqual("changes", 0, end+1) })
}

// write writes numbered records until stop is closed.
func write(ctx context.Context, c *harness.Cluster, p *check.Partition, stop chan struct{}) error {
	cl := c.Client(kgo.DefaultProduceTopic("changes"))
	filler := strings.Repeat(" ", 100)
	for {
		select {
		case <-stop:
			return nil
		default:
		}
		batch := make([]*kgo.Record, 50)
		for i := range batch {
			n := p.Sent + i
			batch[i] = kgo.KeyStringRecord(p.Key(n), fmt.Sprint(n)+filler)
		}
		results := cl.ProduceSync(ctx, batch...)
		if err := results.FirstErr(); err != nil {
			return errors.Join(errors.New("produce"), err)
		}
		for i, r := range batch {
			p.Acks = append(p.Acks, check.Ack{Offset: r.Offset, Number: p.Sent + i})
		}
		p.Sent += len(batch)
	}
}

// awaitPass waits until the present leader has ended a pass that began after the call.
func awaitPass(t *testing.T, c *harness.Cluster) {
	t.Helper()
	began := time.Now()
	c.Eventually(time.Minute, "a pass of compaction", func() error {
		_, lead, err := c.Leader("changes-0")
		if err != nil {
			return err
		}
		if last := lead.Compaction; last == nil || last.Last == nil ||
			last.Last.SecondsAgo+last.Last.TookSeconds > time.Since(began).Seconds() {
			return fmt.Errorf("%+v", last)
		}
		return nil
	})
}

// story is a topic that is written while passes, retention and DeleteRecords remove records.
type story struct {
	t         *testing.T
	c         *harness.Cluster
	topic     string
	opts      []kgo.Opt
	adm       *kadm.Client
	rounds    int
	committed []row
}

// write writes rounds with records of this time. Of three rounds, one is a transaction that commits, and one a
// transaction that aborts.
func (s *story) write(rounds int, at time.Time) {
	s.t.Helper()
	for range rounds {
		st := step{value: fmt.Sprint("round ", s.rounds), transaction: s.rounds%3 > 0, abort: s.rounds%3 == 2}
		for k := range 10 {
			st.keys = append(st.keys, fmt.Sprint("key ", (7*s.rounds+k)%40))
		}
		rows, err := st.write(s.t.Context(), s.topic, at, s.opts)
		if err != nil {
			s.t.Fatalf("round %d: %v", s.rounds, err)
		}
		s.rounds++
		if !st.abort {
			s.committed = append(s.committed, rows...)
		}
	}
}

func (s *story) start() int64 {
	s.t.Helper()
	starts, err := s.adm.ListStartOffsets(s.t.Context(), s.topic)
	if err := errors.Join(err, starts.Error()); err != nil {
		s.t.Fatal(err)
	}
	o, _ := starts.Lookup(s.topic, 0)
	return o.Offset
}

// TestRemovalsTogether: transactions commit and abort, and passes run while retention and DeleteRecords move the
// log start. In the end, the topic has the last committed record of each key, if that is not before the log start.
func TestRemovalsTogether(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Set: quick})
	s := &story{
		t: t, c: c, topic: "mixed", opts: []kgo.Opt{kgo.SeedBrokers(c.Bootstrap()...)}, adm: kadm.NewClient(c.Client()),
	}
	defer s.adm.Close()
	c.CreateTopic(s.topic, 1, "cleanup.policy=compact,delete", "retention.ms=86400000", "segment.ms=3600000",
		"segment.bytes=4000", "min.cleanable.dirty.ratio=0.01")
	s.write(30, time.Now().Add(-48*time.Hour))
	s.write(30, time.Now())
	c.Eventually(time.Minute, "retention", func() error {
		if start := s.start(); start < s.committed[50].offset {
			return fmt.Errorf("the log start is %d", start)
		}
		return nil
	})
	for range 4 {
		s.write(9, time.Now())
		to := kadm.Offsets{}
		to.AddOffset(s.topic, 0, s.committed[len(s.committed)-30].offset, -1)
		deleted, err := s.adm.DeleteRecords(t.Context(), to)
		if err := errors.Join(err, deleted.Error()); err != nil {
			t.Fatal(err)
		}
	}
	s.write(1, time.Now()) // no transaction, so the last record is one of these
	start := s.start()
	var want []row
	for _, r := range lastOfEachKey(s.committed) {
		if r.offset >= start {
			want = append(want, r)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := awaitRows(ctx, s.topic, want, s.opts); err != nil {
		t.Fatal(err)
	}
	c.Eventually(time.Minute, "equal replicas", func() error {
		// The marker of the last transaction may follow the last record, because its client does not wait for it.
		ends, err := s.adm.ListEndOffsets(t.Context(), s.topic)
		if err := errors.Join(err, ends.Error()); err != nil {
			return err
		}
		return c.DigestsEqual(s.topic, 0, ends[s.topic][0].Offset)
	})
}
