//go:build long

package clients

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const (
	input, output = "in", "out"
	partitions    = 4
	mover         = "movers" // the consumer group
)

// movers are clients that read from one topic and write to another. Each transaction has the records and the offsets of
// their originals. They are restarted at random moments, in the middle of a transaction, too.
type movers struct {
	t       *testing.T
	c       *harness.Cluster
	crash   bool // some end like killed programs: they do not leave the consumer group, which waits for them for 6 s
	wg      sync.WaitGroup
	stopped atomic.Bool

	commits, aborts, restarts atomic.Int64
}

func startMovers(t *testing.T, c *harness.Cluster, rng *rand.Rand, n int, crash bool) *movers {
	ctx, cancel := context.WithCancel(context.Background())
	m := &movers{t: t, c: c, crash: crash}
	for i := range n {
		own := rand.New(rand.NewPCG(rng.Uint64(), uint64(i)))
		m.wg.Go(func() {
			for !m.stopped.Load() {
				if err := m.live(ctx, i, own); err != nil {
					t.Logf("mover %d starts again: %v", i, err)
				}
				m.restarts.Add(1)
			}
		})
	}
	t.Cleanup(func() {
		cancel()
		m.stop()
	})
	return m
}

func (m *movers) stop() {
	m.stopped.Store(true)
	m.wg.Wait()
}

// live runs one instance of a mover until it fails, or for a random number of transactions. It then leaves the last one
// open.
func (m *movers) live(ctx context.Context, i int, rng *rand.Rand) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	versions := kversion.Stable()
	if i%2 == 1 {
		versions = kversion.V3_7_0() // before KIP-890 part 2
	}
	s, err := kgo.NewGroupTransactSession(
		kgo.MaxVersions(versions), kgo.WithContext(ctx), kgo.SeedBrokers(m.c.Bootstrap()...),
		kgo.DialTimeout(2*time.Second), kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
		kgo.TransactionalID(fmt.Sprintf("mover-%d", i)), kgo.TransactionTimeout(10*time.Second),
		kgo.DefaultProduceTopic(output),
		kgo.ConsumerGroup(mover), kgo.ConsumeTopics(input), kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(300*time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(200*time.Millisecond),
	)
	if err != nil {
		return err
	}
	defer s.Close()
	for n := 3 + rng.IntN(60); !m.stopped.Load(); n-- {
		if err := s.Begin(); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		poll, done := context.WithTimeout(ctx, 500*time.Millisecond)
		fetches := s.PollRecords(poll, 1+rng.IntN(50))
		done()
		fetches.EachRecord(func(r *kgo.Record) {
			s.Produce(ctx, &kgo.Record{Value: r.Value}, nil)
		})
		if n == 0 {
			if m.crash && rng.IntN(2) == 0 {
				cancel()
			}
			return nil
		}
		committed, err := s.End(ctx, rng.IntN(10) > 0)
		switch {
		case err != nil:
			return fmt.Errorf("end: %w", err)
		case committed:
			m.commits.Add(1)
		default:
			m.aborts.Add(1)
		}
	}
	return nil
}

// write appends the numbers from first to end-1 to the input.
func write(t *testing.T, cl *kgo.Client, first, end int) {
	t.Helper()
	var failed atomic.Value
	for n := first; n < end; n++ {
		cl.Produce(t.Context(), &kgo.Record{Topic: input, Value: []byte(strconv.Itoa(n))},
			func(_ *kgo.Record, err error) {
				if err != nil {
					failed.Store(err)
				}
			})
	}
	if err := cl.Flush(t.Context()); err != nil || failed.Load() != nil {
		t.Fatalf("write: %v, %v", err, failed.Load())
	}
}

// allMoved returns nil when the consumer group has committed the end of the input.
func allMoved(adm *kadm.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	ends, err := adm.ListEndOffsets(ctx, input)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return err
	}
	offsets, err := adm.FetchOffsets(ctx, mover)
	if err == nil {
		err = offsets.Error()
	}
	if err != nil {
		return err
	}
	for p, end := range ends[input] {
		if o, _ := offsets.Lookup(input, p); o.At != end.Offset {
			return fmt.Errorf("%s-%d: offset %d of %d is committed", input, p, o.At, end.Offset)
		}
	}
	return nil
}

// stableEnds returns the end of each partition of the output once no transaction is open there.
func stableEnds(c *harness.Cluster, adm *kadm.Client) kadm.ListedOffsets {
	c.TB.Helper()
	var ends kadm.ListedOffsets
	c.Eventually(60*time.Second, "no transaction is open in the output", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		stable, err := adm.ListCommittedOffsets(ctx, output)
		if err == nil {
			err = stable.Error()
		}
		if err != nil {
			return err
		}
		if ends, err = adm.ListEndOffsets(ctx, output); err != nil {
			return err
		}
		for p, end := range ends[output] {
			if s := stable[output][p]; end.Err != nil || s.Offset != end.Offset {
				return fmt.Errorf("%s-%d: last stable offset %d, end %d, %w", output, p, s.Offset, end.Offset, end.Err)
			}
		}
		return nil
	})
	return ends
}

// readCommitted returns how often each number is in the output, as a read_committed consumer sees it.
func readCommitted(t *testing.T, c *harness.Cluster, ends kadm.ListedOffsets) map[int]int {
	t.Helper()
	cl := c.Client(kgo.ConsumeTopics(output), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords()) // the last record of a partition may be a marker
	left := map[int32]bool{}
	for p, end := range ends[output] {
		left[p] = end.Offset > 0
		if end.Offset == 0 {
			delete(left, p)
		}
	}
	seen := map[int]int{}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("partitions %v are not read to their end", left)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset+1 >= ends[output][r.Partition].Offset {
				delete(left, r.Partition)
			}
			if r.Attrs.IsControl() {
				return
			}
			n, err := strconv.Atoi(string(r.Value))
			if err != nil {
				t.Errorf("record %q", r.Value)
			}
			seen[n]++
		})
	}
	return seen
}

// moveRecords moves records while nodes are killed, and checks that each one arrives exactly once.
func moveRecords(t *testing.T, workers, kills int, crash bool) {
	seed := uint64(time.Now().UnixNano())
	if v, err := strconv.ParseUint(os.Getenv("CHRONIK_SEED"), 10, 64); err == nil {
		seed = v
	}
	t.Logf("CHRONIK_SEED=%d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	c := harness.Start(t, harness.Options{Threshold: 500})
	c.CreateTopic(input, partitions)
	c.CreateTopic(output, partitions)
	cl := c.Client()
	m := startMovers(t, c, rng, workers, crash)
	const each = 500
	write(t, cl, 0, each)
	for i := range kills {
		victim := 1 + rng.IntN(3)
		c.Kill(victim)
		write(t, cl, (i+1)*each, (i+2)*each)
		c.Restart(victim)
		c.Eventually(30*time.Second, fmt.Sprintf("node %d is back", victim), func() error { return c.Ready(victim) })
		<-time.After(time.Duration(rng.IntN(1000)) * time.Millisecond)
	}
	adm := kadm.NewClient(cl)
	took := c.Eventually(2*time.Minute, "all records are moved", func() error { return allMoved(adm) })
	m.stop()
	seen := readCommitted(t, c, stableEnds(c, adm))
	wrong := 0
	for n := range (kills + 1) * each {
		if seen[n] != 1 {
			wrong++
			if wrong <= 10 {
				t.Errorf("record %d is %d times in the output", n, seen[n])
			}
		}
	}
	t.Logf("%d records, %d wrong; %d commits, %d aborts, %d restarts; the rest took %v", len(seen), wrong,
		m.commits.Load(), m.aborts.Load(), m.restarts.Load(), took)
	if m.commits.Load() == 0 {
		t.Error("no transaction was committed")
	}
}

// TestMoveExactlyOnce: a program reads records, writes them elsewhere and commits its offsets, all in one transaction.
// Each record arrives exactly once, although a node and the program end at any moment.
func TestMoveExactlyOnce(t *testing.T) { moveRecords(t, 2, 1, false) }

// TestMoveWithManyKills is TestMoveExactlyOnce with more movers and 20 killed nodes.
func TestMoveWithManyKills(t *testing.T) {
	moveRecords(t, 4, 20, true)
}

const saramaRecords = 100

// saramaConfig is the configuration of a producer with this transactional id, or of a consumer without one.
func saramaConfig(id string) *sarama.Config {
	cfg := sarama.NewConfig()
	cfg.Version = sarama.V2_8_0_0
	cfg.Consumer.IsolationLevel = sarama.ReadCommitted
	cfg.Consumer.Offsets.Initial = sarama.OffsetOldest
	if id == "" {
		return cfg
	}
	cfg.Producer.Transaction.ID = id
	cfg.Producer.Idempotent = true
	cfg.Producer.RequiredAcks = sarama.WaitForAll
	cfg.Producer.Return.Successes = true
	cfg.Producer.Partitioner = sarama.NewManualPartitioner
	cfg.Producer.Transaction.Retry.Max = 100 // until the coordinator has been created
	cfg.Net.MaxOpenRequests = 1
	return cfg
}

func saramaProducer(t *testing.T, c *harness.Cluster, id string) sarama.SyncProducer {
	t.Helper()
	p, err := sarama.NewSyncProducer(c.Bootstrap(), saramaConfig(id))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// saramaWrite writes records of this name in a transaction that is still open.
func saramaWrite(t *testing.T, p sarama.SyncProducer, topic, name string, n int) {
	t.Helper()
	testkit.NoErr(t, p.BeginTxn())
	var ms []*sarama.ProducerMessage
	for i := range n {
		ms = append(ms, &sarama.ProducerMessage{
			Topic: topic, Partition: int32(i % partitions), Value: sarama.StringEncoder(fmt.Sprintf("%s-%d", name, i)),
		})
	}
	testkit.NoErr(t, p.SendMessages(ms))
}

// saramaRead reads until every partition has ended, and returns the other records in order.
func saramaRead(t *testing.T, c *harness.Cluster, topic string) (got []string) {
	t.Helper()
	cons, err := sarama.NewConsumer(c.Bootstrap(), saramaConfig(""))
	testkit.NoErr(t, err)
	defer func() { testkit.NoErr(t, cons.Close()) }()
	for p := range int32(partitions) {
		pc, err := cons.ConsumePartition(topic, p, sarama.OffsetOldest)
		testkit.NoErr(t, err)
		for ended := false; !ended; {
			select {
			case m := <-pc.Messages():
				ended = string(m.Value) == fmt.Sprintf("end-%d", p)
				if !ended {
					got = append(got, string(m.Value))
				}
			case <-time.After(60 * time.Second):
				t.Fatalf("partition %d stands still after %d records", p, len(got))
			}
		}
		testkit.NoErr(t, pc.Close())
	}
	slices.Sort(got)
	return got
}

// TestSarama commits and aborts transactions of sarama, with offsets of a group, too. A second instance fences the
// first.
func TestSarama(t *testing.T) {
	const topic, group = "sarama", "sarama-group"
	c := harness.Start(t, harness.Options{})
	c.CreateTopic(topic, partitions)
	first := saramaProducer(t, c, topic)
	defer func() { _ = first.Close() }() // it is fenced
	offsets := func(at int64) map[string][]*sarama.PartitionOffsetMetadata {
		return map[string][]*sarama.PartitionOffsetMetadata{topic: {{Partition: 0, Offset: at, LeaderEpoch: -1}}}
	}

	saramaWrite(t, first, topic, "one", saramaRecords)
	testkit.NoErr(t, first.AddOffsetsToTxn(offsets(5), group))
	testkit.NoErr(t, first.CommitTxn())
	saramaWrite(t, first, topic, "aborted", saramaRecords)
	testkit.NoErr(t, first.AddOffsetsToTxn(offsets(9), group))
	testkit.NoErr(t, first.AbortTxn())
	saramaWrite(t, first, topic, "two", saramaRecords)
	testkit.NoErr(t, first.CommitTxn())

	saramaWrite(t, first, topic, "fenced", saramaRecords)
	second := saramaProducer(t, c, topic)
	defer func() { testkit.NoErr(t, second.Close()) }()
	if err := first.CommitTxn(); !errors.Is(err, sarama.ErrProducerFenced) &&
		!errors.Is(err, sarama.ErrInvalidProducerEpoch) {
		t.Errorf("the first instance is not fenced: %v", err)
	}
	saramaWrite(t, second, topic, "end", partitions)
	testkit.NoErr(t, second.CommitTxn())

	var want []string
	for i := range saramaRecords {
		want = append(want, fmt.Sprintf("one-%d", i), fmt.Sprintf("two-%d", i))
	}
	slices.Sort(want)
	if got := saramaRead(t, c, topic); !slices.Equal(got, want) {
		t.Errorf("read %d records, want %d: %v", len(got), len(want), got)
	}
	admin, err := sarama.NewClusterAdmin(c.Bootstrap(), saramaConfig(""))
	testkit.NoErr(t, err)
	defer func() { testkit.NoErr(t, admin.Close()) }()
	got, err := admin.ListConsumerGroupOffsets(group, map[string][]int32{topic: {0}})
	testkit.NoErr(t, err)
	if b := got.GetBlock(topic, 0); b == nil || b.Offset != 5 {
		t.Errorf("the group's offset is %+v, want 5", b)
	}
}
