package scheduler

import (
	"sync/atomic"
	"time"

	"chronik/internal/objstore/cleaner"
	"chronik/internal/objstore/layout"
)

// Stats are the counters of a Scheduler since its start.
type Stats struct {
	Uploads, Failures                   int64
	BytesSent, BytesReused, ObjectsSent int64
	BackupsRemoved, ObjectsRemoved      int64
	SegmentsRemoved, BytesFreed         int64
	// Missed counts the captures of recovery points that have not reached the store.
	Missed int64
	// Interval is the distance of the recovery points. Spread is the time from the last one to its last capture.
	Interval, Spread time.Duration
	// LastRecoveryPoint is the last recovery point with a note of this node, in Unix seconds; 0: none.
	LastRecoveryPoint int64
	// ClockAhead is the node's clock minus the store's; 0 if it is unknown.
	ClockAhead time.Duration
	// LastSuccess is Unix seconds; 0: never.
	LastSuccess int64
	// Behind counts the Raft groups that this node leads and that have a checkpoint that is not uploaded yet,
	// or whose last upload has not succeeded.
	Behind int
	// LeftBytes are those that the running uploads have before them.
	LeftBytes  int64
	StoreCheck StoreCheck
	Marks      MarkDates
	Progress   Progress
}

type stats struct {
	uploads, failures, bytesSent, bytesReused, objectsSent atomic.Int64
	backupsRemoved, objectsRemoved, bytesFreed, ok         atomic.Int64
	segmentsRemoved, missed, spread, recoveryPoint         atomic.Int64
}

func (s *stats) sent(u layout.Uploaded) {
	s.bytesSent.Add(u.BytesSent)
	s.bytesReused.Add(u.BytesReused)
	s.objectsSent.Add(int64(u.ObjectsSent))
}

func (s *stats) cleaned(c cleaner.Result) {
	s.backupsRemoved.Add(int64(c.Backups))
	s.objectsRemoved.Add(int64(c.Objects))
	s.segmentsRemoved.Add(int64(c.Segments))
	s.bytesFreed.Add(c.Bytes)
}

// Stats returns a copy.
func (s *Scheduler) Stats() Stats {
	out := Stats{
		Uploads:           s.stats.uploads.Load(),
		Failures:          s.stats.failures.Load(),
		BytesSent:         s.stats.bytesSent.Load(),
		BytesReused:       s.stats.bytesReused.Load(),
		ObjectsSent:       s.stats.objectsSent.Load(),
		BackupsRemoved:    s.stats.backupsRemoved.Load(),
		ObjectsRemoved:    s.stats.objectsRemoved.Load(),
		BytesFreed:        s.stats.bytesFreed.Load(),
		SegmentsRemoved:   s.stats.segmentsRemoved.Load(),
		Missed:            s.stats.missed.Load(),
		Interval:          s.interval(),
		Spread:            time.Duration(s.stats.spread.Load()),
		LastRecoveryPoint: s.stats.recoveryPoint.Load(),
		ClockAhead:        s.clock.ahead(s.opt.Wall()),
		LastSuccess:       s.stats.ok.Load(),
		StoreCheck:        s.marks.state(),
		Marks:             s.marks.dates.report(s.opt.Node),
	}
	led := s.opt.RaftGroups.Led()
	s.mu.Lock()
	defer s.mu.Unlock()
	groups := make([]*group, len(led))
	for i, l := range led {
		groups[i] = s.groupLocked(l)
		if groups[i].missed || l.Checkpoint > groups[i].newest.Index {
			out.Behind++
		}
		if cl := groups[i].claim; cl != nil {
			out.LeftBytes += cl.Left()
		}
	}
	out.Progress = s.progressLocked(groups, out.Interval)
	return out
}
