package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"chronik/internal/base/param"
	"chronik/internal/storage/record"
)

// tail reads a partition backwards. A fetch only reads forwards, so it asks for a window of offsets that ends where the
// last one began. A window is used only if the response has all of it.
//
//	first          cursor.next   cursor.end         last
//	  │   not read     │  window    │      read       │
type tail struct {
	first, last int64
	// step is the size of the next window.
	step int64
	// dense is the offset at which the response ended for the last window that was too large.
	dense int64
	// most is the number of records that the partition keeps from one window.
	most int
	// reached is the time of the record that was read last. The remaining ones count as older.
	reached int64
}

// notReached is the time of a partition of which no record was read.
const notReached = math.MaxInt64

// beginAtEnds narrows each partition to the offsets between From and Next or Before.
func (s *scan) beginAtEnds(ctx context.Context) error {
	before := param.Position{Name: "latest"}
	if s.Before != nil {
		before = *s.Before
	}
	lows, lowErr := s.since(ctx, s.From)
	highs, highErr := s.since(ctx, before)
	if err := cmp.Or(lowErr, highErr); err != nil {
		return err
	}
	s.out.Ends = param.Offsets{}
	if s.Next == nil {
		s.out.Warnings = s.warningsAboutStart()
	}
	reached, swapped, fills := false, false, false
	for _, p := range s.parts {
		low, _ := lows.Lookup(s.Topic, p.id)
		high, _ := highs.Lookup(s.Topic, p.id)
		p.err = cmp.Or(p.err, low.Err, high.Err)
		if p.err != nil {
			p.end = unknownEnd
		}
		s.out.Ends[p.id] = p.end
		start, end := p.next, p.end
		p.next, _ = s.From.In(start, low.Offset, end)
		at, inside := before.In(start, high.Offset, end)
		reached = reached || inside
		swapped = swapped || at < p.next
		fills = fills || p.next < at
		if p.err == nil {
			p.end = min(p.end, at)
		}
		if at, continued := s.Next[p.id]; continued {
			p.end = min(p.end, at)
		}
	}
	switch {
	case s.Next != nil || s.Before == nil:
	case !reached:
		s.out.Warnings = append(s.out.Warnings, fmt.Sprintf("The offset %d is beyond the end of each partition, so "+
			"the search begins at the ends. A time looks like 2026-12-24T18:00:00Z.", before.Offset))
	case swapped && !fills:
		s.out.Warnings = append(s.out.Warnings, `The range is empty, because "from" is later than "before".`)
	case !before.Time.IsZero():
		s.warnOfLate(ctx)
	}
	return nil
}

// newest returns the last wanted records of the partitions, the newest first. Within a partition the offsets give the
// order, and between partitions the ranks. It leaves out the offsets before next of each partition.
func (s *scan) newest(ctx context.Context) []Match {
	for _, p := range s.parts {
		most := min(s.Limit, max(2, 2*s.Limit/len(s.parts)))
		p.tail = &tail{
			first: p.next, last: p.end, step: int64(most) + 1, dense: math.MaxInt64, most: most, reached: notReached,
		}
	}
	records := s.merge(ctx)
	if len(s.parts) == 1 || len(records) == 0 || s.out.Partial {
		return records
	}
	return s.withHidden(ctx, records)
}

// readOlder reads the next window of each of the partitions.
func (s *scan) readOlder(ctx context.Context, parts []*cursor) {
	for _, p := range parts {
		p.next = max(p.tail.first, p.end-p.tail.step)
	}
	s.readInTime(ctx, parts, 0)
	for _, p := range parts {
		p.rerank()
	}
}

// merge takes a page from the records of the partitions, and reads as many as it needs.
func (s *scan) merge(ctx context.Context) []Match {
	records := []Match{}
	for len(records) < s.Limit {
		latest := s.latestFound()
		lacking := s.mayBeNewer(latest)
		switch {
		case len(lacking) > 0 && s.mayRead(ctx):
			s.readOlder(ctx, lacking)
			continue
		case len(lacking) == 0 || s.out.Partial:
		case !s.Newest: // there is no next page
			s.out.Partial = true
		case len(records) == 0 && (lacking[0].tail.reached == notReached || s.kept >= maxKept):
			s.out.Partial = latest != nil // the next page would get no further
		default:
			return records
		}
		if latest == nil {
			break
		}
		records = append(records, latest.found[0])
		latest.found = latest.found[1:]
	}
	return records
}

// latest is newest for a search that goes on at the ends. older is the number of offsets that it has left out.
func (s *scan) latest(ctx context.Context) (records []Match, older int64) {
	records = s.newest(ctx)
	for _, p := range s.parts {
		t := p.tail
		if p.err == nil {
			older += int64(len(p.found)) + max(0, p.end-t.first)
		}
		p.found, p.tail = nil, nil
		p.next = max(t.first, t.last)
		p.end = t.last
		if p.err != nil && s.Live {
			p.next = t.first // the next request tries again
		}
	}
	return records, older
}

// latestFound returns the partition with the latest of the records that were found; nil if there is none.
func (s *scan) latestFound() (latest *cursor) {
	for _, p := range s.parts {
		if len(p.found) > 0 && (latest == nil || p.found[0].rank >= latest.found[0].rank) {
			latest = p
		}
	}
	return latest
}

// mayBeNewer returns the partitions whose next wanted record is unknown, and may come before that of latest. Those that
// have read the least come first.
func (s *scan) mayBeNewer(latest *cursor) []*cursor {
	lacking := s.empty()
	if latest != nil {
		at := latest.found[0].rank
		lacking = slices.DeleteFunc(lacking, func(p *cursor) bool {
			return cmp.Or(cmp.Compare(p.tail.reached, at), cmp.Compare(p.id, latest.id)) < 0
		})
	}
	slices.SortStableFunc(lacking, func(a, b *cursor) int { return cmp.Compare(b.tail.reached, a.tail.reached) })
	return lacking
}

// window is a response for the offsets from cursor.next to cursor.end.
type window struct {
	// batches are those with records before the end. txns has the transaction of each, or nil.
	batches []record.Batch
	txns    []*Txn
	// from and to are the offsets that the response covers.
	from, to int64
	// bytes is the size of the batches before the end, and largest is that of the largest one.
	bytes, largest int
}

func windowOf(p *cursor, b []byte) (window, error) {
	w, open := window{from: p.next, to: p.next}, Txns{}
	in := &batches{rest: b}
	for h := range in.all {
		w.to = h.NextOffset()
		open.endAt(h)
		if h.BaseOffset() >= p.end {
			continue
		}
		w.from = min(w.from, h.BaseOffset())
		w.bytes += h.Size()
		w.largest = max(w.largest, h.Size())
		if h.IsControl() || h.NumRecords() == 0 {
			continue
		}
		var txn *Txn
		if h.IsTransactional() {
			txn = open.Of(p.id, h.ProducerID(), max(h.BaseOffset(), p.tail.first))
		}
		w.batches = append(w.batches, h)
		w.txns = append(w.txns, txn)
	}
	return w, in.err
}

// resize chooses the size of the next window. Compaction can leave many offsets without records. The windows grow over
// such a gap, and halve it if they have already met the records before it.
func (t *tail) resize(w *window, end int64) {
	size := float64(min(w.to, end) - w.from)
	fitting := size * 0.9 * float64(fetchPartitionBytes-w.largest) / float64(max(1, w.bytes))
	switch {
	case w.to < end:
		t.dense = w.to
		size = min(fitting, float64(end-w.to))
	case len(w.batches) > 0:
		size = fitting
	case t.dense < w.from:
		size = max(min(size, fitting), float64(w.from-t.dense)/2)
	default:
		size = min(4*size, fitting)
	}
	t.step = int64(max(1, min(size, 1<<52)))
}

// keepOlder adds the wanted records of a window to the partition, the newest first.
func (s *scan) keepOlder(ctx context.Context, p *cursor, b []byte) error {
	w, err := windowOf(p, b)
	if err != nil || w.to == p.next {
		return err
	}
	t := p.tail
	t.resize(&w, p.end)
	if w.to < p.end {
		return nil
	}
	for i, h := range slices.Backward(w.batches) {
		err := h.Backward(func(r record.Record) error {
			if r.Offset >= p.end || r.Offset < t.first {
				return nil
			}
			if len(p.found) >= t.most {
				t.most = min(s.Limit, 2*t.most)
				return errEnough
			}
			if s.kept >= maxKept || s.late {
				return errEnough
			}
			s.current = r
			wanted, err := s.wants(ctx, p, &s.current)
			if err != nil {
				return errEnough // the context has ended, and the next search begins with this record
			}
			p.end = r.Offset
			t.reached = min(r.Timestamp, notReached-1)
			if wanted {
				found := s.copyOf(ctx, p.id, &s.current)
				found.txn = w.txns[i]
				p.found = append(p.found, found)
			}
			return nil
		})
		if errors.Is(err, errEnough) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	p.end = max(t.first, w.from)
	return nil
}
