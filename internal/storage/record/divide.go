package record

import (
	"fmt"
	"iter"
	"slices"
)

// Divided is a batch from which smaller batches can be taken without further decompression. It has its own memory.
type Divided struct {
	head    header
	records []byte  // uncompressed
	deltas  []int32 // the offset delta of each record
	starts  []int32 // the place of each record in records, and their end
}

// Divide finds the records of a batch. limit bounds their uncompressed bytes, and is below 2 GiB. Errors:
// ErrInvalidRecord, and those of Decompress.
func Divide(b Batch, limit int) (*Divided, error) { return DivideInto(&Divided{}, b, limit) }

// DivideInto is Divide with the memory of old, which must not be used afterwards.
func DivideInto(old *Divided, b Batch, limit int) (*Divided, error) {
	records, err := Decompress(old.records[:0], b.b[HeaderSize:], b.Codec(), limit)
	if err != nil {
		return nil, err
	}
	d := &Divided{records: records, deltas: old.deltas[:0], starts: append(old.starts[:0], 0), head: header{
		baseOffset:    b.BaseOffset(),
		leaderEpoch:   b.PartitionLeaderEpoch(),
		attributes:    uint16(b.Attributes() &^ attrCodecMask),
		firstTime:     b.FirstTimestamp(),
		maxTime:       b.MaxTimestamp(),
		producerID:    b.ProducerID(),
		producerEpoch: b.ProducerEpoch(),
		baseSequence:  b.BaseSequence(),
	}}
	in, last := decoder{b: records}, int32(-1)
	var r Record
	for i := range b.NumRecords() {
		_, ok := in.deltas(&r)
		if !ok || r.OffsetDelta <= last || r.OffsetDelta > b.LastOffsetDelta() {
			return nil, fmt.Errorf("%w: record %d of %d is malformed", ErrInvalidRecord, i, b.NumRecords())
		}
		last = r.OffsetDelta
		d.deltas, d.starts = append(d.deltas, last), append(d.starts, int32(in.at))
	}
	return d, nil
}

// Memory returns the bytes that d takes.
func (d *Divided) Memory() int { return cap(d.records) + 4*cap(d.deltas) + 4*cap(d.starts) }

// Part is neighbouring records of a Divided.
type Part struct {
	of         *Divided
	first, end int // in of.deltas
}

// Part returns up to n records from an offset on, which is below the end of the batch. ok is false if there is none.
func (d *Divided) Part(from, n int64) (p Part, ok bool) {
	first, _ := slices.BinarySearch(d.deltas, int32(max(0, from-d.head.baseOffset)))
	end := first + int(min(n, int64(len(d.deltas)-first)))
	return Part{d, first, end}, first < end
}

// Offsets returns the offsets of the records. Compaction may have left gaps between them.
func (p Part) Offsets() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for _, delta := range p.of.deltas[p.first:p.end] {
			if !yield(p.of.head.baseOffset + int64(delta)) {
				return
			}
		}
	}
}

// Size returns the bytes that Append appends.
func (p Part) Size() int { return HeaderSize + int(p.of.starts[p.end]-p.of.starts[p.first]) }

// Append appends the records as an uncompressed batch. It has the base offset and the base timestamp of the whole
// batch, as if compaction had removed the other records. So the bytes of the records stay as they are.
func (p Part) Append(dst []byte) []byte {
	h := p.of.head
	h.records, h.lastOffsetDelta = int32(p.end-p.first), p.of.deltas[p.end-1]
	return h.append(dst, p.of.records[p.of.starts[p.first]:p.of.starts[p.end]])
}

// Pick returns the records with these offsets as an uncompressed batch, in the form of Part.Append, or nil without any.
// The offsets ascend, and lie in the batch. Pick stops before a record that would take the batch beyond limit bytes,
// unless that is the first one. It has then passed n of the offsets, and missing are those of them without a record.
func (d *Divided) Pick(offsets []int64, limit int) (batch []byte, n int, missing []int64) {
	h, size := d.head, HeaderSize
	picked := make([][]byte, 0, len(offsets))
	for ; n < len(offsets); n++ {
		i, found := slices.BinarySearch(d.deltas, int32(offsets[n]-h.baseOffset))
		if !found {
			missing = append(missing, offsets[n])
			continue
		}
		one := d.records[d.starts[i]:d.starts[i+1]]
		size += len(one)
		if size > limit && len(picked) > 0 {
			break
		}
		picked, h.lastOffsetDelta = append(picked, one), d.deltas[i]
	}
	if len(picked) == 0 {
		return nil, n, missing
	}
	h.records = int32(len(picked))
	return h.append(nil, slices.Concat(picked...)), n, missing
}
