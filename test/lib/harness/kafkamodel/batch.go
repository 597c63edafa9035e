package kafkamodel

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/storage/record"
)

// The attributes of a batch.
const (
	codecBits        = 7
	appendTimeBit    = 1 << 3
	transactionalBit = 1 << 4
	controlBit       = 1 << 5
	deleteHorizonBit = 1 << 6
)

// The positions in the header of a batch.
const (
	lengthEnd = 12
	magicAt   = 16
	crcEnd    = 21
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Record is a record or a marker. Appending uses only Time (0 means now), Key, Value and Headers.
type Record struct {
	Offset     int64
	Epoch      int32
	Time       int64 // ms since 1970
	Key, Value []byte
	Headers    []kmsg.Header
	Producer   int64 // -1 without one
	// Transactional is set for the records and the markers of transactions.
	Transactional bool
	Marker        bool
	// Aborted is set for the records and the marker of an aborted transaction.
	Aborted bool
}

// Parse makes records of texts: "key=value", "key=" for a tombstone, and "value" for a record without a key.
func Parse(texts ...string) (records []Record) {
	for _, text := range texts {
		switch key, value, keyed := strings.Cut(text, "="); {
		case !keyed:
			records = append(records, Record{Value: []byte(text)})
		case value == "":
			records = append(records, Record{Key: []byte(key)})
		default:
			records = append(records, Record{Key: []byte(key), Value: []byte(value)})
		}
	}
	return records
}

// batch is a batch in a log. It is never changed once it is there.
type batch struct {
	kmsg.RecordBatch
	records []Record
	bytes   []byte
	opaque  bool // the bytes need not agree with the other fields
}

func (b *batch) has(bit int16) bool  { return b.Attributes&bit != 0 }
func (b *batch) next() int64         { return b.FirstOffset + int64(b.LastOffsetDelta) + 1 }
func (b *batch) lastSequence() int32 { return addSequence(b.FirstSequence, b.LastOffsetDelta) }

func addSequence(sequence, n int32) int32 { return (sequence + n) & (1<<31 - 1) }

// pack encodes the records, relative to FirstOffset and FirstTimestamp.
func (b *batch) pack() {
	var plain []byte
	for i, r := range b.records {
		if i == 0 || r.Time > b.MaxTimestamp {
			b.MaxTimestamp = r.Time
		}
		encoded := (&kmsg.Record{
			TimestampDelta64: r.Time - b.FirstTimestamp, OffsetDelta: int32(r.Offset - b.FirstOffset),
			Key: r.Key, Value: r.Value, Headers: r.Headers,
		}).AppendTo(nil)[1:] // without the length 0
		plain = append(kbin.AppendVarint(plain, int32(len(encoded))), encoded...)
	}
	packed, err := record.Compress(nil, plain, record.Codec(b.Attributes&codecBits))
	if err != nil {
		panic(err) // only an unknown codec fails
	}
	b.NumRecords, b.Records = int32(len(b.records)), packed
}

// seal writes the bytes with their length and checksum, and reads the records from them as a consumer would.
func (b *batch) seal() (err error) {
	b.Magic = 2
	b.bytes = b.AppendTo(nil)
	binary.BigEndian.PutUint32(b.bytes[lengthEnd-4:], uint32(len(b.bytes)-lengthEnd))
	binary.BigEndian.PutUint32(b.bytes[crcEnd-4:], crc32.Checksum(b.bytes[crcEnd:], castagnoli))
	return b.unpack()
}

var errCorrupt = errors.New("the batch is corrupt")

// readBatch reads exactly one batch of format 2.
func readBatch(raw []byte) (*batch, error) {
	b := &batch{bytes: raw}
	if b.ReadFrom(raw) != nil || b.Magic != 2 || int(b.Length) != len(raw)-lengthEnd {
		return nil, errCorrupt
	}
	if uint32(b.CRC) != crc32.Checksum(raw[crcEnd:], castagnoli) {
		return nil, errCorrupt
	}
	return b, b.unpack()
}

func (b *batch) unpack() error {
	plain, err := record.Decompress(nil, b.Records, record.Codec(b.Attributes&codecBits), record.DefaultMaxDecompressed)
	if err != nil {
		return err
	}
	b.records = nil
	for range b.NumRecords {
		var r kmsg.Record
		size, n := kbin.Varint(plain)
		if n <= 0 || size < 0 || n+int(size) > len(plain) || r.ReadFrom(plain[:n+int(size)]) != nil {
			return errCorrupt
		}
		plain = plain[n+int(size):]
		when := b.FirstTimestamp + r.TimestampDelta64
		if b.has(appendTimeBit) {
			when = b.MaxTimestamp
		}
		b.records = append(b.records, Record{
			Offset: b.FirstOffset + int64(r.OffsetDelta), Epoch: b.PartitionLeaderEpoch, Time: when,
			Key: r.Key, Value: r.Value, Headers: r.Headers, Producer: b.ProducerID,
			Transactional: b.has(transactionalBit), Marker: b.has(controlBit),
			Aborted: b.has(controlBit) && slices.Equal(r.Key, markerKey(false)),
		})
	}
	return nil
}

func markerKey(commit bool) []byte {
	if commit {
		return []byte{0, 0, 0, 1}
	}
	return []byte{0, 0, 0, 0}
}

// Decode returns the records and markers of a Fetch answer, and the offset after its last whole batch, or -1 if it has
// none. Aborted is set only for markers.
func Decode(answer []byte) (records []Record, next int64, err error) {
	next = -1
	for len(answer) >= lengthEnd {
		size := lengthEnd + int(binary.BigEndian.Uint32(answer[lengthEnd-4:]))
		if size > len(answer) {
			break
		}
		b, err := readBatch(answer[:size])
		if err != nil {
			return nil, 0, err
		}
		records, next, answer = append(records, b.records...), b.next(), answer[size:]
	}
	return records, next, nil
}

// OldMessage returns a message of format 1 for AppendRaw.
func OldMessage(r Record) []byte {
	raw := (&kmsg.MessageV1{Magic: 1, Timestamp: r.Time, Key: r.Key, Value: r.Value}).AppendTo(nil)
	binary.BigEndian.PutUint32(raw[lengthEnd-4:], uint32(len(raw)-lengthEnd))
	binary.BigEndian.PutUint32(raw[lengthEnd:], crc32.ChecksumIEEE(raw[magicAt:]))
	return raw
}
