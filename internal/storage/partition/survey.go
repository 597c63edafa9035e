package partition

import (
	"context"
	"errors"
	"math"

	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// survey knows which records are superseded in a range of the log: [from, to).
type survey struct {
	keys     *keyTable
	from, to int64
	// plainTo is the offset of the range's first batch that belongs to a transaction; the largest int64 without one.
	plainTo int64
	batch   []surveyed // the records of the current batch
}

type surveyed struct {
	key    keySlot
	offset int64
}

var errTableFull = errors.New("the table of keys is full")

// readKeys surveys the records from offset from to offset to. If the table becomes full, the range ends there. Markers,
// aborted records and records without a key supersede nothing (rule S9), and neither do records that no client can
// read.
func readKeys(ctx context.Context, pin *segment.Pin, from, to, tableBytes int64, limit segment.Limit) (*survey, error) {
	s := &survey{keys: newKeyTable(from, tableBytes), from: from, to: to, plainTo: math.MaxInt64}
	if from >= to {
		return s, nil
	}
	err := pin.EachBatch(ctx, from, to, limit, func(b record.Batch, committed bool) error {
		if !committed || b.IsTransactional() {
			s.plainTo = min(s.plainTo, b.BaseOffset())
		}
		if !committed {
			return nil
		}
		return s.add(b)
	})
	if err != nil && !errors.Is(err, errTableFull) {
		return nil, err
	}
	return s, nil
}

// add adds the records of a committed batch that lie in the range: all, or none if one of them cannot be read.
func (s *survey) add(b record.Batch) error {
	s.batch = s.batch[:0]
	err := b.ForEachPlain(func(r record.Record) error {
		if r.Offset >= s.from && r.Offset < s.to && r.Key != nil {
			s.batch = append(s.batch, surveyed{s.keys.hashOf(r.Key), r.Offset})
		}
		return nil
	})
	if err != nil {
		return nil // no client can read them
	}
	for _, r := range s.batch {
		if !s.keys.put(r.key, r.offset) {
			s.to = r.offset
			return errTableFull
		}
	}
	return nil
}
