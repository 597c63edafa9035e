package sharestate

import (
	"math"

	"chronik/internal/base/ident"
)

// These values stand in place of the number of failed deliveries for a record that is not delivered again. They are
// higher than all such numbers, so two states of a record are merged by their maximum (rule Q1).
const (
	// A record that awaits its dead-letter record has one of these, plus the failed deliveries before the last delivery.
	deadLetterOfRejected, deadLetterOfExhausted = 0x80, 0xc0
	// failed is only in updates. It finishes a record without a dead-letter record, and counts it in State.Failed.
	failed = Finished - 1
	// Finished is the last state of each record.
	Finished = math.MaxUint8
)

// Run is the offsets from First to End, exclusive, which have the same state.
type Run struct {
	First, End int64
	// FailedDeliveries is the number of deliveries that have failed, unless it is Finished or AwaitsDeadLetter is true.
	// It is not 0.
	FailedDeliveries uint8
}

// isOver reports whether the records are not delivered again.
func (r Run) isOver() bool { return r.FailedDeliveries >= deadLetterOfRejected }

func (r Run) joins(next Run) bool {
	return r.End == next.First && r.FailedDeliveries == next.FailedDeliveries
}

// State is the share-partition state: the records of a partition that a share group has finished, and the failed
// deliveries of the others. It is immutable.
type State struct {
	// Number changes when the State begins anew (rule Q3). It is not 0.
	Number uint64
	// Start is the first offset that is not finished.
	Start int64
	// Runs are in order, from Start on. No delivery of the other offsets has failed.
	Runs Runs
	// Failed counts the records that were rejected or delivered too often since the State began.
	Failed int64
}

// Begin returns a State that begins at an offset, by the entry with this index. It takes the place of p, which may be
// nil. The number also rises if a recovered cluster counts its entries anew.
func (p *State) Begin(index ident.Index, offset int64) *State {
	number := max(uint64(index), 1)
	if p != nil {
		number = max(number, p.Number+1)
	}
	return &State{Number: number, Start: offset}
}

// End returns the offset from which on no record has failed or is finished.
func (p *State) End() int64 {
	if n := len(p.Runs.chunks); n > 0 {
		return p.Runs.chunks[n-1].end
	}
	return p.Start
}

// Lag returns the number of offsets of a log from start to end that are not finished.
func (p *State) Lag(start, end int64) int64 {
	start = max(start, p.Start)
	lag := max(0, end-start)
	for _, c := range p.Runs.chunks {
		switch {
		case start <= c.first.First && c.end <= end:
			lag -= c.finished
		case start < c.end && c.first.First < end:
			lag -= finishedIn(c.decode(nil), start, end)
		}
	}
	return lag
}

// merge returns the State with these runs, and with all offsets below floor finished that await no dead-letter record
// (rule Q11).
func (p *State) merge(floor int64, runs []Run) *State {
	out := &State{Number: p.Number, Start: p.Start, Failed: p.Failed}
	chunks := p.Runs.chunks
	m := merger{out: out, floor: floor, at: p.Start}
	m.chunks = make([]*chunk, 0, len(chunks)+1)
	m.open = make([]Run, 0, min(int(p.Runs.Len())+len(runs), 2*fullChunk+1))
	var old []Run
	for i, c := range chunks {
		runs = after(runs, m.at)
		touched := m.at < floor || c.first.First == out.Start || (len(runs) > 0 && runs[0].First <= c.end)
		if touched || i == len(chunks)-1 || !m.share(c) {
			old = c.decode(old[:0])
			m.merge(old, runs, c.end)
		}
		m.at = c.end
	}
	m.merge(nil, runs, math.MaxInt64)
	out.Runs = m.build()
	return out
}

// merger makes the result of State.merge. It has passed the offsets below at.
type merger struct {
	runsBuilder
	out       *State
	floor, at int64
}

// merge merges the old runs a and the new runs b up to end, where the old ones end.
func (m *merger) merge(a, b []Run, end int64) {
	out, floor := m.out, m.floor
	for at := m.at; at < end; {
		a, b = after(a, at), after(b, at)
		if len(a)+len(b) == 0 && at >= floor {
			return
		}
		triesA, endA := stateAt(a, at)
		triesB, endB := stateAt(b, at)
		r := Run{at, min(endA, endB), max(triesA, triesB)}
		if at < floor {
			r.End = min(r.End, floor)
		}
		if triesA < deadLetterOfRejected && r.isFailed() {
			out.Failed += r.End - r.First
		}
		if r.FailedDeliveries == failed || (at < floor && !r.AwaitsDeadLetter()) {
			r.FailedDeliveries = Finished
		}
		if r.FailedDeliveries == Finished && at == out.Start {
			out.Start = r.End
		} else if r.FailedDeliveries > 0 {
			m.add(r)
		}
		at = r.End
	}
}

// after returns the runs that end after an offset.
func after(runs []Run, offset int64) []Run {
	for len(runs) > 0 && runs[0].End <= offset {
		runs = runs[1:]
	}
	return runs
}

// stateAt returns the failed deliveries of an offset, and the end of the offsets with the same number. No run ends
// before it.
func stateAt(runs []Run, offset int64) (failures uint8, end int64) {
	switch {
	case len(runs) == 0:
		return 0, math.MaxInt64
	case offset < runs[0].First:
		return 0, runs[0].First
	}
	return runs[0].FailedDeliveries, runs[0].End
}

// appendRun appends a run, or extends the last one.
func appendRun(runs []Run, r Run) []Run {
	if n := len(runs); n > 0 && runs[n-1].joins(r) {
		runs[n-1].End = r.End
		return runs
	}
	return append(runs, r)
}
