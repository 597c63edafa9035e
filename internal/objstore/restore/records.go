package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sort"

	"chronik/internal/objstore/layout"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// errGap reports records that are missing between two batches of a backup.
var errGap = errors.New("records are missing")

// Records reads the records of an archived partition for a copy. The copy has no transactions, so the records of those
// that were aborted, or open when the backup was taken, are left out.
type Records struct {
	from *layout.Cluster
	m    *layout.Manifest
	// The partition has the offsets from start to before next.
	start, next int64
	segments    []segment.Info
	// leftOut has the transactions that are left out, by producer, in the order of the log.
	leftOut map[int64][]span

	// Dense: each offset has a record of the copy.
	Dense bool
	// Count is the number of records of the copy.
	Count int64
	// LeftOut is the number of records that are left out.
	LeftOut int64
}

// span is a transaction: its batches have offsets from first to before end.
type span struct{ first, end int64 }

// ReadRecords opens a backup. If the partition had transactions, it reads all segments to find their outcomes.
func ReadRecords(ctx context.Context, from *layout.Cluster, m *layout.Manifest) (*Records, error) {
	r := &Records{from: from, m: m, leftOut: map[int64][]span{}}
	blob, err := from.State(ctx, m)
	var st partition.State
	if err == nil {
		st, err = partition.ReadState(blob)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.Name, err)
	}
	r.start, r.next, r.segments = st.LogStartOffset, st.NextOffset, st.Segments
	if r.Dense = partition.Dense(blob); r.Dense {
		r.Count = r.next - r.start
		return r, nil
	}
	return r, r.findOutcomes(ctx)
}

// openTxn is a transaction whose marker has not come yet.
type openTxn struct{ first, records int64 }

// findOutcomes reads all batches and fills leftOut and the counts.
func (r *Records) findOutcomes(ctx context.Context) error {
	open := map[int64]openTxn{}
	leaveOut := func(producer int64, t openTxn, end int64) {
		r.leftOut[producer] = append(r.leftOut[producer], span{t.first, end})
		r.LeftOut += t.records
	}
	err := r.eachBatch(ctx, func(b record.Batch) error {
		id := b.ProducerID()
		t, known := open[id]
		switch {
		case b.IsControl():
			marker, ok := b.Marker()
			switch {
			case !ok:
				return fmt.Errorf("the control batch at offset %d is no marker", b.BaseOffset())
			case marker.Commit:
				r.Count += t.records
			case known:
				leaveOut(id, t, b.BaseOffset())
			}
			delete(open, id)
		case b.IsTransactional():
			if !known {
				t.first = b.BaseOffset()
			}
			t.records += r.recordsOf(b)
			open[id] = t
		default:
			r.Count += r.recordsOf(b)
		}
		return nil
	})
	for id, t := range open {
		leaveOut(id, t, math.MaxInt64)
	}
	return err
}

// recordsOf returns the number of records in a batch that are not before the first offset. A compacted batch has fewer
// records than offsets.
func (r *Records) recordsOf(b record.Batch) int64 {
	if b.BaseOffset() >= r.start {
		return int64(b.NumRecords())
	}
	n := int64(0)
	err := b.ForEach(func(rec record.Record) error {
		if rec.Offset >= r.start {
			n++
		}
		return nil
	})
	if err != nil {
		return int64(b.NumRecords()) // Each returns the same error
	}
	return n
}

// Each calls do for the records of the copy, in order. A record is valid until do returns. Each checks that no offset
// is missing.
func (r *Records) Each(ctx context.Context, do func(record.Record) error) error {
	return r.eachBatch(ctx, func(b record.Batch) error {
		if b.IsControl() || r.leavesOut(b) {
			return nil
		}
		return b.ForEach(func(rec record.Record) error {
			if rec.Offset < r.start {
				return nil
			}
			return do(rec)
		})
	})
}

// leavesOut reports whether a batch belongs to a transaction that is left out.
func (r *Records) leavesOut(b record.Batch) bool {
	if !b.IsTransactional() {
		return false
	}
	spans := r.leftOut[b.ProducerID()]
	i := sort.Search(len(spans), func(i int) bool { return spans[i].end > b.BaseOffset() })
	return i < len(spans) && spans[i].first <= b.BaseOffset()
}

// eachBatch calls do for the batches with offsets from the start on. A batch is valid until do returns.
func (r *Records) eachBatch(ctx context.Context, do func(record.Batch) error) error {
	next := r.start
	for _, i := range r.segments {
		if i.NextOffset <= next {
			continue
		}
		file, err := r.open(ctx, i)
		if err != nil {
			return err
		}
		if next, err = segmentBatches(file, next, do); err != nil {
			return fmt.Errorf("%s: %s: %w", r.m.Name, i.Name(), err)
		}
	}
	if next < r.next {
		return fmt.Errorf("%s: %w: it ends at offset %d, not %d", r.m.Name, errGap, next, r.next)
	}
	return nil
}

// open returns the bytes of a segment. A remote one is not among the files of the backup.
func (r *Records) open(ctx context.Context, i segment.Info) (io.Reader, error) {
	if i.IsRemote() {
		return r.from.OpenSegment(ctx, r.m.RaftGroup, i), nil
	}
	file, err := r.from.Open(ctx, r.m, i.Name())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errGap, err)
	}
	return file, nil
}

// segmentBatches calls do for the batches of a segment that end behind offset next. It returns the offset after the
// last.
func segmentBatches(r io.Reader, next int64, do func(record.Batch) error) (int64, error) {
	var buf []byte
	for {
		b, err := readBatch(r, buf)
		if errors.Is(err, io.EOF) {
			return next, nil
		}
		if err != nil {
			return next, err
		}
		buf = b.Bytes()
		if b.NextOffset() <= next {
			continue
		}
		if b.BaseOffset() > next {
			return next, fmt.Errorf("%w: offsets %d to %d", errGap, next, b.BaseOffset()-1)
		}
		next = b.NextOffset()
		if err := do(b); err != nil {
			return next, err
		}
	}
}

// readBatch reads the next batch into buf, or into a larger buffer. It returns io.EOF at the end.
func readBatch(r io.Reader, buf []byte) (record.Batch, error) {
	buf = slices.Grow(buf[:0], record.HeaderSize)[:record.HeaderSize]
	if _, err := io.ReadFull(r, buf); err != nil {
		return record.Batch{}, err
	}
	h, err := record.Header(buf)
	if err != nil {
		return record.Batch{}, err
	}
	size := h.Size()
	buf = slices.Grow(buf, max(0, size-len(buf)))[:size]
	if _, err := io.ReadFull(r, buf[record.HeaderSize:]); err != nil {
		return record.Batch{}, errors.Join(io.ErrUnexpectedEOF, err)
	}
	b, _, err := record.ParseBatch(buf)
	return b, err
}
