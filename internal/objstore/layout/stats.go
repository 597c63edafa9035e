package layout

import (
	"sync/atomic"
	"time"
)

// Stats are the counters of a Manager since its start.
type Stats struct {
	Uploads, Failures                   int64
	BytesSent, BytesReused, ObjectsSent int64
	BackupsRemoved, ObjectsRemoved      int64
	SegmentsRemoved, BytesFreed         int64
	// Missed counts the captures of restore points that have not reached the store.
	Missed int64
	// Interval is the distance of the restore points. Spread is the time from the last one to its last capture.
	Interval, Spread time.Duration
	// LastRestorePoint is the last restore point with a note of this node, in Unix seconds; 0: none.
	LastRestorePoint int64
	// ClockAhead is the node's clock minus the store's; 0 if it is unknown.
	ClockAhead time.Duration
	// LastSuccess is Unix seconds; 0: never.
	LastSuccess int64
	// Behind counts the Raft groups that this node leads and that have a checkpoint that is not uploaded yet,
	// or whose last upload has not succeeded.
	Behind     int
	StoreCheck StoreCheck
	Marks      MarkDates
	Progress   Progress
}

type stats struct {
	uploads, failures, bytesSent, bytesReused, objectsSent atomic.Int64
	backupsRemoved, objectsRemoved, bytesFreed, ok         atomic.Int64
	segmentsRemoved, missed, spread, restorePoint          atomic.Int64
}

func (s *stats) sent(u Uploaded) {
	s.bytesSent.Add(u.BytesSent)
	s.bytesReused.Add(u.BytesReused)
	s.objectsSent.Add(int64(u.ObjectsSent))
}

func (s *stats) cleaned(c cleaned) {
	s.backupsRemoved.Add(int64(c.backups))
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
		BackupsRemoved:   s.backupsRemoved.Load(),
		ObjectsRemoved:   s.objectsRemoved.Load(),
		BytesFreed:       s.bytesFreed.Load(),
		SegmentsRemoved:  s.segmentsRemoved.Load(),
		Missed:           s.missed.Load(),
		Interval:         m.interval(),
		Spread:           time.Duration(s.spread.Load()),
		LastRestorePoint: s.restorePoint.Load(),
		ClockAhead:       m.clock.ahead(m.opt.Wall()),
		LastSuccess:      s.ok.Load(),
		StoreCheck:       m.marks.state(),
		Marks:            m.marks.dates.report(m.opt.Node),
	}
	led := m.opt.RaftGroups.Led()
	m.mu.Lock()
	defer m.mu.Unlock()
	groups := make([]*managed, len(led))
	for i, l := range led {
		groups[i] = m.groupLocked(l)
		if groups[i].missed || l.Checkpoint > groups[i].newest.Index {
			out.Behind++
		}
	}
	out.Progress = m.progressLocked(groups, out.Interval)
	return out
}
