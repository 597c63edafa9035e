package cleaner

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// due reports whether the partition needs a pass.
func (p *cleaning) due(now time.Time) bool {
	switch {
	case !p.running.IsZero() || now.Before(p.retry) || p.incomplete:
		return false
	case p.held:
		return p.isRequested()
	}
	return p.dirty.Tombstones || p.needsFullPass()
}

// isRequested reports whether a pass can now do something for an administrator's request.
func (p *cleaning) isRequested() bool {
	return p.asked || p.dirty.Covered < min(p.wanted, p.dirty.Reach)
}

// needsFullPass reports whether the records that no pass has covered are worth one.
func (p *cleaning) needsFullPass() bool {
	d := p.dirty
	return p.isRequested() || (d.Bytes > 0 && (p.overdue || d.Ratio() > p.minRatio))
}

// startDue starts passes until all threads are busy. mu is held.
func (c *Cleaner) startDue(ctx context.Context, now time.Time) {
	all := slices.Collect(maps.Values(c.parts))
	for _, p := range next(all, c.opt.Config.Log.Cleaner.Threads, now) {
		c.start(ctx, p, now)
	}
	all = slices.DeleteFunc(all, func(p *cleaning) bool { return p.running.IsZero() && !p.due(now) })
	if size := shortlistSize + c.opt.Config.Log.Cleaner.Threads; len(all) > size {
		slices.SortFunc(all, func(a, b *cleaning) int {
			return cmp.Or(before(!a.running.IsZero(), !b.running.IsZero()), byUrgency(a, b))
		})
		c.shortlist = all[:size]
	}
}

const shortlistSize = 100

// startNext follows a pass. It starts others from the shortlist, or asks for a look.
func (c *Cleaner) startNext(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	chosen := next(c.shortlist, c.opt.Config.Log.Cleaner.Threads, now)
	if len(chosen) == 0 || ctx.Err() != nil || c.looked != c.opt.Metadata.Image() || c.refusal() != "" {
		c.wake.Notify()
		return
	}
	for _, p := range chosen {
		c.start(ctx, p, now)
	}
}

// next returns the partitions whose passes begin now, if at most threads may run. Partitions that no pass has ever
// covered come one at a time: after an upgrade there may be many large ones.
func next(all []*cleaning, threads int, now time.Time) []*cleaning {
	var due, chosen []*cleaning
	first := false
	for _, p := range all {
		if !p.running.IsZero() {
			threads--
			first = first || p.dirty.First
		} else if p.due(now) {
			due = append(due, p)
		}
	}
	slices.SortFunc(due, byUrgency)
	for _, p := range due {
		if len(chosen) >= threads || (p.dirty.First && first) {
			continue
		}
		first = first || p.dirty.First
		chosen = append(chosen, p)
	}
	return chosen
}

// byUrgency puts a partition that has had a pass behind those that have waited since, so that a busy one starves none.
func byUrgency(a, b *cleaning) int {
	return cmp.Or(before(a.asked, b.asked), a.turn.Compare(b.turn), before(a.overdue, b.overdue),
		cmp.Compare(b.dirty.Ratio(), a.dirty.Ratio()), cmp.Compare(a.group, b.group))
}

// before orders true before false.
func before(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func (c *Cleaner) start(ctx context.Context, p *cleaning, now time.Time) {
	pass, stop := context.WithCancel(ctx)
	p.stop = stop
	part, options := p.partition, p.options
	options.OnlyTombstones = !p.needsFullPass()
	options.Wait = func(ctx context.Context, n int) error {
		p.moved.Add(int64(n))
		return c.wait(ctx, n)
	}
	p.moved.Store(0)
	p.running, p.turn = now, now
	p.granted, p.asked = p.asked, false
	c.passes.Go(func() {
		res, err := part.Compact(pass, options)
		c.finish(p, res, err)
		c.startNext(ctx)
	})
}

// finish records the result of a pass.
func (c *Cleaner) finish(p *cleaning, res partition.CompactResult, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	took := now.Sub(p.running)
	p.stop()
	p.running, p.stop = time.Time{}, nil
	c.stats.busy += took
	c.stats.removed += res.BytesBefore - res.BytesAfter
	log := c.opt.Log.With("topic", p.topic, "partition", p.number, "took", took)
	failed := p.record(err, now, c.opt.Config.Log.Cleaner.Backoff)
	switch {
	case err == nil:
		c.stats.passes++
		p.last = &finishedPass{res, now, took}
		log.Info("compacted", "from", res.From, "to", res.To, "keys", res.Keys, "segments", res.SegmentsBefore,
			"outputs", res.SegmentsAfter,
			"bytes_before", res.BytesBefore, "bytes_after", res.BytesAfter)
	case failed:
		c.stats.failures++
		log.Warn("compaction failed and will be repeated", "err", err, "after", p.retry.Sub(now), "failures",
			p.failures)
	default:
		log.Debug("compaction ended early", "err", err)
		p.asked = p.asked || p.granted
	}
	p.dirty = p.partition.Dirty(p.options)
	p.ended.Notify()
}

// record sets when the next pass may begin. It reports whether this one failed. A change of the leader or of the
// segments is no failure, and neither are the end of the replica and a backfill.
func (p *cleaning) record(err error, now time.Time, pause time.Duration) (failed bool) {
	switch {
	case err == nil:
		p.failures, p.err, p.retry = 0, nil, time.Time{}
		return false
	case errors.Is(err, context.Canceled) || errors.Is(err, partition.ErrNotLeader) ||
		errors.Is(err, partition.ErrSegmentsChanged) || errors.Is(err, partition.ErrCompacting) ||
		errors.Is(err, segment.ErrClosed) || errors.Is(err, partition.ErrMissing):
		p.retry = now.Add(pause)
		return false
	}
	p.failures++
	p.err = err
	p.retry = now.Add(task.BackoffAfter(p.failures, pause, max(longestRetry, pause)))
	return true
}

// wait limits the rate of all passes of this node.
func (c *Cleaner) wait(ctx context.Context, n int) error {
	if c.opt.DiskTight() {
		return errDiskTight
	}
	c.bytes.Add(uint64(n))
	if err := c.opt.Compaction.Wait(ctx, n); err != nil || c.limit == nil {
		return cmp.Or(err, ctx.Err())
	}
	for n > 0 {
		part := min(n, c.limit.Burst())
		if err := c.limit.WaitN(ctx, part); err != nil {
			return err
		}
		n -= part
	}
	return nil
}

var errDiskTight = errors.New("the disk is full")
