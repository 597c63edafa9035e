package cleaner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
	"chronik/internal/storage/segment"
)

// Intervals of work that no event starts.
const (
	retentionEvery = 30 * time.Second
	settingsAgain  = 5 * time.Second
)

// Retention pauses for removalPause after so many proposals. Each wakes a Raft group on all its nodes, and a lowered
// setting makes all partitions due at once.
const (
	removalsAtOnce = 100
	removalPause   = 200 * time.Millisecond
)

// followSettings applies changed topic settings to the partitions that this node leads. A second pass follows soon
// after each event or proposal.
func (u *Upkeep) followSettings(ctx context.Context) {
	hadEvent := true
	var pause time.Duration
	u.opt.Jobs.Run(ctx, jobs.Job{
		Name: "apply-topic-settings", Needs: jobs.Majority,
		Failure: "settings not applied yet",
		Pause:   func() time.Duration { return pause },
		Wake:    []jobs.Event{u.opt.Metadata.Changed, u.opt.Leaders.Changed},
		Settle: func(ctx context.Context) {
			hadEvent = true
			u.opt.Settle(ctx)
		},
		Do: func(ctx context.Context) error {
			proposed, err := u.proposeSettings(ctx, u.opt.Metadata.Image())
			pause = retentionEvery
			if proposed || hadEvent {
				pause = settingsAgain
			}
			hadEvent = false
			return err
		},
	})
}

// removeOld removes old records and the directories of retired replicas until ctx ends.
func (u *Upkeep) removeOld(ctx context.Context) {
	u.opt.Jobs.Run(ctx, jobs.Job{
		Name: "remove-old-data", Delay: retentionEvery, Every: retentionEvery, Severity: jobs.Minor,
		Failure: "old replica directories not removed yet",
		Advice:  "the node must be allowed to delete all files in its data directory",
		Do: func(ctx context.Context) error {
			u.ApplyRetention(ctx)
			return u.RemoveRetired(ctx, u.opt.Metadata.Image())
		},
	})
}

// ApplyRetention has the partitions that this node leads remove old records.
func (u *Upkeep) ApplyRetention(ctx context.Context) {
	rest := u.retainSome(u.opt.Partitions.Led())
	for len(rest) > 0 && task.Sleep(ctx, removalPause) {
		rest = u.retainSome(rest)
	}
}

// retainSome applies the present settings until it has made removalsAtOnce proposals, and returns the other partitions.
// A record's age is the difference between its date and the one that a majority of the nodes has reached (rule E1).
func (u *Upkeep) retainSome(led []replicas.LedPartition) []replicas.LedPartition {
	if u.opt.Gate.Err() != nil {
		return nil
	}

	// This Image is read after the gate, so it has the holds that the confirmation of a restore has set.
	now, img := u.opt.Reached(), u.opt.Metadata.Image()
	settingsOf, proposals := u.opt.settingsIn(img), 0
	for i, p := range led {
		if proposals == removalsAtOnce {
			return led[i:]
		}
		t, set := settingsOf(p.RaftGroup)
		if !set.Delete {
			continue
		}
		limits := u.opt.retention(img, t, set)
		segments := p.Segments()
		if start, proposed := p.Retain(now, limits); proposed {
			proposals++
			rule, newest := causeOfRemoval(segments, start, limits, now)
			u.opt.Log.Info("proposed a new log start", "topic", t.Name,
				"partition", img.Partition(p.RaftGroup).Partition, "group", uint64(p.RaftGroup), "offset", start,
				"rule", rule, "newest_removed", newest)
		}
	}
	return nil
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
// an entry, never from the configuration (correctness rule 1). It wakes one group at a time.
func (u *Upkeep) proposeSettings(ctx context.Context, img *metadata.Image) (proposed bool, failed error) {
	note := func(topic string, err error) {
		if err != nil && failed == nil && !errors.Is(err, partition.ErrNotLeader) {
			failed = fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	u.opt.led(img, func(p replicas.LedPartition, topic string, set topicconfig.Values) {
		if closed := img.Topic(topic).Closed; closed != partition.Closed(p.Partition) {
			note(topic, u.followClosed(ctx, p, closed))
			proposed = true
		}
		want := p.Config()
		want.ProducerMaxAgeMs = set.ProducerExpirationMs
		want.SegmentBytes, want.SegmentMs = segmentLimits(set)
		if set.RemoteStorage {
			want = localLimits(want, set, p.Stats().Segments)
		}
		if want == p.Config() {
			return
		}
		proposed = true
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		if err := p.SetConfig(ctx, want); ctx.Err() == nil { // else the partition is slow, or lacks its majority
			note(topic, err)
		}
	})
	return proposed, failed
}

// followClosed closes a partition whose topic is closed, and opens it when the present metadata says that the topic is
// open (rule K10).
func (u *Upkeep) followClosed(ctx context.Context, p replicas.LedPartition, closed ident.Index) error {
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
	if err != nil {
		return fmt.Errorf("a partition is not closed or opened yet: %w", err)
	}
	return nil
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
	if !set.Delete {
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
