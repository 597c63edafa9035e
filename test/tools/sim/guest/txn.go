//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/test/lib/check"
)

const (
	copies = "copies" // the topic that transactions write to
	copier = "copiers"
)

// transactions are the clients that use transactions: producers, and a consumer group that copies the load's records.
// They run in one of transactionsEvery runs, because their groups make a run longer. The fixed seeds of 'make sim
// WHAT=ci' have none: they must stay fast.
type transactions struct {
	w  *world
	wg sync.WaitGroup

	mu        sync.Mutex
	committed map[string]bool // the transactions whose end was answered
	seen      map[recordPosition]string
	instances int
}

const transactionsEvery = 4 // seeds

// newTransactions returns nil if the run has no transactions.
func newTransactions(w *world) *transactions {
	if !w.has("transactions", transactionsEvery) {
		return nil
	}
	return &transactions{w: w, committed: map[string]bool{}, seen: map[recordPosition]string{}}
}

func (t *transactions) start(ctx context.Context) {
	// the last one is older than KIP-890 part 2
	for i, versions := range []*kversion.Versions{kversion.Stable(), kversion.Stable(), kversion.V3_7_0()} {
		id := fmt.Sprintf("producer-%d", i)
		t.repeat(ctx, id, func(ctx context.Context, rng *rand.Rand) error { return t.produce(ctx, rng, id, versions) })
	}
	t.repeat(ctx, copier, t.copy)
	go t.read(ctx)
	go t.watchOpen(ctx)
}

// repeat runs one instance of a client after another.
func (t *transactions) repeat(ctx context.Context, id string, live func(context.Context, *rand.Rand) error) {
	rng := t.w.rand("transactions of " + id)
	t.wg.Go(func() {
		for ctx.Err() == nil {
			life, cancel := context.WithTimeout(ctx, time.Duration(1000+rng.IntN(8000))*time.Millisecond)
			if err := live(life, rng); err != nil {
				t.w.count("transactional clients failed", 1)
				t.w.log.Info("a transactional client failed", "id", id, "err", err)
			}
			cancel()
			time.Sleep(step)
		}
	})
}

func transactional(id string, versions *kversion.Versions) []kgo.Opt {
	return []kgo.Opt{
		kgo.MaxVersions(versions), kgo.TransactionalID(id), kgo.TransactionTimeout(5 * time.Second),
		kgo.DefaultProduceTopic(copies),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProduceRequestTimeout(2 * time.Second), kgo.AlwaysRetryEOF(),
	}
}

// name returns a new name for a transaction.
func (t *transactions) name(id string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.instances++
	return id + "." + strconv.Itoa(t.instances)
}

func (t *transactions) ended(txn string, committed bool) {
	t.mu.Lock()
	t.committed[txn] = committed
	t.mu.Unlock()
	if committed {
		t.w.count("transactions committed", 1)
	} else {
		t.w.count("transactions aborted", 1)
	}
}

// produce writes transactions with records in both partitions.
func (t *transactions) produce(ctx context.Context, rng *rand.Rand, id string, versions *kversion.Versions) error {
	cl := t.w.client(transactional(id, versions)...)
	defer cl.Close()
	for ctx.Err() == nil {
		if err := cl.BeginTransaction(); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		txn, size := t.name(id), 2+rng.IntN(4)
		records := make([]*kgo.Record, size)
		for i := range records {
			records[i] = txnRecord(txn, i, size, fmt.Sprintf("%s.%d", txn, i), int32(i%partitions))
			t.w.large.pad(records[i], rng, 8)
		}
		if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return fmt.Errorf("produce: %w", err) // the next instance aborts this transaction
		}
		for _, r := range records {
			t.w.check.copies.follow(r) // it stays in the log, also after an abort
		}
		commit := rng.IntN(4) > 0
		if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
			return fmt.Errorf("end: %w", err)
		}
		t.ended(txn, commit)
		time.Sleep(time.Duration(50+rng.IntN(400)) * time.Millisecond)
	}
	return nil
}

// copy is a member of a consumer group that copies the load's records. The offsets are part of its transactions.
func (t *transactions) copy(ctx context.Context, rng *rand.Rand) error {
	s, err := kgo.NewGroupTransactSession(append(t.w.options(), append(transactional(copier, kversion.Stable()),
		kgo.ConsumerGroup(copier), kgo.ConsumeTopics(topic), kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(500*time.Millisecond),
		kgo.Balancers(kgo.RangeBalancer()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(time.Second), t.w.racks.option())...)...)
	if err != nil {
		return err
	}
	defer s.Close()
	for ctx.Err() == nil {
		inputs := s.PollRecords(ctx, 1+rng.IntN(20)).Records()
		if len(inputs) == 0 {
			continue
		}
		if err := s.Begin(); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		txn := t.name(copier)
		for i, r := range inputs {
			s.Produce(ctx, txnRecord(txn, i, len(inputs), fmt.Sprintf("%s-%d@%d", topic, r.Partition, r.Offset),
				r.Partition), nil)
		}
		committed, err := s.End(ctx, kgo.TransactionEndTry(rng.IntN(4) > 0))
		if err != nil {
			return fmt.Errorf("end: %w", err)
		}
		t.ended(txn, committed)
	}
	return nil
}

func txnRecord(txn string, i, size int, input string, partition int32) *kgo.Record {
	return &kgo.Record{Partition: partition, Value: fmt.Appendf(nil, "%s/%d/%d/%s", txn, i, size, input)}
}

// parse reverses txnRecord.
func parse(r *kgo.Record) check.Copy {
	parts := strings.SplitN(string(r.Value), "/", 4)
	i, _ := strconv.Atoi(parts[1])
	size, _ := strconv.Atoi(parts[2])
	return check.Copy{Offset: r.Offset, Txn: parts[0], Index: i, Size: size, Input: parts[3]}
}

// read reads committed records while faults happen. The records that it sees must still be there at the end.
func (t *transactions) read(ctx context.Context) {
	rng := t.w.rand("transactions read")
	for ctx.Err() == nil {
		life, cancel := context.WithTimeout(ctx, time.Duration(500+rng.IntN(5000))*time.Millisecond)
		cl := t.reader()
		for life.Err() == nil {
			cl.PollFetches(life).EachRecord(func(r *kgo.Record) {
				t.mu.Lock()
				t.seen[recordPosition{r.Partition, r.Offset}] = string(r.Value)
				t.mu.Unlock()
			})
		}
		cancel()
		cl.Close()
	}
}

func (t *transactions) reader(opts ...kgo.Opt) *kgo.Client {
	return t.w.client(append(opts, kgo.ConsumeTopics(copies), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(time.Second), t.w.racks.option())...)
}

// stable returns the ends of the partitions once no transaction is open there.
func (t *transactions) stable() (ends map[int32]int64) {
	cl := t.w.client()
	defer cl.Close()
	adm := kadm.NewClient(cl)
	t.w.await("no transaction is open", convergence, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		stable, err := adm.ListCommittedOffsets(ctx, copies)
		if err = errors.Join(err, stable.Error()); err != nil {
			return err
		}
		all, err := adm.ListEndOffsets(ctx, copies)
		if err = errors.Join(err, all.Error()); err != nil {
			return err
		}
		ends = map[int32]int64{}
		for p, end := range all[copies] {
			if s := stable[copies][p].Offset; s != end.Offset {
				return fmt.Errorf("partition %d: the last stable offset is %d, the end %d", p, s, end.Offset)
			}
			ends[p] = end.Offset
		}
		return nil
	})
	return ends
}

// end checks the whole history.
func (t *transactions) end() {
	ends := t.stable()
	if t.w.failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), convergence)
	defer cancel()
	cl := t.reader(kgo.KeepControlRecords()) // the last record of a partition may be a marker
	defer cl.Close()
	final := map[recordPosition]string{}
	history := map[int32][]check.Copy{}
	next := map[int32]int64{}
	for !reached(next, ends) {
		fs := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.w.fail("converges", "committed records are read to %v, the ends are %v: %v", next, ends, fs.Err())
			return
		}
		fs.EachRecord(func(r *kgo.Record) {
			next[r.Partition] = r.Offset + 1
			if !r.Attrs.IsControl() {
				final[recordPosition{r.Partition, r.Offset}] = string(r.Value)
				history[r.Partition] = append(history[r.Partition], parse(r))
			}
		})
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	h := check.Transactions{
		Name: copies, Committed: t.committed, Readers: map[string]map[int32][]check.Copy{"the reader": history},
	}
	for _, v := range h.Check() {
		t.w.fail("transactions are whole", "%v", v)
	}
	for at, v := range t.seen {
		if final[at] != v {
			t.w.fail("committed records stay", "%v was read as %s, is %q", at, v, final[at])
		}
	}
}

func reached(next, ends map[int32]int64) bool {
	for p, end := range ends {
		if next[p] < end {
			return false
		}
	}
	return true
}
