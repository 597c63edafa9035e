package partition

import (
	"math"
	"slices"
	"sync"
	"time"

	"chronik/internal/storage/segment"
)

// This file says how old a segment is. Producers choose the timestamps, so these may be missing, old or in the future:
//
//	                       missing    old         future
//	segment.ms             arrival    timestamp   timestamp; with tiers: arrival
//	retention.ms           arrival    timestamp   timestamp, because an earlier deletion would lose the record
//	local.retention.ms     arrival    timestamp   arrival
//	min.compaction.lag.ms  arrival    timestamp   arrival
//	max.compaction.lag.ms  arrival    arrival     arrival
//
// The leader dates a batch without timestamps before it proposes it (record.DateUndated), so all replicas roll alike.
// Batches of mirrors and of releases before 0.11 have no such date. For them, and for future timestamps, the last write
// to the file stands for the arrival of a segment's newest record, and sightings bound that of its oldest one.

// written returns when this replica last wrote to the file of a segment, ms; the largest int64 if that is unknown.
func (s *StateMachine) written(dir string, i segment.Info) int64 {
	if i.IsRemote() {
		return i.Written
	}
	st, err := s.fs.Stat(s.fs.PathJoin(dir, i.Name()))
	if err != nil {
		return math.MaxInt64
	}
	return st.ModTime().UnixMilli()
}

// lastWrites is written for the segments of one view.
type lastWrites func(segment.Info) int64

func (p *Partition) lastWrites(v *view) lastWrites {
	return func(i segment.Info) int64 { return p.sm.written(v.dir, i) }
}

// newest returns the time of a segment's newest record, ms. A timestamp counts only up to horizon.
func (written lastWrites) newest(i segment.Info, horizon int64) int64 {
	if i.MaxTimestamp < 0 || i.MaxTimestamp > horizon {
		return written(i)
	}
	return i.MaxTimestamp
}

// isYoung reports whether min.compaction.lag.ms still protects a record of the segment.
func (written lastWrites) isYoung(i segment.Info, now time.Time, lag time.Duration) bool {
	// A pass has found a segment with a clean offset old enough.
	if lag <= 0 || i.Clean > 0 {
		return false
	}
	return written.newest(i, now.UnixMilli()) > now.Add(-lag).UnixMilli()
}

// arrival returns when the record at an offset of a segment has arrived. It is the time of the segment's first batch,
// unless a sighting contradicts that.
func (p *Partition) arrival(v *view, i segment.Info, offset int64, now time.Time) time.Time {
	first := i.FirstTimestamp
	if first < 0 || first > now.UnixMilli() {
		first = min(p.sm.written(v.dir, i), now.UnixMilli())
	}
	return p.seen.bound(offset, time.UnixMilli(first))
}

// sighting is a value, and the time at which the leader found it.
type sighting struct {
	value int64
	at    time.Time
}

// sightings are recent ends of the log. The records below such an end had arrived by its time, and the others had not.
type sightings struct {
	mu   sync.Mutex
	ends []sighting
}

// mostSightings is enough for the segments that wait for a pass. Older ones go by their timestamps.
const mostSightings = 16

func (s *sightings) add(end int64, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ends = append(s.ends[max(0, len(s.ends)+1-mostSightings):], sighting{end, at})
}

// addFirst adds a sighting unless an earlier one has the record at offset.
func (s *sightings) addFirst(offset, end int64, at time.Time) {
	s.mu.Lock()
	known := slices.ContainsFunc(s.ends, func(e sighting) bool { return e.value > offset })
	s.mu.Unlock()
	if !known {
		s.add(end, at)
	}
}

// bound returns the time nearest to t at which the record at offset can have arrived.
func (s *sightings) bound(offset int64, t time.Time) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.ends {
		had := e.value > offset
		if (had && t.After(e.at)) || (!had && t.Before(e.at)) {
			t = e.at
		}
	}
	return t
}
