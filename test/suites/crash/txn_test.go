//go:build integration

package crash

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/check"
)

// transactor is a client that writes one transaction after another, each with a record in every partition.
type transactor struct {
	c    *cluster
	name string // the first part of the names of its transactions

	mu    sync.Mutex
	ended map[string]bool
}

func (x *transactor) promised() promise {
	x.mu.Lock()
	defer x.mu.Unlock()
	return promise{version: len(x.ended), member: true, transactions: x.ended}
}

// run writes n transactions, of which every third one is aborted, and leaves one more open if open is set.
func (x *transactor) run(n int, open bool, found <-chan struct{}) {
	t := x.c.t
	t.Helper()
	cl := x.c.client(kgo.TransactionalID("transactor"), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), settle)
	defer cancel()
	for i := range n + 1 {
		if i == n && !open {
			return
		}
		select {
		case <-found:
			return
		default:
		}
		must(t, cl.BeginTransaction())
		txn := fmt.Sprintf("%s-%d", x.name, i)
		for p := range int32(partitions) {
			v := fmt.Sprintf("%s/%d/%s", txn, p, strings.Repeat("chronik ", 20))
			must(t, cl.ProduceSync(ctx, &kgo.Record{Partition: p, Value: []byte(v)}).FirstErr())
		}
		if i == n {
			return
		}
		commit := i%3 != 1
		must(t, cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
		x.mu.Lock()
		x.ended = maps.Clone(x.ended)
		x.ended[txn] = commit
		x.mu.Unlock()
	}
}

// committed returns the records that a consumer with read_committed gets, after all transactions have ended.
func (c *cluster) committed() map[int32][]check.Copy {
	c.t.Helper()
	cl := c.client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords()) // the last record of a partition may be a marker
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), settle)
	defer cancel()
	left := map[int32]int64{}
	c.eventually("all transactions have ended", func() error {
		adm := kadm.NewClient(cl)
		stable, err := adm.ListCommittedOffsets(ctx, topic)
		if err = errors.Join(err, stable.Error()); err != nil {
			return err
		}
		ends, err := adm.ListEndOffsets(ctx, topic)
		if err = errors.Join(err, ends.Error()); err != nil {
			return err
		}
		for p, end := range ends[topic] {
			if s := stable[topic][p].Offset; s != end.Offset {
				return fmt.Errorf("partition %d: the last stable offset is %d, the end %d", p, s, end.Offset)
			}
			left[p] = end.Offset
		}
		return nil
	})
	got := map[int32][]check.Copy{}
	for len(left) > 0 && !c.t.Failed() {
		fetches := cl.PollFetches(ctx)
		must(c.t, ctx.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
			if !r.Attrs.IsControl() {
				txn, _, _ := strings.Cut(string(r.Value), "/")
				input := fmt.Sprintf("%s/%d", txn, r.Partition)
				got[r.Partition] = append(got[r.Partition],
					check.Copy{Offset: r.Offset, Txn: txn, Index: int(r.Partition), Size: partitions, Input: input})
			}
		})
	}
	return got
}

// TestLongEveryStepOfTransactions cuts the power at every change of a node's disk while a client writes transactions.
// Then it starts a node from a moment of each kind. The client's next instance goes on, and each transaction is whole.
func TestLongEveryStepOfTransactions(t *testing.T) {
	testkit.Long(t)
	c := newClusterOf(t, 1, nil)
	c.config(0).Snapshot.ThresholdEntries = 7 // odd: every second checkpoint has an open transaction
	c.startAll()
	c.createTopic(true)
	x := &transactor{c: c, name: "first", ended: map[string]bool{}}
	w := &walk{t: t, power: c.power, disks: func() []*disk { return c.disks }, promised: x.promised, check: readable}
	w.begins(true)
	defer w.finish()
	transactions := 20
	if long {
		transactions *= 5
	}
	x.run(transactions, true, w.found)
	w.finish()
	c.stopAll()
	w.report()
	for _, s := range w.kept {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			c := newClusterOf(t, 1, nil)
			c.replace(s.left)
			c.startAll()
			next := &transactor{c: c, name: "next", ended: maps.Clone(s.transactions)}
			next.run(3, false, nil)
			h := check.Transactions{
				Name:      topic,
				Committed: next.ended,
				Readers:   map[string]map[int32][]check.Copy{"the reader": c.committed()},
			}
			for _, v := range h.Check() {
				t.Errorf("%v: %v", s, v)
			}
			c.stopAll()
		})
	}
}
