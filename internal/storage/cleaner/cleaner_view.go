package cleaner

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/storage/partition"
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
		v.RunningBytes = p.moved.Load()
	case refusal != "":
		v.State, v.Reason = api.CompactionWaiting, refusal
	case p.incomplete:
		v.State, v.Reason = api.CompactionWaiting, "the leader is a witness, or still backfills old records"
	case p.err != nil:
		v.State, v.Reason, v.RetrySeconds = api.CompactionFailed, p.err.Error(), max(0, p.retry.Sub(now).Seconds())
	case p.held && !p.isRequested() && p.last == nil:
		v.State, v.Reason = api.CompactionWaiting,
			"compaction is paused until 'chronik cluster resume-retention', and until the topic's restore has ended"
	case p.asked || d.Bytes > 0 || d.Obstacle != partition.NoObstacle:
		v.State = api.CompactionDirty
	}
	return v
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
