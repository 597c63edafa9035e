package consumerlag

import (
	"math"
	"slices"
	"sort"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
)

// The lag in seconds counts from the arrival of a record, because producers choose its timestamp. Each sample notes the
// high watermark of a partition, so the arrival of an offset lies between two samples:
//
//	high watermark   100        100        130        170
//	time ─────────────┼──────────┼──────────┼──────────┼──▶
//	       below 100             100 to 129   130 to 169
//
// The timestamp of a record counts only as far as it lies between them. Before the first sample, it is all there is.

// instant is a time on the monotonic clock: that since the Lag was made.
type instant = time.Duration

// never is before all other instants.
const never instant = math.MinInt64

// mark says that the offsets from the end of the mark before it up to end have arrived between after and at.
type mark struct {
	end       int64
	after, at instant
}

const (
	// Two marks become one when they cover at most this part of their age. So a week needs about 130 marks.
	coarseness = 10
	// maxMarks bounds the marks of a node, 24 MB. Each partition gets an equal share, of at least minMarks.
	maxMarks, minMarks = 1_000_000, 4
	// silence is the time without an answer of the leader after which it is unknown whether records have arrived.
	silence = 3 * api.HistoryStep
)

// timeline is the past of a partition that groups here read. Only Update uses it.
type timeline struct {
	partition ident.RaftGroupID
	// span is that of the sample in progress, if hasSpan. isRead: this sample has a position here.
	span            span
	hasSpan, isRead bool
	// isCurrent: the span is from the leader. lowerEnds counts its answers in a row with an end below the last mark.
	isCurrent bool
	lowerEnds int

	// marks ascend in all fields. The first one has no lower limit.
	marks []mark
	// seen is when the leader last confirmed the end of the last mark.
	seen instant
	// probes has the first records from the offsets at which groups stand.
	probes map[int64]*probe
}

// distrustLowerEnd keeps the known end until the leader insists on a lower one. A node that has just started or was just
// elected can name an old end. If that counted, records that have waited for long would seem to arrive again.
func (t *timeline) distrustLowerEnd() {
	n := len(t.marks)
	if n == 0 || t.span.end >= t.marks[n-1].end {
		t.lowerEnds = 0
		return
	}

	if t.isCurrent {
		t.lowerEnds++
	}
	if t.lowerEnds < int(silence/api.HistoryStep) {
		t.span.end, t.isCurrent = t.marks[n-1].end, false
	}
}

// merge adds what another node knew about the partition. Each offset has arrived within the limits of both.
func (t *timeline) merge(marks []mark, seen instant) {
	if len(t.marks) == 0 {
		t.marks, t.seen = marks, seen
		return
	}

	// The offsets after the last mark have arrived since it was confirmed.
	a := append(slices.Clone(t.marks), mark{math.MaxInt64, t.seen, math.MaxInt64})
	b := append(slices.Clone(marks), mark{math.MaxInt64, seen, math.MaxInt64})
	t.marks, t.seen = nil, max(t.seen, seen)
	for end := min(a[0].end, b[0].end); end < math.MaxInt64; end = min(a[0].end, b[0].end) {
		at := min(a[0].at, b[0].at)
		t.marks = append(t.marks, mark{end, min(max(a[0].after, b[0].after), at), at})
		if a[0].end == end {
			a = a[1:]
		}
		if b[0].end == end {
			b = b[1:]
		}
	}
}

// since returns at most limit marks for the offsets from one on. The mark of that offset stays exact.
func (t *timeline) since(offset int64, limit int) []mark {
	marks := t.marks[max(t.find(offset)-1, 0):]
	exact := min(len(marks), 2)
	kept := slices.Clone(marks[:exact])
	kept[0].after = never
	for run := range slices.Chunk(marks[exact:], len(marks)/(limit-exact)+1) {
		kept = append(kept, mark{run[len(run)-1].end, run[0].after, run[len(run)-1].at})
	}
	return kept
}

// observe takes the span that the leader has now, and keeps at most limit marks.
func (t *timeline) observe(of span, now instant, limit int) {
	switch n := len(t.marks); {
	case n == 0:
		t.marks = []mark{{of.end, never, now}}
	case of.end > t.marks[n-1].end:
		t.marks = append(t.marks, mark{of.end, t.seen, now})
	case of.end < t.marks[n-1].end: // a recovery has lost records, and others will get their offsets
		t.marks = t.marks[:t.find(of.end-1)+1]
		t.marks[len(t.marks)-1].end = of.end
		t.probes = nil
	}
	t.seen = now

	t.thin(now)
	if old := max(t.find(of.start)-1, len(t.marks)-limit); old > 0 {
		t.marks = slices.Clone(t.marks[old:])
		t.marks[0].after = never
	}
}

// thin merges neighbouring old marks.
func (t *timeline) thin(now instant) {
	kept := t.marks[:1]
	for _, m := range t.marks[1:] {
		if last := &kept[len(kept)-1]; last.after != never && m.at-last.after <= (now-m.at)/coarseness {
			last.end, last.at = m.end, m.at
		} else {
			kept = append(kept, m)
		}
	}
	t.marks = kept
}

// find returns the number of the mark with an offset, or the number of all marks.
func (t *timeline) find(offset int64) int {
	return sort.Search(len(t.marks), func(i int) bool { return t.marks[i].end > offset })
}

// age returns for how long the first record from an offset on has been there, 0 without one. p may be nil.
func (t *timeline) age(from int64, p *probe, now instant) (_ time.Duration, known bool) {
	answered := p != nil && p.answered
	if answered {
		from = p.offset
	}
	i := t.find(from)
	if i == len(t.marks) {
		return 0, i > 0 && now-t.seen <= silence
	}

	m := t.marks[i]
	least := now - m.at
	isNew := least < api.HistoryStep/2
	switch {
	case answered && p.written != never && p.written <= m.at:
		return now - max(p.written, m.after), true
	case m.after == never: // without a usable timestamp, it counts from the first sample
		return least, answered && p.found && !isNew
	}
	mayBeMarker := !answered && t.marks[len(t.marks)-1].end-from < minGap
	return least, isNew || !mayBeMarker
}
