package record

import (
	"fmt"
	"math"
)

// placeholderProducer is the producer of a placeholder. No cluster gives out this id.
const placeholderProducer = math.MaxInt64

// Offsets returns the offsets of the records of b for which chosen returns true. A control batch has none. Errors:
// ErrInvalidRecord, and those of Decompress.
func (b Batch) Offsets(chosen func(Record) bool) (offsets []int64, err error) {
	if b.IsControl() || b.NumRecords() == 0 {
		return nil, nil
	}
	err = b.ForEach(func(r Record) error {
		if chosen(r) {
			offsets = append(offsets, r.Offset)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("the batch at offset %d cannot be read: %w", b.BaseOffset(), err)
	}
	return offsets, nil
}

// AppendWithout appends batches that cover the offsets of b, and have its records but those at some ascending offsets.
// The other records keep their offsets, timestamps, producer, sequences and transaction.
//
// If the last record goes, a placeholder takes its offset: the commit marker of a producer without records. Clients
// skip it like any marker. Without it, they would never reach the end of a log whose last record is gone.
func AppendWithout(dst []byte, b Batch, offsets []int64) ([]byte, error) {
	if len(offsets) == 0 {
		return append(dst, b.b...), nil
	}
	rest, err := b.recordsFrom(b.BaseOffset(), offsets)
	if err == nil && rest.n > 0 {
		dst, err = rest.append(dst, b, b.BaseOffset())
	}
	if err != nil || rest.next == b.NextOffset() {
		return dst, err
	}

	last, epoch := b.LastOffset(), b.PartitionLeaderEpoch()
	placeholder := EndMarker(Marker{
		ProducerID: placeholderProducer, Commit: true, First: last, Timestamp: b.MaxTimestamp(),
	})
	Stamp(placeholder, last, epoch)
	return append(AppendGap(dst, rest.next, last, epoch), placeholder...), nil
}

// EachBatch calls fn with each of some whole batches, and returns its first error.
func EachBatch(batches []byte, fn func(Batch) error) error {
	for len(batches) > 0 {
		b, err := Header(batches)
		if err == nil {
			err = fn(b)
		}
		if err != nil {
			return err
		}
		batches = batches[b.Size():]
	}
	return nil
}
