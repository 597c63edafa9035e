package record

import (
	"encoding/binary"
	"math"
)

// Sizes of the batches that a Joiner writes.
const (
	// joinedSize is the most bytes of records, uncompressed, that a batch gets from several batches.
	joinedSize = 64 << 10
	// copiedSize is the size from which a batch that loses no record is copied as it is.
	copiedSize = 16 << 10
	// maxOffsetDelta is the largest distance of two offsets in a batch.
	maxOffsetDelta = math.MaxInt32
)

// Joiner writes the records that stay from a sequence of stored batches into new batches. Offsets, timestamps, keys,
// values and headers stay. Producers and transactions do not: the new batches have none.
//
// Each new batch begins at the offset where the one before ended, and ends with its last record. So a missing record
// lies before the first record of a batch, or between its records. An empty batch covers missing records where no other
// can: at the end, and in front of a batch that is copied.
//
// Add, Skip and Copy take the batches in order, without a gap. Small batches of the same leader epoch, codec and
// timestamp type are joined. A batch is never divided, because small ones compress worse.
type Joiner struct {
	write  func(Batch) error
	next   int64 // the offset at which the next new batch begins
	seen   int64 // the offset after the current batch
	epoch  int32 // of the current batch
	before int32 // the epoch of the batch before it

	// pending are the records of the next new batch.
	pending struct {
		kind    batchKind
		buf     []byte // room for a header, then the records, uncompressed
		n       int32
		last    int64 // offset
		first   int64 // timestamp
		maxTime int64
	}
	stays    bitmap
	inflated []byte // the records of the current batch
	out      []byte // a new batch
	maxDelta int64  // maxOffsetDelta, but for tests
}

// batchKind has the fields that joined records share.
type batchKind struct {
	epoch      int32
	codec      Codec
	appendTime bool
	time       int64 // of all records, with appendTime
}

// NewJoiner returns a Joiner for the batches from offset base on. write gets each new batch, which is valid during the
// call.
func NewJoiner(base int64, write func(Batch) error) *Joiner {
	j := &Joiner{maxDelta: maxOffsetDelta}
	j.Reset(base, write)
	return j
}

// Reset makes j as new. It keeps its memory.
func (j *Joiner) Reset(base int64, write func(Batch) error) {
	j.write = write
	j.next = base
	j.seen = base
	j.epoch = 0
	j.before = 0
	j.pending.n = 0
}

// Add takes the records of b for which keep returns true, and those without a key. keep gets them without headers. A
// batch whose records cannot be read, because they decompress to more than is allowed, is copied.
func (j *Joiner) Add(b Batch, keep func(Record) bool) error {
	if err := j.take(b); err != nil {
		return err
	}
	body := b.b[HeaderSize:]
	if b.Codec() != None {
		var err error
		if body, err = Decompress(j.inflated[:0], body, b.Codec(), DefaultMaxDecompressed); err != nil {
			return j.copy(b)
		}
		j.inflated = body
	}
	n, size, ok := j.choose(b, body, keep)
	switch {
	case !ok:
		return j.copy(b)
	case n == 0:
		return nil
	case n == b.NumRecords() && b.Size() >= copiedSize && j.end() == b.BaseOffset():
		return j.copy(b)
	}
	kind := batchKind{epoch: b.PartitionLeaderEpoch(), codec: b.Codec(), appendTime: b.TimestampType() == LogAppendTime}
	if kind.appendTime {
		kind.time = b.MaxTimestamp()
	}
	if p := &j.pending; p.n > 0 && (p.kind != kind || len(p.buf)+size > HeaderSize+joinedSize) {
		if err := j.flush(); err != nil {
			return err
		}
	}
	j.pending.kind = kind
	j.join(b, body)
	return nil
}

// Skip takes no record of b.
func (j *Joiner) Skip(b Batch) error { return j.take(b) }

// Copy takes b with all its records, even if it is a marker, which keeps its producer.
func (j *Joiner) Copy(b Batch) error {
	if err := j.take(b); err != nil {
		return err
	}
	return j.copy(b)
}

// Close writes the remaining records, and covers the offsets up to the end of the last batch.
func (j *Joiner) Close() error {
	if err := j.flush(); err != nil {
		return err
	}
	return j.cover(j.seen, j.epoch)
}

// take notes that b is the current batch. It ends the new batch if b would reach beyond the largest offset delta.
func (j *Joiner) take(b Batch) error {
	if b.LastOffset()-j.next > j.maxDelta {
		if err := j.flush(); err != nil {
			return err
		}
		if b.LastOffset()-j.next > j.maxDelta {
			if err := j.cover(b.BaseOffset(), j.epoch); err != nil {
				return err
			}
		}
	}
	j.seen, j.before, j.epoch = b.NextOffset(), j.epoch, b.PartitionLeaderEpoch()
	return nil
}

// end is the offset after the last record taken so far.
func (j *Joiner) end() int64 {
	if j.pending.n > 0 {
		return j.pending.last + 1
	}
	return j.next
}

// choose asks keep for the records in body, and marks those that stay. It returns their number and about how many bytes
// they have; false if the records are malformed.
func (j *Joiner) choose(b Batch, body []byte, keep func(Record) bool) (n int32, size int, ok bool) {
	d := decoder{b: body}
	j.stays.reset()
	var r Record
	last := int32(-1)
	for range b.NumRecords() {
		before := d.at
		rest, ok := d.deltas(&r)
		if in := (decoder{b: rest}); !ok || !in.plain(&r) || r.OffsetDelta <= last ||
			r.OffsetDelta > b.LastOffsetDelta() {
			return 0, 0, false
		}
		last = r.OffsetDelta
		b.locate(&r)
		stays := r.Key == nil || keep(r)
		j.stays.add(stays)
		if stays {
			n++
			size += d.at - before
		}
	}
	return n, size, d.at == len(body)
}

// locate sets the offset and the timestamp of a record that has the deltas.
func (b Batch) locate(r *Record) {
	r.Offset = b.BaseOffset() + int64(r.OffsetDelta)
	r.Timestamp += b.FirstTimestamp()
	if b.TimestampType() == LogAppendTime {
		r.Timestamp = b.MaxTimestamp()
	}
}

// dateOf returns the timestamp of one of the batch's records, or else the date of the batch (DateUndated).
func (b Batch) dateOf(timestamp int64) int64 {
	if timestamp < 0 {
		return b.MaxTimestamp()
	}
	return timestamp
}

// join adds the marked records in body to the next new batch. choose has read them before.
func (j *Joiner) join(b Batch, body []byte) {
	p := &j.pending
	if p.n == 0 {
		p.buf = append(p.buf[:0], make([]byte, HeaderSize)...)
	}
	d := decoder{b: body}
	var r Record
	for i := range b.NumRecords() {
		rest, _ := d.deltas(&r)
		if !j.stays.has(int(i)) {
			continue
		}
		b.locate(&r)
		if p.n == 0 {
			p.first, p.maxTime = r.Timestamp, r.Timestamp
		}
		p.maxTime, p.last = max(p.maxTime, b.dateOf(r.Timestamp)), r.Offset
		p.buf = appendRecord(p.buf, r.Timestamp-p.first, r.Offset-j.next, rest)
		p.n++
	}
}

// flush writes the pending records as a batch.
func (j *Joiner) flush() error {
	p := &j.pending
	if p.n == 0 {
		return nil
	}
	out := p.buf
	if p.kind.codec != None {
		var err error
		if out, err = Compress(append(j.out[:0], p.buf[:HeaderSize]...), p.buf[HeaderSize:], p.kind.codec); err != nil {
			return err
		}
		j.out = out
	}
	attr := uint16(p.kind.codec)
	if p.kind.appendTime {
		attr |= attrLogAppendTime
	}
	header{
		baseOffset:      j.next,
		leaderEpoch:     p.kind.epoch,
		attributes:      attr,
		lastOffsetDelta: int32(p.last - j.next),
		firstTime:       p.first,
		maxTime:         p.maxTime,
		producerID:      NoProducerID,
		producerEpoch:   NoProducerEpoch,
		baseSequence:    NoSequence,
		records:         p.n,
	}.put(out)
	j.next, p.n = p.last+1, 0
	return j.write(Batch{out})
}

// copy writes b as it is, but without its transaction.
func (j *Joiner) copy(b Batch) error {
	if err := j.flush(); err != nil {
		return err
	}
	if err := j.cover(b.BaseOffset(), j.before); err != nil {
		return err
	}
	if b.IsTransactional() && !b.IsControl() {
		j.out = append(j.out[:0], b.b...)
		binary.BigEndian.PutUint16(j.out[offAttributes:], uint16(b.Attributes()&^attrTransactional))
		putProducer(j.out, NoProducerID, NoProducerEpoch, NoSequence)
		putCRC(j.out)
		b = Batch{j.out}
	}
	j.next = b.NextOffset()
	return j.write(b)
}

// cover writes an empty batch for the offsets up to to, if there are any. epoch is that of the last one.
func (j *Joiner) cover(to int64, epoch int32) error {
	if to == j.next {
		return nil
	}
	out := emptyHeader(j.next, to, epoch).append(nil, nil)
	j.next = to
	return j.write(Batch{out})
}

// bitmap has one bit for each record of a batch.
type bitmap struct {
	words []uint64
	n     int
}

func (m *bitmap) reset() { m.words, m.n = m.words[:0], 0 }

func (m *bitmap) add(bit bool) {
	if m.n%64 == 0 {
		m.words = append(m.words, 0)
	}
	if bit {
		m.words[m.n/64] |= 1 << (m.n % 64)
	}
	m.n++
}

func (m *bitmap) has(i int) bool { return m.words[i/64]>>(i%64)&1 == 1 }
