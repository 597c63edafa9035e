package partition

import (
	"math"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// Log has the methods of a replica's raftlog.View that return its references to the segments.
type Log interface {
	Places(lo, hi ident.Index) []raftlog.Place
	LastIn(file string) ident.Index
}

var _ raftgroup.Placer = (*StateMachine)(nil)

const (
	// maxPlanned bounds the entries that a forecast passes, and the small ones after which the planner pauses.
	maxPlanned = 4096
	// maxAhead bounds how far a place lies behind the applied end, in bytes. After a wrong forecast the raftlog writes
	// that much again.
	maxAhead = 32 << 20
)

// markerBytes is the size of the batch of each marker.
var markerBytes = int64(len(record.EndMarker(record.Marker{})))

// planner forecasts where apply will put the batches of new entries. It assumes that apply accepts all of them, so a
// forecast may be too high, but never too low (rule O3). Only the raft worker uses it.
type planner struct {
	// least is the size of the smallest entry that gets a place; 0: none does. The raftlog uses the place of a small
	// one only as part of a run.
	least int
	// known has the growth by the entries from first on, without a gap, up to the last one of the log. Nothing is known
	// about earlier entries, so there is no forecast until they are applied.
	first ident.Index
	known []segment.Growth
	// lastLarge is the last entry that was large enough for a place.
	lastLarge ident.Index
}

// Plan implements raftgroup.Placer.
func (s *StateMachine) Plan(entries []raftlog.Entry, applied ident.Index) []raftlog.Place {
	p := &s.planner
	for i := range entries {
		if p.isLarge(&entries[i]) {
			p.lastLarge = entries[i].Index
		}
	}
	if p.lastLarge == 0 || p.lastLarge+maxPlanned < applied || len(p.known) > maxPlanned {
		s.Forget() // a partition with only small batches needs no forecast
		return nil
	}
	if next := entries[0].Index; next != p.first+ident.Index(len(p.known)) {
		p.first, p.known = next, p.known[:0] // also if entries were truncated
	}
	v := s.view.Load() // after applied, so it has at least these entries
	forecast, ahead := p.forecast(v, max(applied, v.index))
	v.log.ForgetAhead()
	var places []raftlog.Place
	for i := range entries {
		e := &entries[i]
		g, batch, ok := growthOf(e, v.start)
		if !ok {
			p.first, p.known, forecast = e.Index+1, p.known[:0], segment.Forecast{}
			continue
		}
		p.known = append(p.known, g)
		offset := forecast.Offset()
		file, at, ok := forecast.Add(g)
		ahead += g.Bytes
		if !ok || batch == 0 || !p.isLarge(e) || ahead > maxAhead {
			continue
		}
		b, begin := segment.BlocksOf(file, at+g.Bytes-int64(batch), int64(batch)), uint32(len(e.Data)-batch)
		if b.Size == 0 {
			continue
		}
		from := begin + uint32(b.From)
		place := raftlog.Place{Index: e.Index, File: b.File, At: b.At, From: from, Size: uint32(b.Size)}
		place.Ends = raftlog.Ends{Begin: begin, Stamp: segment.Stamp(e.Data[begin:])} // a mirror keeps the source's
		if Kind(e.Data[0]).hasBatch() {
			place.Ends.Stamp = segment.StampOf(e.Data[begin:], offset, epochOf(e.Term))
		}
		places = append(places, place)
	}
	return places
}

// isLarge reports whether an entry is worth a place. Only its batch's checksum lets the raftlog check the blocks.
func (p *planner) isLarge(e *raftlog.Entry) bool {
	return p.least > 0 && len(e.Data) >= p.least && e.Summed > 0
}

// forecast returns the end of the segment after all known entries, and how many bytes they add. v has the entries up
// to applied.
func (p *planner) forecast(v *view, applied ident.Index) (f segment.Forecast, ahead int64) {
	if applied+1 < p.first {
		return f, 0
	}
	done := min(int(applied+1-p.first), len(p.known))
	p.first, p.known = p.first+ident.Index(done), slices.Delete(p.known, 0, done)
	f = v.end.Forecast()
	for _, g := range p.known {
		f.Add(g)
		ahead += g.Bytes
	}
	return f, ahead
}

// growthOf returns the most that an entry adds to the active segment, and the size of the batch at its end, if it has
// one. ok is false if the entry may change the segments in another way. start is an earlier log start.
func growthOf(e *raftlog.Entry, start int64) (g segment.Growth, batch int, ok bool) {
	g.MaxTimestamp = math.MinInt64
	if len(e.Data) == 0 || raftgroup.IsMembershipChange(e) {
		return g, 0, true
	}
	if h, ok := lastBatch(e.Data); ok {
		return segment.GrowthOf(h), h.Size(), !h.IsControl()
	}
	d, err := decodeEntry(e.Data)
	if err == nil && d.kind == KindMirrored {
		return growthOfMirrored(d.payload, start)
	}
	if err != nil || d.kind != KindMarkers {
		return g, 0, err == nil && (d.kind == KindOffloaded || d.kind == KindRollbackCopy || d.kind == KindForgotten)
	}
	date, ms, err := decodeMarkers(d.payload)
	n := int64(len(ms))
	return segment.Growth{Bytes: n * markerBytes, Offsets: n, MaxTimestamp: date, Markers: len(ms)}, 0, err == nil
}

// growthOfMirrored is growthOf for batches of a source. The last one counts as the entry's batch if it is most of it.
func growthOfMirrored(payload []byte, start int64) (g segment.Growth, batch int, ok bool) {
	g.MaxTimestamp = math.MinInt64
	m, err := decodeMirrored(payload)
	if err != nil || m.start > start {
		return g, 0, false
	}
	batches, _, err := m.split()
	for _, h := range batches {
		one := segment.GrowthOf(h)
		batch = h.Size()
		if h.IsControl() {
			one.Bytes, batch = markerBytes, 0
			g.Markers++
		}
		g.Bytes, g.Offsets = g.Bytes+one.Bytes, g.Offsets+one.Offsets
		g.MaxTimestamp = max(g.MaxTimestamp, one.MaxTimestamp)
	}
	if batch < len(m.batches)/2 {
		batch = 0
	}
	return g, batch, err == nil
}

// Forget implements raftgroup.Placer.
func (s *StateMachine) Forget() { s.planner.first, s.planner.known = 0, nil }

// KeptFiles implements raftgroup.Placer.
func (s *StateMachine) KeptFiles() []string { return s.view.Load().log.Kept() }

// RemoveKeptFiles implements raftgroup.Placer.
func (s *StateMachine) RemoveKeptFiles() { s.view.Load().log.RemoveKept() }

// placesOf returns the places of entries whose blocks the raftlog has written to a segment.
func (s *StateMachine) placesOf(entries []raftgroup.Entry) []raftlog.Place {
	if s.raftLog == nil || len(entries) == 0 {
		return nil
	}
	return s.raftLog.Places(entries[0].Index, entries[len(entries)-1].Index+1)
}

// placedOf returns what the raftlog has written of the batch b at the end of an entry. place is nil if it has written
// nothing.
func placedOf(place *raftlog.Place, entry, b []byte) (p segment.Placed) {
	if place == nil {
		return p
	}
	from := int64(place.From) - int64(len(entry)-len(b))
	p.Blocks = segment.Blocks{File: place.File, At: place.At, From: from, Size: int64(place.Size)}
	if place.Ends.Head {
		p.Head = place.Ends.Stamp
	}
	p.Tail = place.Ends.Tail
	return p
}

// isReferred reports whether the raftlog has entries with blocks in a file, or a snapshot needs it.
func (s *StateMachine) isReferred(file string) bool {
	return (s.raftLog != nil && s.raftLog.LastIn(file) > 0) || (s.pinned != nil && s.pinned(file))
}
