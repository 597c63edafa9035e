//go:build long

package objstore

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const (
	source, target = "a", "b"
	copiers        = "copiers"
)

// recordPosition is the position of a record in the source.
type recordPosition struct {
	partition int32
	offset    int64
}

// value is that of a record in the source and of its copy.
func (p recordPosition) value() string {
	return fmt.Sprintf("%d %d %s", p.partition, p.offset, strings.Repeat("x", 200))
}

// transaction is an attempt to copy records. Its name is the key of the copies.
type transaction struct {
	name    string
	records []recordPosition
	// committedAt is the time at which the client has seen the commit. aborted: it has seen the abort.
	committedAt time.Time
	aborted     bool
}

// load is the clients and their history. The history may be read after stop.
type load struct {
	c    *harness.Cluster
	ctx  context.Context
	stop func()
	wg   sync.WaitGroup
	// pause is read-locked during each transaction.
	pause sync.RWMutex

	mu sync.Mutex
	// acked has the time of the acknowledgement of each record of the source, by partition and offset.
	acked        [][]time.Time
	transactions []*transaction
}

// write adds one record to each partition of the source at every interval, until stop.
func write(t *testing.T, c *harness.Cluster, partitions int, every time.Duration) *load {
	ctx, cancel := context.WithCancel(t.Context())
	l := &load{c: c, ctx: ctx, acked: make([][]time.Time, partitions)}
	l.stop = func() { cancel(); l.wg.Wait() }
	t.Cleanup(l.stop)
	cl := testkit.Must(kgo.NewClient(append(l.options(), kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
	l.wg.Go(func() {
		defer cl.Close()
		tick := time.NewTicker(every)
		defer tick.Stop()
		for offset := int64(0); ctx.Err() == nil; offset++ {
			for p := range int32(partitions) {
				r := &kgo.Record{Topic: source, Partition: p, Value: []byte(recordPosition{p, offset}.value())}
				cl.Produce(ctx, r, l.acknowledged)
			}
			<-tick.C
		}
	})
	return l
}

func (l *load) options() []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(l.c.Bootstrap()...), kgo.WithContext(l.ctx), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.UnknownTopicRetries(-1),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}
}

func (l *load) acknowledged(r *kgo.Record, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.acked[r.Partition] = append(l.acked[r.Partition], time.Now())
	}
}

// copy starts a client that copies the source to the target. A client that fails is replaced.
func (l *load) copy(id string) {
	options := append(l.options(), kgo.TransactionalID(id), kgo.ConsumerGroup(copiers), kgo.InstanceID(id),
		kgo.ConsumeTopics(source), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.HeartbeatInterval(300*time.Millisecond))
	l.wg.Go(func() {
		for l.ctx.Err() == nil {
			s := testkit.Must(kgo.NewGroupTransactSession(options...))
			end := sync.OnceFunc(s.Close)
			keep := context.AfterFunc(l.ctx, end) // only Close ends a write to a cluster that is gone
			for l.transact(s) == nil {
			}
			keep()
			end()
		}
	})
}

// transact copies the records of one poll.
func (l *load) transact(s *kgo.GroupTransactSession) error {
	records := s.PollRecords(l.ctx, 50).Records()
	if len(records) == 0 {
		return l.ctx.Err()
	}
	l.pause.RLock()
	defer l.pause.RUnlock()
	if err := s.Begin(); err != nil {
		return err
	}
	l.mu.Lock()
	txn := &transaction{name: fmt.Sprint(len(l.transactions))}
	l.transactions = append(l.transactions, txn)
	l.mu.Unlock()
	var copies []*kgo.Record
	for _, r := range records {
		txn.records = append(txn.records, recordPosition{r.Partition, r.Offset})
		copies = append(copies, &kgo.Record{Topic: target, Key: []byte(txn.name), Value: r.Value})
	}
	// Some transactions abort, so that a restore can commit the wrong one.
	commit := s.ProduceSync(l.ctx, copies...).FirstErr() == nil && !strings.HasSuffix(txn.name, "7")
	committed, err := s.End(l.ctx, kgo.TransactionEndTry(commit))
	l.mu.Lock()
	defer l.mu.Unlock()
	txn.aborted = !commit
	if committed {
		txn.committedAt = time.Now()
	}
	return err
}

// commitsAfter returns nil if there are n commits after a time.
func (l *load) commitsAfter(t time.Time, n int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, txn := range l.transactions {
		if txn.committedAt.After(t) {
			n--
		}
	}
	if n > 0 {
		return fmt.Errorf("%d commits are missing", n)
	}
	return nil
}

// writesAfter returns nil if each partition of the source has acknowledged n records after a time.
func (l *load) writesAfter(t time.Time, n int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, acked := range l.acked {
		if len(acked) < n || acked[len(acked)-n].Before(t) {
			return fmt.Errorf("partition %d has too few", p)
		}
	}
	return nil
}
