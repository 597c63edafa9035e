package operate

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// Limits of the search for waiting records, which each description of a group repeats.
const (
	maxWaitingPartitions = 32
	waitingTime          = 2 * time.Second
)

// AddWaiting adds the waiting records to the partitions of a consumer group, and names the transactions for which
// they are stuck.
func (c *Cluster) AddWaiting(ctx context.Context, g *adminapi.GroupDetail) {
	var rows []*adminapi.Committed
	for i := range g.Partitions {
		if p := &g.Partitions[i]; g.Kind != adminapi.KindShare && p.State == api.LagBehind {
			rows = append(rows, p)
		}
	}
	slices.SortStableFunc(rows, func(a, b *adminapi.Committed) int {
		return cmp.Compare(b.StillSeconds, a.StillSeconds)
	})
	c.findWaiting(ctx, rows)
	completeLagSeconds(g)
	c.nameTransactions(ctx, rows)
}

// nameTransactions adds the transactional ids to the rows that have a producer.
func (c *Cluster) nameTransactions(ctx context.Context, rows []*adminapi.Committed) {
	rows = slices.DeleteFunc(rows, func(p *adminapi.Committed) bool { return p.ProducerID == nil })
	if len(rows) == 0 {
		return
	}
	var producers []int64
	for _, p := range rows {
		producers = append(producers, *p.ProducerID)
	}

	ids := c.transactionalIDsOf(ctx, producers)
	for _, p := range rows {
		p.TransactionalID = ids[*p.ProducerID]
	}
}

// findWaiting looks for the waiting records of the first rows.
func (c *Cluster) findWaiting(ctx context.Context, rows []*adminapi.Committed) {
	if len(rows) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, waitingTime)
	defer cancel()
	first := rows[:min(len(rows), maxWaitingPartitions)]
	var names []string
	for _, p := range first {
		names = append(names, p.Topic)
	}
	slices.Sort(names)
	topics, failed := c.adm.ListTopics(kadm.WithAuthorizedOps(ctx), slices.Compact(names)...)
	var wg sync.WaitGroup
	for _, p := range first {
		t := topics[p.Topic]
		switch err := cmp.Or(failed, t.Err); {
		case err != nil:
			p.WaitingUnknown = kafkaerr.Text(err)
		case !slices.Contains(t.AuthorizedOperations, kadm.OpRead): // a fetch would fill the log of refusals
			p.WaitingUnknown = "this needs the operation Read on the topic"
		default:
			wg.Go(func() {
				if p.Waiting, err = c.Records.WaitingAt(ctx, t, p.Partition, p.End-p.Lag); err != nil {
					p.WaitingUnknown = kafkaerr.Text(err)
				}
			})
		}
	}
	wg.Wait()
}

// stuckOf returns nil if no partition is stuck.
func stuckOf(rows []adminapi.Committed) *adminapi.Stuck {
	rows = slices.DeleteFunc(slices.Clone(rows), func(p adminapi.Committed) bool { return !p.Stuck })
	if len(rows) == 0 {
		return nil
	}
	p := slices.MaxFunc(rows, func(a, b adminapi.Committed) int { return cmp.Compare(a.StillSeconds, b.StillSeconds) })
	s := &adminapi.Stuck{
		Partitions: len(rows), Topic: p.Topic, Partition: p.Partition, Offset: p.Committed, Seconds: p.StillSeconds,
		Cause: p.StuckCause,
	}
	if p.Waiting != nil {
		s.Offset = p.Waiting.Offset
	}
	return s
}
