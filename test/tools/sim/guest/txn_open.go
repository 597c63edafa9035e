//go:build integration

package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// opened is a transaction that is open in a partition.
type opened struct {
	partition int32
	producer  int64 // the id of its producer
	epoch     int16
	first     int64 // the offset of its first record
}

const (
	openEvery = 10 * step
	// deposed is longer than a node without a majority counts itself as the leader, and shorter than the time after
	// which a partition itself asks the coordinator about its transaction.
	deposed = 4 * time.Second
)

// watchOpen checks that a transaction that is open in a partition is unsettled in its coordinator's shard. Otherwise no
// marker would end it. The requests are those of Kafka's tools that look for hanging transactions.
func (t *transactions) watchOpen(ctx context.Context) {
	cl := t.w.client()
	defer cl.Close()
	adm := kadm.NewClient(cl)
	settled := map[opened]time.Time{} // open in a partition, though settled since then
	for ctx.Err() == nil {
		time.Sleep(openEvery)
		open, err := t.open(ctx, adm)
		if err != nil {
			continue
		}
		for o := range settled {
			if !open[o] {
				delete(settled, o)
			}
		}
		for o := range open {
			since, ok := settled[o]
			if ok && time.Since(since) > deposed {
				t.w.fail("an open transaction is unsettled in its shard", "%+v in %s is open, and settled for %v", o,
					copies, time.Since(since))
			}
		}
		t.settle(ctx, adm, open, settled)
	}
}

// open returns the transactions that are open in the partitions.
func (t *transactions) open(ctx context.Context, adm *kadm.Client) (map[opened]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var all kadm.TopicsSet
	for p := range int32(partitions) {
		all.Add(copies, p)
	}
	topics, err := adm.DescribeProducers(ctx, all)
	open := map[opened]bool{}
	topics.EachProducer(func(p kadm.DescribedProducer) {
		if p.CurrentTxnStartOffset >= 0 {
			open[opened{p.Partition, p.ProducerID, p.ProducerEpoch, p.CurrentTxnStartOffset}] = true
		}
	})
	return open, err
}

// settle adds those of the open transactions that are settled in their shard, and removes the others.
func (t *transactions) settle(
	ctx context.Context, adm *kadm.Client, open map[opened]bool, settled map[opened]time.Time,
) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	described, err := adm.DescribeTransactions(ctx, "producer-0", "producer-1", "producer-2", copier)
	if err != nil {
		return
	}
	for _, d := range described {
		for o := range open {
			if d.Err != nil || d.ProducerID != o.producer {
				continue
			}
			t.w.count("open transactions looked for in their shard", 1)
			_, ok := settled[o]
			if !o.isOver(&d) {
				delete(settled, o)
			} else if !ok {
				settled[o] = time.Now()
			}
		}
	}
}

// isOver reports whether the coordinator has settled the transaction. Most clients get a new epoch with the end of each
// transaction, so their next transaction has a higher one.
func (o *opened) isOver(d *kadm.DescribedTransaction) bool {
	switch d.State {
	case "Ongoing":
		return d.ProducerEpoch > o.epoch
	case "PrepareCommit", "PrepareAbort":
		return d.ProducerEpoch > o.epoch+1
	default:
		return true
	}
}
