package cleaner

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/partition"
)

// A topic with a metadata.Hold loses no record by age or size, and is not compacted by itself. An operator whose disk
// fills must still be able to free space. So a limit applies if it is lower than at the restore or recovery. A higher
// one does not: it was raised to keep records, and may still be too low for an old backup.
//
// A node whose Image is behind is on the safe side, because a topic has its hold from its first Image on.

// retention returns the limits that apply to a topic with the settings set.
func (o *Options) retention(img *metadata.Image, t *metadata.Topic, set topicconfig.Values) partition.Retention {
	r := limitsOf(set)
	if t.Hold == nil {
		return r
	}
	was := limitsOf(o.settingsAtRestore(img, t))
	if !isLower(r.Ms, was.Ms) {
		r.Ms = noLimit
	}
	if !isLower(r.Bytes, was.Bytes) {
		r.Bytes = noLimit
	}
	return r
}

const noLimit = -1

// limitsOf returns the retention of a topic without a hold.
func limitsOf(set topicconfig.Values) partition.Retention {
	if !set.Delete {
		return partition.Retention{Ms: noLimit, Bytes: noLimit}
	}
	return partition.Retention{Ms: set.RetentionMs, Bytes: set.RetentionBytes}
}

func isLower(limit, was int64) bool { return limit >= 0 && (was < 0 || limit < was) }

// holdsCompaction reports whether a compacted topic with the settings set is compacted only on request.
func (o *Options) holdsCompaction(img *metadata.Image, t *metadata.Topic, set topicconfig.Values) bool {
	if t.Origin != nil { // a pass needs the files of all segments
		return true
	}
	if t.Hold == nil {
		return false
	}
	was := o.settingsAtRestore(img, t)
	sooner := set.MinCompactionLagMs < was.MinCompactionLagMs || set.MaxCompactionLagMs < was.MaxCompactionLagMs
	more := set.DeleteRetentionMs < was.DeleteRetentionMs || set.MinDirtyRatio < was.MinDirtyRatio
	return was.Compact && !sooner && !more
}

// settingsAtRestore returns the settings that a held topic would have without the changes since the restore or
// recovery. They have the present defaults of the cluster and the node, so that only a change of the topic itself
// counts.
func (o *Options) settingsAtRestore(img *metadata.Image, t *metadata.Topic) topicconfig.Values {
	was := *t
	was.Configs = t.Hold.Configs
	return o.Settings(img, &was)
}

// RestoreInfoOf describes the restore or recovery of a cluster; nil if it holds no topic any more.
func RestoreInfoOf(img *metadata.Image) *api.RestoreInfo {
	held := img.HeldWithCluster()
	if len(held) == 0 {
		return nil
	}
	r := held[0].Hold
	out := &api.RestoreInfo{From: r.From, At: time.UnixMilli(r.At).UTC()}
	if r.BackupAt != 0 {
		out.BackupAt = time.UnixMilli(r.BackupAt).UTC()
	}
	for _, t := range held {
		out.Held = append(out.Held, t.Name)
	}
	return out
}

// RestoredTopics returns the topics that were restored alone, and are held.
func RestoredTopics(img *metadata.Image) (names []string) {
	for _, t := range img.Held() {
		if t.Hold.Single {
			names = append(names, t.Name)
		}
	}
	return names
}

// Collect writes the metrics of holds and of compaction.
func (u *Upkeep) Collect(ch chan<- prometheus.Metric) {
	metric.Gauge(ch, "chronik_broker_held_topics",
		"Topics whose retention is paused after a restore or recovery, until `chronik cluster resume-retention`.",
		len(u.opt.Metadata.Image().Held()))
	u.Cleaner.Collect(ch)
}
