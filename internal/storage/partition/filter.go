package partition

import (
	"bytes"
	"math"

	"chronik/internal/base/bytepool"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// Token names an erasure, together with all earlier ones of its topic. 0 names none. Package erasure has the rules.
type Token uint64

// Erasures has the erasures of one partition. Each method returns nil if it finds none. Any goroutine may call them.
type Erasures interface {
	// After returns those that follow a token. These are all if the token is unknown. Each fetch calls it.
	After(done Token) *Filter
	// Between is After without those that follow last.
	Between(done, last Token) *Filter
	// Recent returns those for whose records a copy may still be on its way.
	Recent() *Filter
}

type noErasures struct{}

func (noErasures) After(Token) *Filter          { return nil }
func (noErasures) Between(Token, Token) *Filter { return nil }
func (noErasures) Recent() *Filter              { return nil }

// Filter chooses the records of some erasures in one partition. It is immutable.
type Filter struct {
	// IDs are those of the erasures, and Token that of the last one.
	IDs   []string
	Token Token
	// The records lie in [From, To). To is the largest int64 in a dead-letter topic.
	From, To int64
	// Copies is true if redriven records may lie behind To.
	Copies bool
	// Match returns the position in IDs of the erasure that removes a record, or -1. epoch is that of its batch.
	Match func(r record.Record, epoch int32) int
}

// offsets returns those of the records in b that go: the ones below start, and the ones that f chooses. f may be nil.
func (f *Filter) offsets(b record.Batch, start int64) ([]int64, error) {
	if b.BaseOffset() >= start && !f.reaches(b.BaseOffset(), b.NextOffset()) {
		return nil, nil
	}
	return b.Offsets(func(r record.Record) bool {
		return r.Offset < start || (f != nil && f.Match(r, b.PartitionLeaderEpoch()) >= 0)
	})
}

// reaches reports whether f may choose a record in [from, to). f may be nil.
func (f *Filter) reaches(from, to int64) bool {
	return f != nil && to > f.From && (from < f.To || f.Copies)
}

// hide takes the chosen records out of the result of a read. A batch that cannot be read stays, because its consumers
// would otherwise stop for good. The erasure names it, and does not end.
func (f *Filter) hide(read *segment.Batches) error {
	var shown, parts []byte
	passed := 0 // the bytes before the first batch that loses a record
	err := record.EachBatch(read.Data, func(b record.Batch) (err error) {
		offsets, _ := f.offsets(b, 0)
		if shown == nil && len(offsets) == 0 {
			passed += b.Size()
			return nil
		}
		if shown == nil {
			shown = bytes.Clone(read.Data[:passed])
		}
		if parts, err = record.AppendWithout(parts[:0], b, offsets); err != nil {
			return err
		}
		return record.EachBatch(parts, func(part record.Batch) error {
			if part.NumRecords() > 0 { // rule S11
				shown = append(shown, part.Bytes()...)
			}
			return nil
		})
	})
	switch {
	case err != nil:
		read.Release()
	case shown != nil:
		bytepool.Put(read.Buffer)
		read.Data, read.Buffer = shown, nil
	}
	return err
}

// hasCopy reports whether a batch that is about to be appended has the copy of a chosen record. f may be nil.
func (f *Filter) hasCopy(b record.Batch) bool {
	if f == nil || !f.Copies {
		return false
	}
	// No original has this epoch. A batch that cannot be read has no copy, because the node has not made it.
	offsets, _ := b.Offsets(func(r record.Record) bool { return f.Match(r, math.MaxInt32) >= 0 })
	return len(offsets) > 0
}
