package cleaner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/partition"
)

const (
	// transactionsEndWithin is how long a request waits for the transactions that hold its records back. A busy
	// application always has one open.
	transactionsEndWithin = 10 * time.Second
	transactionsPoll      = 250 * time.Millisecond
)

// ask has the cleaner cover all records of a partition, for any share of dirty ones. It returns the end of these
// records, and a nil partition if the cleaner does not know it.
func (c *Cleaner) ask(group ident.RaftGroupID) (p *cleaning, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p = c.parts[group]
	if p == nil {
		return nil, 0
	}
	p.asked, p.wanted, p.retry = true, p.dirty.End, time.Time{}
	return p, p.wanted
}

// await returns when the passes of a request have covered the log up to end, or cannot go on. In that case it returns
// the reason, unless View has one. It waits for open transactions until patience.
func (c *Cleaner) await(ctx context.Context, p *cleaning, end int64, patience time.Time) (reason string, err error) {
	var looked time.Time // when this request has last had the state of the partition renewed
	for {
		c.mu.Lock()
		d, ended := p.dirty, p.ended.Wait()
		gone := c.parts[p.group] != p
		first := p.asked || (p.granted && !p.running.IsZero())
		working := !p.running.IsZero() || (p.isRequested() && p.err == nil)
		failed := p.err != nil
		c.mu.Unlock()

		switch {
		case gone:
			return "the leader has changed before the end of the compaction", nil
		case !first && d.Covered >= end:
			return "", nil
		case first || working:
			looked = time.Time{}
			select {
			case <-ended:
			case <-ctx.Done():
				return "", context.Cause(ctx)
			}
		case failed || !mayEndSoon(d.Obstacle) || looked.After(patience):
			return heldBack(d), nil
		default:
			if !looked.IsZero() && !task.Sleep(ctx, transactionsPoll) {
				return "", context.Cause(ctx)
			}
			looked = time.Now()
			if err := c.lookNow(ctx); err != nil {
				return "", err
			}
		}
	}
}

// mayEndSoon reports whether a request waits. Without an obstacle, the active segment is not sealed yet.
func mayEndSoon(o partition.Obstacle) bool {
	return o == partition.OpenTransaction || o == partition.NoObstacle
}

// heldBack says why passes have not reached the end of the log.
func heldBack(d partition.Dirty) string {
	why := "the partition has not begun a new segment"
	switch d.Obstacle {
	case partition.OpenTransaction:
		why = fmt.Sprintf("a transaction is open since offset %d", d.LastStable)
	case partition.YoungRecords:
		why = "their segment has a record that is younger than min.compaction.lag.ms"
	case partition.PendingRollback:
		why = "the rollback of a mirror has not copied them to the source"
	case partition.NoObstacle:
	}
	return fmt.Sprintf("the records from offset %d on are not compacted yet, because %s", d.Covered, why)
}

// lookNow has the cleaner look at its partitions, and returns after that.
func (c *Cleaner) lookNow(ctx context.Context) error {
	looked := make(chan struct{})
	select {
	case c.looks <- looked:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case <-looked:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Compact has passes cover the present records of a topic's partitions that this node leads, or of one of them (-1:
// all). With wait it returns after these passes, and each partition that they have not covered has a reason.
func (c *Cleaner) Compact(ctx context.Context, topic string, partition int32, wait bool) (api.Compactions, error) {
	out := api.Compactions{Partitions: []api.PartitionCompaction{}}
	parts, err := c.compactable(topic, partition)
	if err != nil {
		return out, err
	}
	if err := c.opt.Gate.Await(ctx); err != nil {
		return out, err
	}
	if err := c.lookNow(ctx); err != nil { // it may not know a new topic yet
		return out, err
	}
	asked, ends := make([]*cleaning, len(parts)), make([]int64, len(parts))
	for i, p := range parts {
		asked[i], ends[i] = c.ask(p.RaftGroup)
	}
	c.wake.Notify()

	patience := time.Now().Add(transactionsEndWithin)
	for i, p := range parts {
		reason := ""
		if wait && asked[i] != nil {
			reason, err = c.await(ctx, asked[i], ends[i], patience)
			if err != nil {
				return out, err
			}
		}
		v := c.View(p.RaftGroup)
		if asked[i] == nil || v == nil {
			continue // another node leads it
		}
		if v.Reason == "" && reason != "" {
			v.State, v.Reason = api.CompactionWaiting, reason
		}
		out.Partitions = append(out.Partitions, api.PartitionCompaction{Partition: p.Partition, Compaction: *v})
	}
	return out, nil
}

// compactable returns the partitions of a topic that an administrator may have compacted: one, or all if partition is
// -1.
func (c *Cleaner) compactable(topic string, partition int32) ([]*metadata.Partition, error) {
	img := c.opt.Metadata.Image()
	t := img.Topic(topic)
	reason := c.refusal()
	switch {
	case t == nil:
		return nil, fmt.Errorf("topic %q: %w", topic, api.ErrNotFound)
	case int(partition) >= len(t.Partitions):
		return nil, fmt.Errorf("partition %d of topic %s: %w", partition, topic, api.ErrNotFound)
	case !c.opt.Settings(img, t).Compact:
		return nil, api.Mark(fmt.Errorf("topic %s does not have cleanup.policy=compact", topic), api.ErrRefused)
	case reason != "":
		return nil, api.Mark(errors.New(reason), api.ErrUnavailable)
	case partition >= 0:
		return t.Partitions[partition : partition+1], nil
	}
	return t.Partitions, nil
}
