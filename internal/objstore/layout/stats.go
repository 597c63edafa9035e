package layout

import (
	"sync/atomic"
	"time"
)

// Stats are the counters of a Manager since its start.
type Stats struct {
	Uploads, Failures                   int64
	BytesSent, BytesReused, ObjectsSent int64
	SnapshotsRemoved, ObjectsRemoved    int64
	SegmentsRemoved, BytesFreed         int64
	// Missed counts the captures of moments that have not reached the store.
	Missed int64
	// Interval is the distance of the moments. Spread is the time from the last one to its last capture.
	Interval, Spread time.Duration
	// LastMoment is the last moment with a note of this node, in Unix seconds; 0: none.
	LastMoment int64
	// ClockAhead is the node's clock minus the store's; 0 if it is unknown.
	ClockAhead time.Duration
	// LastSuccess is Unix seconds; 0: never.
	LastSuccess int64
	// Led is the number of groups that this node leads. Behind of them have a checkpoint that is not uploaded yet,
	// or their last upload has not succeeded.
	Led, Behind int
	Sharing     Sharing
	Marks       MarkDates
	Progress    Progress
}

type stats struct {
	uploads, failures, bytesSent, bytesReused, objectsSent atomic.Int64
	snapshotsRemoved, objectsRemoved, bytesFreed, ok       atomic.Int64
	segmentsRemoved, missed, spread, moment                atomic.Int64
}

func (s *stats) sent(u Uploaded) {
	s.bytesSent.Add(u.BytesSent)
	s.bytesReused.Add(u.BytesReused)
	s.objectsSent.Add(int64(u.ObjectsSent))
}

func (s *stats) cleaned(c cleaned) {
	s.snapshotsRemoved.Add(int64(c.snapshots))
	s.objectsRemoved.Add(int64(c.objects))
	s.segmentsRemoved.Add(int64(c.segments))
	s.bytesFreed.Add(c.bytes)
}

// Stats returns a copy.
func (m *Manager) Stats() Stats {
	s := &m.stats
	out := Stats{
		Uploads:          s.uploads.Load(),
		Failures:         s.failures.Load(),
		BytesSent:        s.bytesSent.Load(),
		BytesReused:      s.bytesReused.Load(),
		ObjectsSent:      s.objectsSent.Load(),
		SnapshotsRemoved: s.snapshotsRemoved.Load(),
		ObjectsRemoved:   s.objectsRemoved.Load(),
		BytesFreed:       s.bytesFreed.Load(),
		SegmentsRemoved:  s.segmentsRemoved.Load(),
		Missed:           s.missed.Load(),
		Interval:         m.interval(),
		Spread:           time.Duration(s.spread.Load()),
		LastMoment:       s.moment.Load(),
		ClockAhead:       m.clock.ahead(m.opt.Wall()),
		LastSuccess:      s.ok.Load(),
		Sharing:          m.marks.state(),
		Marks:            m.marks.dates.report(m.opt.Node),
	}
	led := m.opt.Groups.Led()
	m.mu.Lock()
	defer m.mu.Unlock()
	groups := make([]*managed, len(led))
	for i, l := range led {
		groups[i] = m.groupLocked(l)
		if groups[i].missed || l.Checkpoint > groups[i].newest.Index {
			out.Behind++
		}
	}
	out.Led, out.Progress = len(led), m.progressLocked(groups, out.Interval)
	return out
}
