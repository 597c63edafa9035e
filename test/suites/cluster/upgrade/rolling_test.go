//go:build long

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/test/lib/harness"
)

// TestRollingUpgrade restarts three nodes of the last release, one after another, as this build, back, and again as
// this build, under load. No record is lost, duplicated or reordered, and no committed offset of a consumer group goes
// back.
//
// It uses many features while the nodes run different programs, and goes back in spite of them.
func TestRollingUpgrade(t *testing.T) {
	from := lastRelease()
	older, newer := harness.BinaryOf(t, from.commit), harness.Binary(t)
	c, backups := startRelease(t, older)
	w := startWork(t, c)
	added := startNewcomers(t, c)
	added.wait()
	for round, exe := range []string{newer, older, newer} {
		for id := 1; id <= 3; id++ {
			w.swap(id, exe)
			added.goOn(fmt.Sprintf("after node %d in round %d", id, round))
			transact(t, c, fmt.Sprintf("transactions-%d-%d", round, id))
			if round == 0 && id == 1 {
				createMirror(t, c)
				useTiers(t, c)
				reassign(t, c)
			}
			if round == 0 && id == 3 {
				prepareDowngrade(newOperator(t, c, newer), from)
				w.restoreWith(older, backups)
			}
		}
	}
	newOperator(t, c, newer).await("", "cluster upgrade finalize")
	added.upgraded()
	w.finish()
	checkLogs(t, c)
}

// startRelease starts three nodes of the program exe, with racks, an object store and the rolled topic.
func startRelease(t *testing.T, exe string) (*harness.Cluster, site) {
	backups := site(t.TempDir())
	c := harness.Start(t, harness.Options{
		Exe: exe, Threshold: 500, SetFor: func(id int) []string { return []string{"node.rack=" + rack(id)} },
		Set: []string{"object_store.url=" + backups.url(), "object_store.upload_interval=3s"},
	})
	c.CreateTopic(rolled, rolledPartitions)
	return c, backups
}

func checkLogs(t *testing.T, c *harness.Cluster) {
	t.Helper()
	for line := range strings.SplitSeq(c.Logs(), "\n") {
		if strings.Contains(line, "level=ERROR") || strings.Contains(line, "quarantined") {
			t.Errorf("a node's log: %s", line)
		}
	}
}

// swap restarts a node with the program exe, and waits until the work goes on.
func (w *work) swap(id int, exe string) {
	w.t.Helper()
	c := w.c
	c.Stop(id)
	c.Swap(id, exe)
	c.Restart(id)
	if got, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", c.Node(id).PID)); err != nil || got != exe {
		w.t.Fatalf("node %d runs %s, want %s: %v", id, got, exe, err)
	}
	began := time.Now()
	c.Eventually(60*time.Second, fmt.Sprintf("node %d is back and work goes on", id), func() error {
		for n := 1; n <= 3; n++ {
			if err := c.Ready(n); err != nil {
				return err
			}
		}
		return errors.Join(w.movedSince(began), caughtUp(c))
	})
}

// prepareDowngrade waits until an upgraded cluster has raised its version. Then it does the manual's steps for a
// downgrade without a hold.
func prepareDowngrade(o operator, to release) {
	o.t.Helper()
	o.awaitUpgrade(isLatest)
	if to.clusterVersion < feature.Latest {
		o.await("", "cluster upgrade hold --release "+to.version)
		o.await("", "snapshot create")
	}
}

// reassign changes the order of the replicas of the topic's first partition, through node 1.
func reassign(t *testing.T, c *harness.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := c.Client()
	topics, err := kadm.NewClient(cl).ListTopics(ctx, rolled)
	if err != nil {
		t.Fatal(err)
	}
	order := slices.Clone(topics[rolled].Partitions[0].Replicas)
	slices.Reverse(order)
	p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	p.Replicas = order
	topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	topic.Topic, topic.Partitions = rolled, append(topic.Partitions, p)
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis, req.Topics = 30_000, append(req.Topics, topic)
	kresp, err := cl.Broker(1).Request(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	resp := kresp.(*kmsg.AlterPartitionAssignmentsResponse)
	got := resp.ErrorCode
	if got == 0 {
		got = resp.Topics[0].Partitions[0].ErrorCode
	}
	testkit.NoErr(t, kerr.ErrorForCode(got))
}

// transact aborts a transaction and commits another one, in a new topic.
func transact(t *testing.T, c *harness.Cluster, topic string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c.CreateTopic(topic, 1)
	cl := c.Client(kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic))
	for _, end := range []struct {
		value string
		try   kgo.TransactionEndTry
	}{{"aborted", kgo.TryAbort}, {"committed", kgo.TryCommit}} {
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := cl.ProduceSync(ctx, kgo.StringRecord(end.value)).FirstErr(); err != nil {
			t.Fatalf("a transaction after the upgrade: %v", err)
		}
		if err := cl.EndTransaction(ctx, end.try); err != nil {
			t.Fatalf("a transaction after the upgrade: %v", err)
		}
	}
	reader := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if got := reader.PollRecords(ctx, 1).Records(); len(got) != 1 || string(got[0].Value) != "committed" {
		t.Errorf("a read_committed consumer got %v after the upgrade", got)
	}
}

// caughtUp returns nil if no follower of the topic is far behind, so that the next node may restart.
func caughtUp(c *harness.Cluster) error {
	for p := range rolledPartitions {
		_, r, err := c.Leader(fmt.Sprintf("%s-%d", rolled, p))
		if err != nil {
			return err
		}
		if len(r.Followers) != 2 {
			return fmt.Errorf("%s has %d followers", r.RaftGroup, len(r.Followers))
		}
		for _, f := range r.Followers {
			if f.LagEntries > 200 {
				return fmt.Errorf("%s: a follower is %d entries behind", r.RaftGroup, f.LagEntries)
			}
		}
	}
	return nil
}

// A release is a version whose data keeps opening. Only the last one is a peer of this build.
type release struct {
	version, commit string
	// clusterVersion is the highest one that it supports. It is 0 for a release without holds.
	clusterVersion feature.Version
}

// releases has the oldest one first. One without a new format has the cluster version of the one before it.
var releases = []release{
	{"0.4.0", "cbd0f86", 0},
	{"0.5.0", "1b9de09e", 0},
	{"0.6.0", "029e3529", 0},
	{"0.6.1", "5c5091a4", 13},
	{"0.7.0", "0c0394ee", 14},
	{"0.8.0", "ab369ff8", 15},
	{"0.9.0", "a0e43720", 16},
	{"0.10.0", harness.LastRelease, 17},
}

func lastRelease() release { return releases[len(releases)-1] }

// programOf returns the program of a release, and this build for any other version.
func programOf(t *testing.T, version string) string {
	t.Helper()
	if k := slices.IndexFunc(releases, func(r release) bool { return r.version == version }); k >= 0 {
		return harness.BinaryOf(t, releases[k].commit)
	}
	return harness.Binary(t)
}

const (
	rolled           = "rolled"
	rolledPartitions = 3
	rolledGroup      = "rolling"
)

// work is a producer and a consumer in a consumer group that run during the whole upgrade.
type work struct {
	t      *testing.T
	c      *harness.Cluster
	cl     *kgo.Client
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu        sync.Mutex
	sent      [rolledPartitions]int
	lastAck   [rolledPartitions]time.Time
	next      [rolledPartitions]int64 // of the consumer
	lastRead  [rolledPartitions]time.Time
	again     int   // number of records that the consumer received again
	committed int64 // last seen sum of the consumer group's committed offsets
}

func startWork(t *testing.T, c *harness.Cluster) *work {
	t.Helper()
	w := &work{t: t, c: c}
	w.cl = c.Client(kgo.DefaultProduceTopic(rolled), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(2*time.Millisecond))
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	t.Cleanup(cancel)
	for p := range rolledPartitions {
		w.wg.Go(func() { w.produce(ctx, p) })
	}
	w.wg.Go(func() { w.consume(ctx) })
	c.Eventually(30*time.Second, "work goes on", func() error { return w.movedSince(time.Time{}) })
	return w
}

// content returns record n of partition p. Some are so large that their blocks are placed.
func content(p, n int) string {
	name := fmt.Sprintf("%d:%d", p, n)
	if n%500 != 100*p {
		return name
	}
	return name + string(testkit.Noise(uint64(n), 100_000))
}

// produce keeps twenty records outstanding, about a thousand per second.
func (w *work) produce(ctx context.Context, p int) {
	window := make(chan struct{}, 20)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for n := 0; ; n++ {
		<-tick.C
		select {
		case <-ctx.Done():
			w.sent[p] = n
			return
		case window <- struct{}{}:
		}
		w.cl.Produce(context.Background(), &kgo.Record{Partition: int32(p), Value: []byte(content(p, n))},
			func(r *kgo.Record, err error) {
				<-window
				if err != nil {
					w.t.Errorf("produce record %d to partition %d: %v", n, p, err)
					return
				}
				w.mu.Lock()
				defer w.mu.Unlock()
				w.lastAck[p] = time.Now()
				if r.Offset != int64(n) {
					w.t.Errorf("record %d of partition %d was acknowledged at offset %d", n, p, r.Offset)
				}
			})
	}
}

// consume is the only member of the consumer group. It commits the records it has read, and checks the committed
// offsets.
func (w *work) consume(ctx context.Context) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(w.c.Bootstrap()...), kgo.ConsumerGroup(rolledGroup),
		kgo.ConsumeTopics(rolled),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		w.t.Error(err)
		return
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	for ctx.Err() == nil {
		fs := cl.PollFetches(ctx)
		w.mu.Lock()
		fs.EachRecord(func(r *kgo.Record) {
			switch next := &w.next[r.Partition]; {
			case r.Offset > *next:
				w.t.Errorf("the group was given offset %d of partition %d where %d is next: lost", r.Offset,
					r.Partition, *next)
			case r.Offset < *next:
				w.again++
			default:
				*next++
			}
			if want := content(int(r.Partition), int(r.Offset)); string(r.Value) != want {
				w.t.Errorf("partition %d offset %d holds %.30q, want %.30q", r.Partition, r.Offset, r.Value, want)
			}
			w.lastRead[r.Partition] = time.Now()
		})
		w.mu.Unlock()
		if err := cl.CommitUncommittedOffsets(ctx); err != nil && ctx.Err() == nil {
			w.t.Logf("commit: %v", err) // the coordinator has just stopped
		}
		offsets, err := adm.FetchOffsets(ctx, rolledGroup)
		if err != nil {
			continue // as above
		}
		sum := int64(0)
		offsets.Each(func(o kadm.OffsetResponse) { sum += max(o.At, 0) })
		w.mu.Lock()
		if sum < w.committed {
			w.t.Errorf("committed offsets went back: %d in all, %d before", sum, w.committed)
		}
		w.committed = sum
		w.mu.Unlock()
	}
}

// movedSince returns nil if each partition had a record acknowledged and one read since then.
func (w *work) movedSince(since time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for p := range rolledPartitions {
		if !w.lastAck[p].After(since) {
			return fmt.Errorf("partition %d accepted nothing since", p)
		}
		if !w.lastRead[p].After(since) {
			return fmt.Errorf("the group was given nothing of partition %d since", p)
		}
	}
	return nil
}

// finish stops the work and checks that record n of a partition is at offset n, for all records,
// and that replicas are equal.
func (w *work) finish() {
	w.t.Helper()
	w.cancel()
	w.wg.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	if err := w.cl.Flush(ctx); err != nil {
		w.t.Fatalf("records remain unacknowledged: %v", err)
	}
	total := 0
	for p := range rolledPartitions {
		if err := w.c.CheckRecords(rolled, p, w.sent[p], func(n int) string { return content(p, n) }); err != nil {
			w.t.Error(err)
		}
		total += w.sent[p]
		w.c.Eventually(30*time.Second, "digests are equal", func() error {
			return w.c.DigestsEqual(rolled, p, int64(w.sent[p]))
		})
	}
	w.t.Logf("%d records acknowledged, each once and in place; the group got %d of them again", total, w.again)
}
