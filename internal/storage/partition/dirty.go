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
	// Oldest is the time of the oldest record that no pass has covered, also in the active segment; zero without one.
	Oldest time.Time
	// Active is the size of the active segment, and ActiveSince the time of its first record.
	Active      int64
	ActiveSince time.Time
	// Sealable reports whether the active segment has records, and all transactions have ended.
	Sealable bool
	// Tombstones reports whether tombstones have become old enough since the last pass. There may be none.
	Tombstones bool
	// First reports whether no pass has covered any part of the log.
	First bool
	// End is the high watermark.
	End int64
}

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
	todo := newPlan(sealed, pin.StartOffset, min(v.stable, v.back.needed()), o.latest())
	if p.covered.Load() == todo.to {
		todo.from = todo.to
	}
	d := Dirty{
		End:        v.next,
		First:      len(v.marks) == 0,
		Tombstones: v.marks.removable(p.now(), o.DeleteRetention.Milliseconds()) > v.marks.swept(),
	}
	d.Bytes, d.Total = todo.dirtyBytes()
	if len(files) > len(sealed) {
		active := files[len(sealed)]
		d.Active, d.ActiveSince, d.Sealable = active.Size, p.timeOf(v, active), v.stable == v.next
	}
	if k := slices.IndexFunc(files, func(i segment.Info) bool { return i.NextOffset > todo.from }); k >= 0 {
		d.Oldest = p.timeOf(v, files[k])
	}
	return d
}

// timeOf returns the time of a segment's first batch. Without one, the time counts at which this replica wrote the
// file.
func (p *Partition) timeOf(v *view, i segment.Info) time.Time {
	if i.FirstTimestamp >= 0 {
		return time.UnixMilli(i.FirstTimestamp)
	}
	return time.UnixMilli(p.sm.written(v.dir, i))
}
