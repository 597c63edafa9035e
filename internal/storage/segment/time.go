package segment

import (
	"cmp"
	"errors"
	"io"
	"slices"

	"chronik/internal/storage/record"
)

// RecordAt is the place of a record in the log and in time.
type RecordAt struct{ Offset, Timestamp int64 }

// OffsetForTimestamp finds the first record, in order of offset, whose timestamp is ts or later, among those from the
// log's start to limit (exclusive). It waits for remote segments.
func (l *Log) OffsetForTimestamp(ts, limit int64) (r RecordAt, ok bool, err error) {
	err = l.withList(func(list []listed) error {
		r, ok, err = l.offsetForTimestamp(list, ts, limit)
		return err
	})
	return r, ok, err
}

func (l *Log) offsetForTimestamp(list []listed, ts, limit int64) (r RecordAt, ok bool, err error) {
	for _, s := range list {
		p := s.pub.Load()
		if p.size == 0 || p.maxTime < ts || p.next <= l.start.Load() || s.base >= limit {
			continue
		}
		err := l.withAnyCopy(s.segment, true, func(f source, p *published, x index) error {
			from := findTimestamp(x.entries, ts)
			if first, _ := findOffset(x.entries, l.start.Load(), p.size); first.pos > from.pos {
				from = first
			}
			var err error
			r, ok, err = l.searchTimestamp(f, s.segment, p, from, ts, limit)
			return err
		})
		if err != nil && !(errors.Is(err, ErrOutOfRange) && s.dropped.Load()) {
			return RecordAt{}, false, err
		}
		if ok && err == nil {
			return r, true, nil
		}
	}
	return RecordAt{}, false, nil
}

// searchTimestamp looks at the batches from e on, and into those that are late enough.
func (l *Log) searchTimestamp(
	f source, s *segment, p *published, e entry, ts, limit int64,
) (first RecordAt, ok bool, err error) {
	err = l.scanTimestamps(f, s, p, e, limit, func(b record.Batch) bool { return b.MaxTimestamp() >= ts },
		func(r RecordAt) (enough bool) {
			if r.Timestamp >= ts {
				first, ok = r, true
			}
			return ok
		})
	return first, ok, err
}

// scanTimestamps steps through the batches from e on, and calls fn with each record of those that match, from the log's
// start to limit, until fn has enough. It checks the CRC also of batches that do not match, because corruption could hide
// their records.
func (l *Log) scanTimestamps(
	f source, s *segment, p *published, e entry, limit int64, match func(record.Batch) bool,
	fn func(RecordAt) (enough bool),
) error {
	start := l.start.Load()
	sc := newScanner(f, s.where(), e.pos, p.size, e.offset, 64<<10)
	for enough := false; !enough; {
		switch err := sc.next(); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case sc.h.BaseOffset() >= limit:
			return nil
		}
		if err := sc.whole(); err != nil {
			return err
		}
		enough = sc.h.NextOffset() > start && match(sc.h) && eachTimestamp(sc.h, start, limit, fn)
	}
	return nil
}

// eachTimestamp calls fn with each record of the batch from start to limit, until fn has
// enough. The batch's CRC is right, so a record that cannot be read (it may decompress to more than is allowed) was
// written like that and is no corruption. Then fn gets the values of the whole batch from its header.
//
// If the header has the date of records without a timestamp (record.DateUndated), fn gets the first of them with that
// date. Otherwise a search would read all such batches.
func eachTimestamp(b record.Batch, start, limit int64, fn func(RecordAt) (enough bool)) (enough bool) {
	tell := func(offset, timestamp int64) bool {
		return offset >= start && offset < limit && fn(RecordAt{offset, timestamp})
	}
	undated, newest := int64(-1), record.NoTimestamp
	err := b.ForEach(func(r record.Record) error {
		newest = max(newest, r.Timestamp)
		if undated < 0 && r.Timestamp < 0 && r.Offset >= start {
			undated = r.Offset
		}
		if tell(r.Offset, r.Timestamp) {
			return errStop
		}
		return nil
	})
	switch {
	case errors.Is(err, errStop):
		return true
	case err == nil:
		return undated >= 0 && newest < b.MaxTimestamp() && tell(undated, b.MaxTimestamp())
	}
	return tell(max(b.BaseOffset(), start), b.MaxTimestamp())
}

// MaxTimestamp finds the first record with the largest timestamp, among those
// from the log's start to limit (exclusive).
func (l *Log) MaxTimestamp(limit int64) (top RecordAt, ok bool, err error) {
	err = l.withList(func(list []listed) error {
		top, ok, err = l.maxTimestamp(list, limit)
		return err
	})
	return top, ok, err
}

func (l *Log) maxTimestamp(list []listed, limit int64) (top RecordAt, ok bool, err error) {
	for _, s := range l.latest(list, limit) {
		if ok && !(RecordAt{s.base, s.pub.Load().maxTime}).above(top) {
			continue
		}
		r, found, err := l.maxOf(s, limit)
		if err != nil && !(errors.Is(err, ErrOutOfRange) && s.dropped.Load()) {
			return RecordAt{}, false, err
		}
		if err == nil && found && (!ok || r.above(top)) {
			top, ok = r, true
		}
	}
	return top, ok, nil
}

// above reports whether r has a larger timestamp than o, or the same and a lower offset.
func (r RecordAt) above(o RecordAt) bool {
	return r.Timestamp > o.Timestamp || (r.Timestamp == o.Timestamp && r.Offset < o.Offset)
}

// latest lists the segments with offsets from the log's start to limit, those with the largest timestamps first. Most
// often the first has the largest of all: only the log's first and last segment may have it out of bounds.
func (l *Log) latest(list []listed, limit int64) []*segment {
	var out []*segment
	for _, s := range list {
		if p := s.pub.Load(); p.size > 0 && p.next > l.start.Load() && s.base < limit {
			out = append(out, s.segment)
		}
	}
	slices.SortStableFunc(out, func(a, b *segment) int {
		return cmp.Compare(b.pub.Load().maxTime, a.pub.Load().maxTime)
	})
	return out
}

// maxOf is MaxTimestamp of one segment. Its index knows the largest timestamp in front of limit, but for a few batches.
// That is a record's, unless the record lies before the log's start: only then all that is in bounds is looked through.
func (l *Log) maxOf(s *segment, limit int64) (top RecordAt, ok bool, err error) {
	err = l.withAnyCopy(s, true, func(f source, p *published, x index) error {
		top, ok = RecordAt{}, false
		scan := func(from entry) error {
			later := func(b record.Batch) bool { return !ok || b.MaxTimestamp() > top.Timestamp }
			return l.scanTimestamps(f, s, p, from, limit, later, func(r RecordAt) (enough bool) {
				if !ok || r.Timestamp > top.Timestamp {
					top, ok = r, true
				}
				return false
			})
		}
		end, _ := findOffset(x.entries, limit, p.size)
		if err := scan(end); err != nil || (ok && top.Timestamp > end.maxBefore) {
			return err
		}
		top, ok, err = l.searchTimestamp(f, s, p, findTimestamp(x.entries, end.maxBefore), end.maxBefore, limit)
		if ok || err != nil {
			return err
		}
		begin, _ := findOffset(x.entries, max(l.start.Load(), s.base), p.size)
		return scan(begin)
	})
	return top, ok, err
}
