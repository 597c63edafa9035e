package operate

import (
	"context"
	"math"
)

// tail reads a partition backwards, in windows of offsets. Compaction and the markers of transactions leave offsets
// without records, so a window grows until it has records. A window with too many records is halved.
//
//	first             from        part.end             last
//	  │   not read     │  window    │  taken, or in newer  │
type tail struct {
	*part
	first, from, last int64
	// step is the size of the next window.
	step int64
	// dense is an offset before which a window had too many records.
	dense   int64
	reading bool
	// newer are the records behind the window that are not taken yet, in the order of their offsets.
	newer []Record
}

// lacks reports whether the newest remaining record is unknown.
func (t *tail) lacks() bool { return t.err == nil && len(t.newer) == 0 && t.end > t.first }

// open begins the next window, unless one is being read.
func (t *tail) open() {
	if !t.reading {
		t.from = max(t.first, t.end-t.step)
		t.next, t.reading = t.from, true
	}
}

// close ends a window that is complete or has most records. It returns the bytes of the records that it has dropped.
func (t *tail) close(most int) (dropped int) {
	switch {
	case t.next >= t.end:
		t.newer, t.end = t.found, t.from
		t.step *= 4
	case len(t.found) >= most:
		for i := range t.found {
			dropped += t.found[i].size
		}
		t.dense = t.next
	default:
		return 0
	}
	if t.dense < t.end {
		t.step = max(int64(most), (t.end-t.dense)/2)
	}
	t.found, t.reading = nil, false
	return dropped
}

// newest returns the last records of the partitions, the newest first. Within a partition the offsets give the order,
// and between partitions the times. complete is false if a limit has ended the search, and newer records may exist.
// It leaves out the offsets before next of each partition, and older is the number of further offsets that remain.
func (s *search) newest(ctx context.Context) (records []Record, older int64, complete bool) {
	var tails []*tail
	for _, p := range s.parts {
		step := min(s.Limit+1, max(2, 2*s.Limit/len(s.parts)))
		tails = append(tails, &tail{part: p, first: p.next, last: p.end, step: int64(step), dense: math.MaxInt64})
	}
	records, complete = []Record{}, true
	for len(records) < s.Limit {
		if complete && !s.fill(ctx, tails) {
			complete = false
		}
		t := latestOf(tails)
		if t == nil {
			break
		}
		n := len(t.newer) - 1
		records, t.newer = append(records, t.newer[n]), t.newer[:n]
	}
	for _, t := range tails {
		if t.err == nil {
			older += int64(len(t.newer)) + max(0, t.end-t.first)
		}
		t.found, t.next, t.end = nil, max(t.first, t.last), t.last
		if t.err != nil && s.Live {
			t.next = t.first // the next request tries again
		}
	}
	return records, older, complete
}

// fill reads until each partition knows its newest remaining record. It returns false if a limit comes first. The
// records of unfinished windows then stand for the newest ones.
func (s *search) fill(ctx context.Context, tails []*tail) bool {
	most := 2 * s.Limit
	for {
		var lacking []*tail
		var parts []*part
		for _, t := range tails {
			if t.lacks() {
				t.open()
				lacking, parts = append(lacking, t), append(parts, t.part)
			}
		}
		if len(lacking) == 0 {
			return true
		}
		if !s.mayRead(ctx) {
			for _, t := range lacking {
				t.newer = t.found
				t.end -= int64(len(t.found))
			}
			return false
		}
		s.readInTime(ctx, parts, most)
		for _, t := range lacking {
			s.kept -= t.close(most)
		}
	}
}

// latestOf returns the partition with the latest of the records that are not taken yet; nil if there is none.
func latestOf(tails []*tail) (latest *tail) {
	at := int64(math.MinInt64)
	for _, t := range tails {
		if n := len(t.newer); n > 0 && t.newer[n-1].TimestampMS >= at {
			latest, at = t, t.newer[n-1].TimestampMS
		}
	}
	return latest
}
