package operate

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/client/kafkaerr"
)

// Limits of the search for waiting records, which each description of a group repeats.
const (
	maxWaitingPartitions = 32
	waitingTime          = 2 * time.Second
)

// AddWaiting adds the waiting records to the partitions of a consumer group, and marks those that are stuck.
func (c *Cluster) AddWaiting(ctx context.Context, g *GroupDetail) {
	var rows []*Committed
	for i := range g.Partitions {
		if p := &g.Partitions[i]; g.Kind != KindShare && p.Committed >= 0 && p.Lag > 0 {
			rows = append(rows, p)
		}
	}
	slices.SortStableFunc(rows, func(a, b *Committed) int { return cmp.Compare(b.StillSeconds, a.StillSeconds) })
	c.findWaiting(ctx, rows)
}

// findWaiting looks for the waiting records of the first rows, and judges all rows.
func (c *Cluster) findWaiting(ctx context.Context, rows []*Committed) {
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
	for _, p := range rows {
		p.Stuck = p.isStuck()
	}
}

// isStuck reports whether a record is the reason why the partition is overdue. A consumer that has read all records may
// stand before a marker for hours, and then needs a moment for the next record.
func (p *Committed) isStuck() bool {
	w := p.Waiting
	if w == nil {
		return p.overdue && p.Lag > 1
	}
	young := w.AgeSeconds >= 0 && time.Duration(w.AgeSeconds)*time.Second < api.StuckAfter
	return p.overdue && w.Offset >= 0 && !young
}

// Stuck sums up the stuck partitions of a group.
type Stuck struct {
	Partitions int `json:"partitions"`
	// The other fields are about the partition that has stood still for the longest time.
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Offset is that of the waiting record. If that is not known, it is the committed one.
	Offset  int64 `json:"offset"`
	Seconds int64 `json:"seconds"`
}

// stuckOf returns nil if no partition is stuck.
func stuckOf(rows []Committed) *Stuck {
	rows = slices.DeleteFunc(slices.Clone(rows), func(p Committed) bool { return !p.Stuck })
	if len(rows) == 0 {
		return nil
	}
	p := slices.MaxFunc(rows, func(a, b Committed) int { return cmp.Compare(a.StillSeconds, b.StillSeconds) })
	s := &Stuck{len(rows), p.Topic, p.Partition, p.Committed, p.StillSeconds}
	if p.Waiting != nil {
		s.Offset = p.Waiting.Offset
	}
	return s
}
