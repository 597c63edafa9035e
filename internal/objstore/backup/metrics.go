package backup

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/metric"
)

// Collect writes the counters of the Scheduler, if there is an object store.
func (b *Service) Collect(ch chan<- prometheus.Metric) {
	m := b.manager.Load()
	if m == nil {
		return
	}
	st := b.stats(m)
	isSuspect := len(b.results.Load().Reports) > 0
	if isSuspect {
		st.Progress.UpTo = time.Time{}
	}
	metric.Counter(ch, "chronik_archive_uploads_total", "Snapshots uploaded to the object store.", st.Uploads)
	metric.Counter(ch, "chronik_archive_failures_total", "Failed uploads and garbage collections.", st.Failures)
	metric.Counter(ch, "chronik_archive_sent_bytes_total", "Bytes sent to the object store.", st.BytesSent)
	metric.Counter(ch, "chronik_archive_reused_bytes_total",
		"Bytes of uploaded backups that the object store already had.", st.BytesReused)
	metric.Counter(ch, "chronik_archive_objects_total", "Objects sent to the object store.", st.ObjectsSent)
	metric.Counter(ch, "chronik_archive_removed_snapshots_total", "Snapshots removed from the object store.",
		st.BackupsRemoved)
	metric.Counter(ch, "chronik_archive_removed_objects_total", "Objects removed from the object store.",
		st.ObjectsRemoved)
	metric.Counter(ch, "chronik_archive_removed_bytes_total", "Bytes removed from the object store.", st.BytesFreed)
	metric.Gauge(ch, "chronik_archive_last_success_timestamp_seconds",
		"Unix time of the last successful upload or garbage collection; 0 if there was none.", st.LastSuccess)
	metric.Gauge(ch, "chronik_archive_groups_behind",
		"Raft groups led here whose latest checkpoint is not in the object store, or whose last upload has failed.",
		st.Behind)
	metric.Counter(ch, "chronik_archive_removed_segments_total", "Remote segments removed from the object store.",
		st.SegmentsRemoved)
	metric.Gauge(ch, "chronik_archive_interval_seconds",
		"Time between two recovery points at which all groups are captured.",
		st.Interval.Seconds())
	metric.Gauge(ch, "chronik_archive_last_moment_timestamp_seconds",
		"The last recovery point whose uploads this node has finished, as Unix time; 0 if there was none.",
		st.LastRecoveryPoint)
	metric.Gauge(ch, "chronik_archive_capture_spread_seconds",
		"Time from the last recovery point to the last capture of a group for it.", st.Spread.Seconds())
	metric.Counter(ch, "chronik_archive_missed_captures_total",
		"Captures of a recovery point that did not reach the object store. Their Raft groups cannot be restored to it.",
		st.Missed)
	metric.Gauge(ch, "chronik_archive_clock_ahead_seconds", "The clock of this node minus that of the object store.",
		st.ClockAhead.Seconds())
	metric.Gauge(ch, "chronik_archive_at_risk",
		"1 while uploads of this node keep failing or fall behind, or backups cannot be read or wait for a repair.",
		metric.Bool(st.Progress.AtRisk() || isSuspect))
	metric.Gauge(ch, "chronik_archive_complete_timestamp_seconds",
		"Unix time up to which the object store has all groups led here; 0 if there are none, or if it is not known.",
		max(st.Progress.UpTo.Unix(), 0))
	shared := metric.Bool(st.StoreCheck.Err == nil && !st.StoreCheck.At.IsZero())
	metric.Gauge(ch, "chronik_archive_shared",
		"1 if the running nodes use the same object store as this one; otherwise it uploads nothing.", shared)
	metric.Gauge(ch, "chronik_archive_absent_nodes", "Running nodes that do not use the object store of this node.",
		len(st.StoreCheck.Absent))
	drills := b.results.Load().Drills
	metric.Gauge(ch, "chronik_archive_last_good_drill_timestamp_seconds",
		"Unix time of the last drill that has passed; 0 if there was none.", max(drills.LastGood.Unix(), 0))
	metric.Gauge(ch, "chronik_archive_last_failed_drill_timestamp_seconds",
		"Unix time of the last drill that has failed; 0 if there was none.", max(drills.LastFailed.Unix(), 0))
	metric.Gauge(ch, "chronik_archive_drill_restore_seconds", "Time that the restore of the last good drill took.",
		drills.RestoreSeconds)
}
