package cleaner

import (
	"testing"

	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// TestSegmentLimits: no segment holds more than the retention, but there are no tiny ones.
func TestSegmentLimits(t *testing.T) {
	const gib, week, day = 1 << 30, 7 * 24 * 3_600_000, 24 * 3_600_000
	set := topicconfig.Values{Delete: true, SegmentBytes: gib, SegmentMs: week, RetentionBytes: -1, RetentionMs: -1}
	for _, c := range []struct {
		name      string
		change    func(v *topicconfig.Values)
		bytes, ms int64
	}{
		{"no limit", func(*topicconfig.Values) {}, gib, week},
		{"larger limits", func(v *topicconfig.Values) { v.RetentionBytes, v.RetentionMs = 2*gib, 2*week }, gib, week},
		{"smaller limits", func(v *topicconfig.Values) { v.RetentionBytes, v.RetentionMs = gib/4, day }, gib / 4, day},
		{"tiny limits", func(v *topicconfig.Values) { v.RetentionBytes, v.RetentionMs = 1, 1 }, 1 << 20, 60_000},
		{"small segments", func(v *topicconfig.Values) { v.SegmentBytes, v.RetentionBytes = 300, 1 }, 300, week},
		{
			"only compacted", func(v *topicconfig.Values) { v.Compact, v.Delete, v.RetentionBytes = true, false, 1 },
			gib, week,
		},
	} {
		v := set
		c.change(&v)
		if bytes, ms := segmentLimits(v); bytes != c.bytes || ms != c.ms {
			t.Errorf("%s: %d bytes and %d ms, want %d and %d", c.name, bytes, ms, c.bytes, c.ms)
		}
	}
}

// TestLocalLimits: segments are as small as the local retention, until a partition has many of them.
func TestLocalLimits(t *testing.T) {
	const gib, week = 1 << 30, 7 * 24 * 3_600_000
	limits := func(segments int, settings map[string]string) partition.Config {
		settings[topicconfig.RemoteStorage] = "true"
		usual := partition.Config{SegmentBytes: gib, SegmentMs: week}
		return localLimits(usual, topicconfig.Effective(nil, nil, settings), segments)
	}
	tiny := map[string]string{topicconfig.LocalRetentionBytes: "1", topicconfig.LocalRetentionMs: "1"}
	for _, c := range []struct {
		got       partition.Config
		bytes, ms int64
	}{
		{limits(0, map[string]string{}), gib, week},
		{limits(0, map[string]string{topicconfig.LocalRetentionBytes: "5000000"}), 5_000_000, week},
		{limits(0, map[string]string{topicconfig.LocalRetentionMs: "3600000"}), gib, 3_600_000},
		{limits(segmentsPerDoubling-1, tiny), 1 << 20, 60_000},
		{limits(segmentsPerDoubling, tiny), 2 << 20, 120_000},
		{limits(segment.MaxSegments*2/3, tiny), gib, week},
	} {
		if c.got.SegmentBytes != c.bytes || c.got.SegmentMs != c.ms {
			t.Errorf("%+v, want %d bytes and %d ms", c.got, c.bytes, c.ms)
		}
	}
}
