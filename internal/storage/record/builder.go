package record

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// Builder collects records and builds one batch of them. The zero value builds
// an uncompressed batch without a producer. Build may be called again with another Codec.
type Builder struct {
	Codec         Codec
	Tight         bool // use CompressTightly
	BaseOffset    int64
	Transactional bool
	Control       bool

	producer      bool
	producerID    int64
	producerEpoch int16
	baseSequence  int32

	body     []byte // the records, uncompressed
	scratch  []byte
	n        int32
	first    int64 // the first record's timestamp
	maxTime  int64
	tooLarge bool
}

// SetProducer sets the idempotent producer of the batch.
func (b *Builder) SetProducer(id int64, epoch int16, baseSequence int32) {
	b.producer = true
	b.producerID = id
	b.producerEpoch = epoch
	b.baseSequence = baseSequence
}

// Append adds a record with the next offset. It copies Key, Value and Headers; Offset and OffsetDelta are ignored.
func (b *Builder) Append(r Record) {
	if b.n == math.MaxInt32 || len(r.Key) > math.MaxInt32/4 || len(r.Value) > math.MaxInt32/4 {
		b.tooLarge = true
		return
	}
	if b.n == 0 {
		b.first, b.maxTime = r.Timestamp, r.Timestamp
	}
	b.maxTime = max(b.maxTime, r.Timestamp)
	s := append(b.scratch[:0], 0) // attributes
	s = binary.AppendVarint(s, r.Timestamp-b.first)
	s = binary.AppendVarint(s, int64(b.n))
	s = appendBytes(s, r.Key)
	s = appendBytes(s, r.Value)
	s = binary.AppendVarint(s, int64(len(r.Headers)))
	for _, h := range r.Headers {
		s = binary.AppendVarint(s, int64(len(h.Key)))
		s = append(s, h.Key...)
		s = appendBytes(s, h.Value)
	}
	b.scratch = s
	b.body = append(binary.AppendVarint(b.body, int64(len(s))), s...)
	b.n++
}

func appendBytes(dst, b []byte) []byte {
	if b == nil {
		return binary.AppendVarint(dst, -1)
	}
	return append(binary.AppendVarint(dst, int64(len(b))), b...)
}

// Len is the number of records so far.
func (b *Builder) Len() int { return int(b.n) }

// Size is the size of the batch so far, without compression.
func (b *Builder) Size() int { return HeaderSize + len(b.body) }

// Grow makes room for n more bytes of records.
func (b *Builder) Grow(n int) { b.body = slices.Grow(b.body, n) }

// Build returns the batch. Errors: ErrInvalidRecord without records, ErrTooLarge, ErrUnsupportedCodec.
func (b *Builder) Build() ([]byte, error) {
	if b.n == 0 {
		return nil, fmt.Errorf("%w: no records", ErrInvalidRecord)
	}
	out := make([]byte, HeaderSize, HeaderSize+len(b.body))
	compress := Compress
	if b.Tight {
		compress = CompressTightly
	}
	out, err := compress(out, b.body, b.Codec)
	if err != nil {
		return nil, err
	}
	if b.tooLarge || len(out) > math.MaxInt32 {
		return nil, fmt.Errorf("%w: %d bytes", ErrTooLarge, len(out))
	}
	id, epoch, seq := NoProducerID, NoProducerEpoch, NoSequence
	if b.producer {
		id, epoch, seq = b.producerID, b.producerEpoch, b.baseSequence
	}
	attr := uint16(b.Codec)
	if b.Transactional {
		attr |= attrTransactional
	}
	if b.Control {
		attr |= attrControl
	}
	header{
		baseOffset:      b.BaseOffset,
		leaderEpoch:     -1,
		attributes:      attr,
		lastOffsetDelta: b.n - 1,
		firstTime:       b.first,
		maxTime:         b.maxTime,
		producerID:      id,
		producerEpoch:   epoch,
		baseSequence:    seq,
		records:         b.n,
	}.put(out)
	return out, nil
}

// header has the fields of a new batch that do not follow from its bytes.
type header struct {
	baseOffset         int64
	leaderEpoch        int32
	attributes         uint16
	lastOffsetDelta    int32
	firstTime, maxTime int64
	producerID         int64
	producerEpoch      int16
	baseSequence       int32
	records            int32
}

// put writes the header of the batch out, which has its records already, with length and CRC.
func (h header) put(out []byte) {
	be := binary.BigEndian
	Stamp(out, h.baseOffset, h.leaderEpoch)
	be.PutUint32(out[offBatchLength:], uint32(len(out)-lengthOverhead))
	out[offMagic] = 2
	be.PutUint16(out[offAttributes:], h.attributes)
	be.PutUint32(out[offLastOffsetDelta:], uint32(h.lastOffsetDelta))
	be.PutUint64(out[offBaseTimestamp:], uint64(h.firstTime))
	be.PutUint64(out[offMaxTimestamp:], uint64(h.maxTime))
	putProducer(out, h.producerID, h.producerEpoch, h.baseSequence)
	be.PutUint32(out[offNumRecords:], uint32(h.records))
	putCRC(out)
}

// SetProducer makes b, which is one batch, a new batch of an idempotent producer, outside of any transaction.
func SetProducer(b []byte, id int64, epoch int16, baseSequence int32) {
	Stamp(b, 0, -1)
	binary.BigEndian.PutUint16(b[offAttributes:], uint16(be16(b, offAttributes)&^attrTransactional))
	putProducer(b, id, epoch, baseSequence)
	putCRC(b)
}

func putProducer(out []byte, id int64, epoch int16, baseSequence int32) {
	be := binary.BigEndian
	be.PutUint64(out[offProducerID:], uint64(id))
	be.PutUint16(out[offProducerEpoch:], uint16(epoch))
	be.PutUint32(out[offBaseSequence:], uint32(baseSequence))
}
