package cleaner

import (
	"context"
	"fmt"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
	"chronik/internal/storage/segment"
)

// Intervals of work that no event starts.
const (
	retentionEvery = 30 * time.Second
	settingsEvery  = 5 * time.Second
)

// followSettings applies retention and changed topic settings to the partitions that this node leads.
func (u *Upkeep) followSettings(ctx context.Context) {
	retention := time.NewTicker(retentionEvery)
	settings := time.NewTicker(settingsEvery)
	defer retention.Stop()
	defer settings.Stop()
	for {
		image, leaders := u.opt.Metadata.Changed(), u.opt.Leaders.Changed()
		u.proposeSettings(ctx, u.opt.Metadata.Image())
		select {
		case <-ctx.Done():
			return
		case <-settings.C:
		case <-image:
			u.opt.Settle(ctx)
		case <-leaders:
			u.opt.Settle(ctx)
		case <-retention.C:
			u.ApplyRetention()
			if err := u.RemoveRetired(u.opt.Metadata.Image()); err != nil {
				u.opt.Log.Warn("old replica directories not removed yet", "err", err)
			}
		}
	}
}

// ApplyRetention has the partitions that this node leads remove old records. A record's age is the difference between
// its date and the one that a majority of the nodes has reached (rule E1).
func (u *Upkeep) ApplyRetention() {
	now, img := u.opt.Reached(), u.opt.Metadata.Image()
	u.opt.led(img, func(p replicas.LedPartition, topic string, set topicconfig.Values) {
		if !set.Delete {
			return
		}
		limits := u.opt.retention(img, img.Topic(topic), set)
		segments := p.Segments()
		if start, proposed := p.Retain(now, limits); proposed {
			rule, newest := causeOfRemoval(segments, start, limits, now)
			u.opt.Log.Info("proposed a new log start", "topic", topic,
				"partition", img.Partition(p.RaftGroup).Partition, "group", uint64(p.RaftGroup), "offset", start,
				"rule", rule, "newest_removed", newest)
		}
	})
}

// causeOfRemoval returns the setting that removes the segments before start, and the newest timestamp in them.
func causeOfRemoval(segments []segment.Info, start int64, r partition.Retention, now time.Time) (rule, newest string) {
	ms := int64(-1)
	for _, s := range segments {
		if s.BaseOffset < start {
			ms = max(ms, s.MaxTimestamp)
		}
	}
	byAge := fmt.Sprint("retention.ms=", r.Ms)
	bySize := fmt.Sprint("retention.bytes=", r.Bytes)
	switch {
	case r.Bytes < 0:
		rule = byAge
	case r.Ms < 0 || now.UnixMilli()-ms <= r.Ms:
		rule = bySize
	case ms < 0:
		rule = byAge + " or " + bySize
	default:
		rule = byAge
	}
	if ms < 0 {
		return rule, "no timestamp"
	}
	return rule, time.UnixMilli(ms).UTC().Format(time.RFC3339)
}

// proposeSettings proposes changed settings to a partition's group. Apply uses these settings, so they must come as
// an entry, never from the configuration (correctness rule 1).
func (u *Upkeep) proposeSettings(ctx context.Context, img *metadata.Image) {
	u.opt.led(img, func(p replicas.LedPartition, topic string, set topicconfig.Values) {
		if closed := img.Topic(topic).Closed; closed != partition.Closed(p.Partition) {
			u.followClosed(ctx, p, closed)
		}
		want := p.Config()
		want.SegmentBytes, want.SegmentMs = segmentLimits(set)
		if set.RemoteStorage {
			want = localLimits(want, set, p.Stats().Segments)
		}
		if want == p.Config() {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		if err := p.SetConfig(ctx, want); err != nil && ctx.Err() == nil {
			u.opt.Log.Warn("settings not applied yet", "topic", topic, "group", uint64(p.RaftGroup), "err", err)
		}
	})
}

// followClosed closes a partition whose topic is closed, and opens it when the present metadata says that the topic is
// open (rule K10).
func (u *Upkeep) followClosed(ctx context.Context, p replicas.LedPartition, closed ident.Index) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var err error
	was := partition.Closed(p.Partition) // before the metadata is read
	if closed != 0 {
		err = partition.SetClosed(ctx, p.Partition, closed, true)
	} else if err = u.opt.ReadMetadata(ctx); err == nil {
		if t, _ := u.opt.Metadata.Image().TopicOf(p.RaftGroup); t != nil && t.Closed == 0 {
			err = partition.SetClosed(ctx, p.Partition, was, false)
		}
	}
	if err != nil && u.opt.Life.Err() == nil {
		u.opt.Log.Warn("a partition is not closed or opened yet", "group", uint64(p.RaftGroup), "err", err)
	}
}

// smallestSegment and shortestSegment bound the limits that follow from the retention, so that there are not too many
// files.
const (
	smallestSegment = 1 << 20
	shortestSegment = time.Minute
)

// segmentLimits returns the size and the time after which a partition begins a new segment. Only whole segments are
// removed, so none holds more than the retention. Otherwise a partition whose records are all in its newest segment
// would free nothing until that one is full.
func segmentLimits(set topicconfig.Values) (bytes, ms int64) {
	bytes, ms = set.SegmentBytes, set.SegmentMs
	if !set.Delete || set.Compact {
		return bytes, ms
	}
	if set.RetentionBytes >= 0 {
		bytes = min(bytes, max(set.RetentionBytes, smallestSegment))
	}
	if set.RetentionMs >= 0 {
		ms = min(ms, max(set.RetentionMs, shortestSegment.Milliseconds()))
	}
	return bytes, ms
}

// segmentsPerDoubling is the number of segments of a tiered partition after which the bounds double. Its log may be
// many thousand times as large as its local retention, and must fit into segment.MaxSegments. With 25,000 segments, the
// bounds have reached 1 GiB and 17 hours.
const segmentsPerDoubling = 2500

// localLimits lowers the limits of a tiered partition with so many segments to its local retention. Only whole segments
// become remote.
func localLimits(c partition.Config, set topicconfig.Values, segments int) partition.Config {
	ms, bytes := set.LocalRetention()
	doublings := min(segments, segment.MaxSegments) / segmentsPerDoubling
	if bytes >= 0 {
		c.SegmentBytes = min(c.SegmentBytes, max(bytes, smallestSegment<<doublings))
	}
	if ms >= 0 {
		c.SegmentMs = min(c.SegmentMs, max(ms, shortestSegment.Milliseconds()<<doublings))
	}
	return c
}
