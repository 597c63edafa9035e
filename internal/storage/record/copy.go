package record

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// AppendGap appends empty batches for the offsets from from up to to. epoch is their leader epoch.
func AppendGap(dst []byte, from, to int64, epoch int32) []byte {
	for from < to {
		h := emptyHeader(from, from+min(to-from, maxOffsetDelta+1), epoch)
		dst, from = h.append(dst, nil), from+int64(h.lastOffsetDelta)+1
	}
	return dst
}

// emptyHeader describes an empty batch for the offsets from from up to to. Its timestamps are older than those of all
// records.
func emptyHeader(from, to int64, epoch int32) header {
	return header{
		baseOffset:      from,
		leaderEpoch:     epoch,
		lastOffsetDelta: int32(to - from - 1),
		firstTime:       math.MinInt64,
		maxTime:         math.MinInt64,
		producerID:      NoProducerID,
		producerEpoch:   NoProducerEpoch,
		baseSequence:    NoSequence,
	}
}

// append appends a batch with this header and these records, which are compressed already.
func (h header) append(dst, records []byte) []byte {
	at := len(dst)
	dst = append(append(dst, make([]byte, HeaderSize)...), records...)
	h.put(dst[at:])
	return dst
}

// AppendCopy appends a batch of another cluster in the form in which Chronik stores it. b has a checked CRC, and ends
// after offset from. The result covers the offsets of b from there on.
//
// Most batches stay as they are. Records before from are removed. Kafka's compaction also leaves batches whose last
// records are missing: such a batch ends with its last record here, and an empty batch covers the rest. That one has
// the producer's last sequences, unless it belongs to a transaction. Errors: ErrInvalidRecord, and those of Decompress.
func AppendCopy(dst []byte, b Batch, from int64) ([]byte, error) {
	from = max(from, b.BaseOffset())
	if from == b.BaseOffset() && int64(b.NumRecords()) > int64(b.LastOffsetDelta()) {
		return append(dst, b.b...), nil
	}
	rest, err := b.recordsFrom(from, nil)
	if err != nil {
		return nil, fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
	}
	if rest.n > 0 {
		if dst, err = rest.append(dst, b, from); err != nil {
			return nil, err
		}
	}
	if rest.next == b.NextOffset() {
		return dst, nil
	}
	h := emptyHeader(rest.next, b.NextOffset(), b.PartitionLeaderEpoch())
	if !b.IsTransactional() {
		h.producerID, h.producerEpoch, h.baseSequence = b.ProducerID(), b.ProducerEpoch(), b.sequenceAt(rest.next)
	}
	return h.append(dst, nil), nil
}

// remainder has the records of a batch from an offset on.
type remainder struct {
	records []byte // uncompressed, with deltas from that offset; nil if these are all records of the batch
	n       int32
	next    int64 // the offset after the last one
	maxTime int64
}

// recordsFrom also leaves out the records at the offsets of without, which ascend.
func (b Batch) recordsFrom(from int64, without []int64) (remainder, error) {
	rest := remainder{next: from, maxTime: math.MinInt64}
	d := decoder{b: b.b[HeaderSize:]}
	if b.Codec() != None && b.NumRecords() > 0 {
		var err error
		if d.b, err = Decompress(nil, d.b, b.Codec(), DefaultMaxDecompressed); err != nil {
			return rest, err
		}
	}
	var r Record
	last := int32(-1)
	for i := range b.NumRecords() {
		fields, ok := d.deltas(&r)
		if !ok || r.OffsetDelta <= last || r.OffsetDelta > b.LastOffsetDelta() {
			return rest, fmt.Errorf("%w: record %d of %d is malformed", ErrInvalidRecord, i, b.NumRecords())
		}
		last = r.OffsetDelta
		timeDelta := r.Timestamp
		b.locate(&r)
		if _, goes := slices.BinarySearch(without, r.Offset); goes || r.Offset < from {
			continue
		}
		rest.n, rest.next, rest.maxTime = rest.n+1, r.Offset+1, max(rest.maxTime, b.dateOf(r.Timestamp))
		if from > b.BaseOffset() || len(without) > 0 {
			rest.records = appendRecord(rest.records, timeDelta, r.Offset-from, fields)
		}
	}
	return rest, nil
}

// append appends the records as a batch that begins at from, and has the other fields of b.
func (r *remainder) append(dst []byte, b Batch, from int64) ([]byte, error) {
	records := r.records
	switch {
	case records == nil:
		records = b.b[HeaderSize:]
	case b.Codec() != None:
		var err error
		if records, err = Compress(nil, records, b.Codec()); err != nil {
			return nil, err
		}
	}
	return header{
		baseOffset:      from,
		leaderEpoch:     b.PartitionLeaderEpoch(),
		attributes:      uint16(b.Attributes()),
		lastOffsetDelta: int32(r.next - from - 1),
		firstTime:       b.FirstTimestamp(),
		maxTime:         r.maxTime,
		producerID:      b.ProducerID(),
		producerEpoch:   b.ProducerEpoch(),
		baseSequence:    b.sequenceAt(from),
		records:         r.n,
	}.append(dst, records), nil
}

// appendRecord appends a record with these deltas. fields are its bytes from the key on.
func appendRecord(dst []byte, timeDelta, offsetDelta int64, fields []byte) []byte {
	var deltas [1 + binary.MaxVarintLen64 + binary.MaxVarintLen32]byte // the first byte has the attributes
	n := 1 + binary.PutVarint(deltas[1:], timeDelta)
	n += binary.PutVarint(deltas[n:], offsetDelta)
	dst = binary.AppendVarint(dst, int64(n+len(fields)))
	return append(append(dst, deltas[:n]...), fields...)
}
