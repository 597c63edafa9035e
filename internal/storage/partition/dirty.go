package partition

import (
	"slices"
	"time"

	"chronik/internal/storage/segment"
)

// Dirty describes which records compaction has not covered yet. It comes from the list of segments, not from the
// records.
type Dirty struct {
	// Bytes of the records that no pass has covered, and Total bytes of all records. Those of the active segment and
	// those younger than min.compaction.lag.ms count in neither.
	Bytes, Total int64
	// Passes have covered the log up to Covered, and can now go on to Reach. End is the high watermark.
	Covered, Reach, End int64
	// Obstacle keeps passes from the sealed segment that begins at Reach.
	Obstacle Obstacle
	// LastStable is the offset at which the oldest open transaction begins, or End.
	LastStable int64
	// Oldest is when the oldest record arrived that no pass has covered, also in the active segment; zero without one.
	Oldest time.Time
	// Active is the size of the active segment. Its first record has the offset ActiveFrom, and arrived at ActiveSince.
	Active, ActiveFrom int64
	ActiveSince        time.Time
	// Sealable reports whether a pass could cover the active segment now, if it were sealed.
	Sealable bool
	// Tombstones reports whether tombstones have become old enough since the last pass. There may be none.
	Tombstones bool
	// First reports whether no pass has covered any part of the log.
	First bool
}

// Obstacle is the reason why a sealed segment cannot be compacted yet.
type Obstacle int

// The obstacles.
const (
	NoObstacle      Obstacle = iota
	OpenTransaction          // it may still be aborted
	YoungRecords             // min.compaction.lag.ms protects them
	PendingRollback          // the source of a mirror lacks the records (rule M31)
)

// Ratio returns the share of the log that no pass has covered.
func (d Dirty) Ratio() float64 { return share(d.Bytes, d.Total) }

// RatioSealed returns the ratio as it would be without an active segment.
func (d Dirty) RatioSealed() float64 { return share(d.Bytes+d.Active, d.Total+d.Active) }

func share(part, total int64) float64 {
	if total == 0 {
		return 0
	}
	return float64(part) / float64(total)
}

// Dirty returns the part of the log that a pass with these options would read first.
func (p *Partition) Dirty(o CompactOptions) Dirty {
	v := p.sm.view.Load()
	pin := v.log.Capture()
	defer pin.Release()
	sealed, files := pin.SealedFiles(), pin.Files()
	obstacle := p.obstacles(v, o)
	todo := newPlan(sealed, pin.StartOffset, obstacle)
	if p.covered.Load() == todo.to {
		todo.from = todo.to
	}

	d := Dirty{
		Covered:    max(todo.from, pin.StartOffset),
		Reach:      max(todo.to, pin.StartOffset),
		End:        v.next,
		Obstacle:   todo.obstacle,
		LastStable: v.stable,
		First:      len(v.marks) == 0,
		Tombstones: v.marks.removable(p.now(), o.DeleteRetention.Milliseconds()) > v.marks.swept(),
	}
	d.Bytes, d.Total = todo.dirtyBytes()

	now := time.Now()
	if len(files) > len(sealed) {
		active := files[len(sealed)]
		p.seen.addFirst(active.BaseOffset, active.NextOffset, now)
		d.Active, d.ActiveFrom = active.Size, active.BaseOffset
		d.ActiveSince = p.arrival(v, active, active.BaseOffset, now)
		d.Sealable = todo.obstacle == NoObstacle && obstacle(active) == NoObstacle
	}
	if k := slices.IndexFunc(files, func(i segment.Info) bool { return i.NextOffset > todo.from }); k >= 0 {
		d.Oldest = p.arrival(v, files[k], max(todo.from, files[k].BaseOffset), now)
	}
	return d
}

// obstacles returns a function that says what keeps a pass from a segment.
func (p *Partition) obstacles(v *view, o CompactOptions) func(segment.Info) Obstacle {
	written, now := p.lastWrites(v), o.date()
	return func(i segment.Info) Obstacle {
		switch {
		case i.NextOffset > v.back.needed():
			return PendingRollback
		case written.isYoung(i, now, o.MinLag):
			return YoungRecords
		case i.NextOffset > v.stable:
			return OpenTransaction
		}
		return NoObstacle
	}
}
