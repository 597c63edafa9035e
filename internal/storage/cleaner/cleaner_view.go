package cleaner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
)

// View describes a partition; nil if this node does not lead it or its topic is not compacted.
func (c *Cleaner) View(group ident.RaftGroupID) *api.Compaction {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.parts[group]
	if p == nil {
		return nil
	}
	now, d := time.Now(), p.dirty
	v := &api.Compaction{
		State:      api.CompactionClean,
		DirtyBytes: d.Bytes,
		TotalBytes: d.Total,
		DirtyRatio: d.Ratio(),
		Failures:   p.failures,
	}
	if !d.Oldest.IsZero() {
		v.OldestDirtySeconds = max(0, now.Sub(d.Oldest).Seconds())
	}
	if p.last != nil {
		v.Last = &api.CompactionPass{
			SecondsAgo:     now.Sub(p.last.at).Seconds(),
			TookSeconds:    p.last.took.Seconds(),
			BytesBefore:    p.last.BytesBefore,
			BytesAfter:     p.last.BytesAfter,
			SegmentsBefore: p.last.SegmentsBefore,
			SegmentsAfter:  p.last.SegmentsAfter,
		}
	}
	refusal := c.refusal()
	switch {
	case !p.running.IsZero():
		v.State, v.RunningSeconds = api.CompactionRunning, now.Sub(p.running).Seconds()
	case refusal != "":
		v.State, v.Reason = api.CompactionWaiting, refusal
	case p.incomplete:
		v.State, v.Reason = api.CompactionWaiting, "the leader is a witness, or still backfills old records"
	case p.err != nil:
		v.State, v.Reason, v.RetrySeconds = api.CompactionFailed, p.err.Error(), max(0, p.retry.Sub(now).Seconds())
	case p.held && !p.asked && p.last == nil:
		v.State, v.Reason = api.CompactionWaiting,
			"compaction is paused until 'chronik cluster resume-retention', and until the topic's restore has ended"
	case p.asked || d.Bytes > 0:
		v.State = api.CompactionDirty
	}
	return v
}

// ask has the cleaner start a pass soon, for any share of dirty records. It returns a channel that is closed when a
// pass has ended; nil if the cleaner does not know the partition.
func (c *Cleaner) ask(group ident.RaftGroupID) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.parts[group]
	if p == nil {
		return nil
	}
	p.asked, p.retry = true, time.Time{}
	return p.ended.Wait()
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

// Compact starts passes of a topic's partitions that this node leads, or of one of them (-1: all), for any share of
// dirty records. With wait it returns after the passes.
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
	ended := make([]<-chan struct{}, len(parts))
	for i, p := range parts {
		ended[i] = c.ask(p.RaftGroup)
	}
	c.wake.Notify()
	for i, p := range parts {
		if ended[i] == nil {
			continue // another node leads it
		}
		if wait {
			select {
			case <-ended[i]:
			case <-ctx.Done():
				return out, context.Cause(ctx)
			}
		}
		if v := c.View(p.RaftGroup); v != nil {
			out.Partitions = append(out.Partitions, api.PartitionCompaction{Partition: p.Partition, Compaction: *v})
		}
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

// Collect writes the metrics of the partitions and passes.
func (c *Cleaner) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	failing, running := 0, 0
	for _, p := range c.parts {
		if p.err != nil {
			failing++
		}
		if !p.running.IsZero() {
			running++
		}
		oldest := 0.0
		if !p.dirty.Oldest.IsZero() {
			oldest = max(0, time.Since(p.dirty.Oldest).Seconds())
		}
		metric.Gauge(ch, "chronik_compaction_dirty_bytes{topic,partition}",
			"Records of a compacted partition that no pass has covered yet, without the active segment.",
			p.dirty.Bytes, p.topic, metric.Label(p.number))
		metric.Gauge(ch, "chronik_compaction_total_bytes{topic,partition}",
			"Records of a compacted partition without the active segment.", p.dirty.Total, p.topic,
			metric.Label(p.number))
		metric.Gauge(ch, "chronik_compaction_oldest_dirty_seconds{topic,partition}",
			"Age of the oldest record of a compacted partition that no pass has covered yet.", oldest, p.topic,
			metric.Label(p.number))
	}
	metric.Gauge(ch, "chronik_compaction_failing_partitions",
		"Partitions led here whose last compaction failed. It is repeated.", failing)
	metric.Gauge(ch, "chronik_compaction_running", "Partitions that this node compacts now.", running)
	metric.Counter(ch, "chronik_compaction_passes_total", "Passes of compaction that ended well.", c.stats.passes)
	metric.Counter(ch, "chronik_compaction_failures_total", "Passes of compaction that failed.", c.stats.failures)
	metric.Counter(ch, "chronik_compaction_io_bytes_total", "Bytes that compaction has read and written.",
		c.bytes.Load())
	metric.Counter(ch, "chronik_compaction_removed_bytes_total",
		"Bytes by which compaction has made partitions smaller.", c.stats.removed)
	metric.Counter(ch, "chronik_compaction_seconds_total", "Duration of all passes of compaction.",
		c.stats.busy.Seconds())
}
