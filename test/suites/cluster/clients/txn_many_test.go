//go:build long

package clients

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
)

const (
	openTransactions = 10_000
	manyPartitions   = 5_000
	workers          = 64
	// maxMemoryEach limits what an open transaction adds to the live memory of a node.
	maxMemoryEach = 2 << 10
	// maxStateEach limits what an open transaction adds to the checkpoints of a node: its transactional id in the
	// shard, and its producer in the partition.
	maxStateEach = 250
)

// open is an open transaction of a client without a library: a library would need a connection for each.
type open struct {
	id       string
	producer int64
	epoch    int16
}

// retry repeats a request until it succeeds, or its error says that it never will.
func retry(ctx context.Context, do func() (code int16, err error)) error {
	for {
		code, err := do()
		if err == nil {
			err = kerr.ErrorForCode(code)
		}
		var k *kerr.Error
		if err == nil || (errors.As(err, &k) && !k.Retriable) || ctx.Err() != nil {
			return err
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// begin opens a transaction and writes its first record.
func begin(ctx context.Context, cl *kgo.Client, topic string, i int) (open, error) {
	o := open{id: fmt.Sprintf("open-%05d", i)}
	start := kmsg.NewPtrInitProducerIDRequest()
	start.TransactionalID, start.TransactionTimeoutMillis = &o.id, 900_000
	if err := retry(ctx, func() (int16, error) {
		resp, err := start.RequestWith(ctx, cl)
		if err != nil {
			return 0, err
		}
		o.producer, o.epoch = resp.ProducerID, resp.ProducerEpoch
		return resp.ErrorCode, nil
	}); err != nil {
		return o, fmt.Errorf("%s: start: %w", o.id, err)
	}
	b := record.Builder{Transactional: true}
	b.SetProducer(o.producer, o.epoch, 0)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(o.id)})
	batch, err := b.Build()
	if err != nil {
		return o, err
	}
	produce := kmsg.NewPtrProduceRequest()
	produce.TransactionID, produce.Acks, produce.TimeoutMillis = &o.id, -1, 30_000
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = int32(i%partitions), batch
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = topic, []kmsg.ProduceRequestTopicPartition{p}
	produce.Topics = append(produce.Topics, t)
	if err := retry(ctx, func() (int16, error) {
		leader, _, err := cl.PartitionLeader(topic, p.Partition)
		if err != nil {
			return 0, err
		}
		resp, err := produce.RequestWith(ctx, cl.Broker(int(leader)))
		if err != nil {
			return 0, err
		}
		return resp.Topics[0].Partitions[0].ErrorCode, nil
	}); err != nil {
		return o, fmt.Errorf("%s: produce: %w", o.id, err)
	}
	return o, nil
}

// commit ends the transaction.
func (o open) commit(ctx context.Context, cl *kgo.Client) error {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID = o.id
	req.ProducerID = o.producer
	req.ProducerEpoch = o.epoch
	req.Commit = true
	return retry(ctx, func() (int16, error) {
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			return 0, err
		}
		return resp.ErrorCode, nil
	})
}

// each calls do for 0 to n-1, from one goroutine for each client. The broker handles the requests of a connection in
// order, so one client would have to wait for one transaction after the other.
func each(n int, cls []*kgo.Client, do func(cl *kgo.Client, i int) error) error {
	errs := make([]error, len(cls))
	var wg sync.WaitGroup
	for w, cl := range cls {
		wg.Go(func() {
			for i := w; i < n && errs[w] == nil; i += len(cls) {
				errs[w] = do(cl, i)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// memory returns the live memory of all nodes, without garbage.
func memory(t *testing.T, c *harness.Cluster) (bytes int64) {
	t.Helper()
	for _, n := range c.Nodes() {
		profile, err := c.GetText(n.ID, "/debug/pprof/heap?gc=1&debug=1")
		testkit.NoErr(t, err)
		_, rest, _ := strings.Cut(string(profile), "\n# HeapAlloc = ")
		var live int64
		_, err = fmt.Sscan(rest, &live)
		testkit.NoErr(t, err)
		bytes += live
	}
	return bytes
}

// states takes snapshots and returns the size of the states in a node's checkpoints, without compression.
func states(t *testing.T, c *harness.Cluster) (bytes int64) {
	t.Helper()
	out, err := c.CLI("snapshot", "create")
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	newest := map[string]int64{} // by replica: a replica has the files of several generations for a moment
	files, err := filepath.Glob(filepath.Join(c.Nodes()[0].Dir, "replicas", "*", "*", "checkpoint"))
	testkit.NoErr(t, err)
	slices.Sort(files)
	for _, name := range files {
		f, err := checkpoint.OpenFile(vfs.Default, name)
		if errors.Is(err, checkpoint.ErrNoCheckpoint) {
			continue // an older one that was removed meanwhile
		}
		testkit.NoErr(t, err)
		newest[filepath.Dir(filepath.Dir(name))] = f.RawBytes
		testkit.NoErr(t, f.Close())
	}
	for _, size := range newest {
		bytes += size
	}
	return bytes
}

// committed reads records with read_committed until it has seen want different ones, each of them once.
func committed(ctx context.Context, t *testing.T, c *harness.Cluster, topic string, want int) {
	t.Helper()
	cl := c.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	seen := map[string]int{}
	for len(seen) < want {
		fs := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d of %d records", len(seen), want)
		}
		fs.EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++ })
	}
	for value, n := range seen {
		if n != 1 {
			t.Errorf("%s comes %d times", value, n)
		}
	}
}

// TestFull_OpenTransactions opens ten thousand transactions at the same time. A node that leads a part of them is
// killed. All of them can be committed afterwards.
func TestFull_OpenTransactions(t *testing.T) {
	testkit.Full(t)
	c := harness.Start(t, harness.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	c.CreateTopic("t", partitions)
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Produce), 12) // later ones name topics by id
	var cls []*kgo.Client
	for range workers {
		cls = append(cls, c.Client(kgo.MaxVersions(versions), kgo.DefaultProduceTopic("t")))
		// it learns the leaders
		testkit.NoErr(t, cls[len(cls)-1].ProduceSync(ctx, kgo.StringRecord(fmt.Sprint("client ", len(cls)))).FirstErr())
	}
	cl := cls[0]
	first, err := begin(ctx, cl, "t", openTransactions) // creates the coordinators
	testkit.NoErr(t, err)
	memoryBefore, stateBefore, began := memory(t, c), states(t, c), time.Now()
	all := make([]open, openTransactions)
	testkit.NoErr(t, each(len(all), cls, func(cl *kgo.Client, i int) (err error) {
		all[i], err = begin(ctx, cl, "t", i)
		return err
	}))
	opened := time.Since(began)
	memoryEach, stateEach := (memory(t, c)-memoryBefore)/openTransactions/3, (states(t, c)-stateBefore)/openTransactions
	t.Logf("%d transactions opened in %v; each takes %d bytes of memory and %d of checkpoints on a node", len(all),
		opened, memoryEach, stateEach)
	if memoryEach > maxMemoryEach || stateEach > maxStateEach {
		t.Errorf("the limits are %d and %d bytes", maxMemoryEach, maxStateEach)
	}
	ends, err := kadm.NewClient(cl).ListCommittedOffsets(ctx, "t")
	testkit.NoErr(t, err)
	ends.Each(func(o kadm.ListedOffset) {
		if o.Err != nil || o.Offset > workers+1 {
			t.Errorf("partition %d: the last stable offset is %d (%v), but its transactions are open", o.Partition,
				o.Offset, o.Err)
		}
	})

	c.Kill(1)
	began = time.Now()
	testkit.NoErr(t, first.commit(ctx, cl))
	t.Logf("first commit %v after a node was killed", time.Since(began))
	c.Restart(1)
	began = time.Now()
	testkit.NoErr(t, each(len(all), cls, func(cl *kgo.Client, i int) error { return all[i].commit(ctx, cl) }))
	t.Logf("all committed in %v", time.Since(began))
	committed(ctx, t, c, "t", len(all)+1+workers)
}

// TestFull_ManyPartitions writes to five thousand partitions in one transaction.
func TestFull_ManyPartitions(t *testing.T) {
	testkit.Full(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	c.CreateTopic("t", manyPartitions)
	cl := c.Client(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("many"), kgo.TransactionTimeout(5*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	n := 0
	for round, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		began := time.Now()
		testkit.NoErr(t, cl.BeginTransaction())
		var rs []*kgo.Record
		for i := range int32(manyPartitions) {
			rs = append(rs, &kgo.Record{Partition: i, Value: fmt.Append(nil, round, i)})
		}
		testkit.NoErr(t, cl.ProduceSync(ctx, rs...).FirstErr())
		written := time.Now()
		testkit.NoErr(t, cl.EndTransaction(ctx, end))
		if end {
			n += len(rs)
		}
		t.Logf("commit %v: records in %v, end in %v", end, written.Sub(began), time.Since(written))
	}
	committed(ctx, t, c, "t", n)
}
