package partition

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// Kind is the kind of an entry in a partition's log.
type Kind uint8

// The kinds of entries.
const (
	KindBatch        Kind = 1  // one record batch v2, base offset 0 and leader epoch -1
	KindConfig       Kind = 2  // a Config as JSON
	KindLogStart     Kind = 3  // the new log start offset, 8 bytes
	KindResumed      Kind = 4  // like KindBatch; an unknown producer may begin at any sequence
	KindTxnBatch     Kind = 5  // flags, a TxnRef, and one record batch of its transaction
	KindMarkers      Kind = 6  // a date and markers
	KindCleaned      Kind = 7  // a pass of compaction has replaced segments, or found nothing to remove
	KindSealed       Kind = 8  // the active segment takes no more batches
	KindSwept        Kind = 9  // an offset, 8 bytes: a pass has removed the tombstones below it
	KindMirrored     Kind = 10 // batches of the source, and its log start
	KindMirror       Kind = 11 // the partition becomes a mirror, or an ordinary one
	KindOffloaded    Kind = 12 // a sealed segment is in the object store, and needs no file any more
	KindBegun        Kind = 13 // a date, and the state of another partition, with which this one begins
	KindLoaded       Kind = 14 // a remote segment has a file again
	KindRollbackCopy Kind = 15 // the next state of the rollback
	KindClosed       Kind = 16 // the partition is closed for records, or open again
	KindFlagged      Kind = 17 // flags, and one record batch without a transaction
	KindForgotten    Kind = 18 // silent producers leave the table
	KindRewritten    Kind = 19 // a segment is replaced by one without erased records, and those below the log start
	KindErased       Kind = 20 // the token of an erasure, 8 bytes: its records and those of earlier ones are gone
)

// entryHeader is the size of the kind and the leader's time before each payload.
const entryHeader = 1 + 8

// MaxBatch is the size of the largest batch that fits into an entry.
const MaxBatch = raftgroup.MaxEntry - entryHeader

// encodeEntry returns an entry's data, with a copy of payload. Its buffer goes back to the pool in
// releaseEntry.
func encodeEntry(kind Kind, ms int64, payload []byte) []byte {
	return append(newEntry(kind, ms, len(payload)), payload...)
}

// newEntry returns the beginning of an entry, with room for a payload of size bytes.
func newEntry(kind Kind, ms int64, size int) []byte {
	b := (*entryBuffers.Get().(*[]byte))[:0]
	if need := entryHeader + size; cap(b) < need {
		b = make([]byte, 0, need)
	}
	b = append(b, byte(kind))
	return binary.BigEndian.AppendUint64(b, uint64(ms))
}

// maxKeptEntry is the size of the largest buffer that is used again.
const maxKeptEntry = 4 << 20

var entryBuffers = sync.Pool{New: func() any { return new([]byte) }}

// releaseEntry is a raftgroup.ProposeOptions.Release.
func releaseEntry(data []byte) {
	if cap(data) <= maxKeptEntry {
		entryBuffers.Put(&data)
	}
}

// entry is a decoded entry: its kind, the leader's time and the payload.
type entry struct {
	kind    Kind
	ms      int64
	payload []byte
}

// decodeEntry is the inverse of encodeEntry. The payload aliases data.
func decodeEntry(data []byte) (entry, error) {
	if len(data) < entryHeader {
		return entry{}, fmt.Errorf("%w: entry of %d bytes", ErrCorrupt, len(data))
	}
	return entry{Kind(data[0]), int64(binary.BigEndian.Uint64(data[1:])), data[entryHeader:]}, nil
}

// hasBatch reports whether the payload contains a record batch.
func (k Kind) hasBatch() bool {
	return k == KindBatch || k == KindResumed || k == KindTxnBatch || k == KindFlagged
}

// entryBatch is a batch in an entry.
type entryBatch struct {
	bytes   []byte
	resumed bool             // an unknown producer may begin at any sequence
	of      txnmarker.TxnRef // zero: the batch belongs to no transaction
	// shortLived: an unknown producer expires after ShortExpiration.
	shortLived bool
	// placed is what the raftlog has written of it to a segment. It is not part of the entry's format.
	placed segment.Placed
}

// The flags of a KindTxnBatch and a KindFlagged.
const (
	flagResumed = 1 << iota
	flagShortLived
)

func (b *entryBatch) flags() (flags byte) {
	if b.resumed {
		flags |= flagResumed
	}
	if b.shortLived {
		flags |= flagShortLived
	}
	return flags
}

// readBatchFlags reads the first byte of a payload.
func readBatchFlags(r *codec.Reader) entryBatch {
	flags := r.U8("flags")
	if flags > flagResumed|flagShortLived {
		r.Fail(0, "flags %x: %w", flags, codec.ErrNewer)
	}
	return entryBatch{resumed: flags&flagResumed != 0, shortLived: flags&flagShortLived != 0}
}

func encodeBatch(ms int64, b entryBatch) []byte {
	switch {
	case !b.of.IsZero():
		return encodeTxnBatch(ms, b)
	case b.shortLived:
		data := append(newEntry(KindFlagged, ms, 1+len(b.bytes)), b.flags())
		return append(data, b.bytes...)
	case b.resumed:
		return encodeEntry(KindResumed, ms, b.bytes)
	default:
		return encodeEntry(KindBatch, ms, b.bytes)
	}
}

// decodeBatch decodes the payload of each kind with a batch. The batch aliases it.
func decodeBatch(kind Kind, payload []byte) (entryBatch, error) {
	if kind == KindTxnBatch {
		return decodeTxnBatch(payload)
	}
	if kind == KindFlagged {
		r := codec.NewReader(payload, ErrCorrupt)
		b := readBatchFlags(&r)
		b.bytes = r.Bytes(uint64(r.Len()), "batch")
		return b, r.End()
	}
	return entryBatch{bytes: payload, resumed: kind == KindResumed}, nil
}

// Checksum returns how many bytes at the end of an entry the checksum of its batches covers, and the checksum. Without
// a batch they are 0.
func Checksum(data []byte) (size, sum uint32) {
	if len(data) > entryHeader && Kind(data[0]) == KindMirrored {
		m, _ := decodeMirrored(data[entryHeader:]) // apply reports the error
		return uint32(len(m.batches)), m.sum
	}
	h, ok := lastBatch(data)
	if !ok {
		return 0, 0
	}
	return uint32(h.Covered()), h.CRC()
}

// lastBatch returns the batch at the end of an entry. ok is false if it has none, or a corrupt one.
func lastBatch(data []byte) (h record.Batch, ok bool) {
	e, err := decodeEntry(data)
	if err != nil || !e.kind.hasBatch() {
		return h, false
	}
	b, err := decodeBatch(e.kind, e.payload)
	if err != nil {
		return h, false
	}
	h, err = record.Header(b.bytes)
	return h, err == nil && h.Size() == len(b.bytes)
}

// Config has the settings that apply uses. It changes only by entries,
// so that all replicas change at the same offset (correctness rule 1). A
// field that is 0 or less means its default.
type Config struct {
	SegmentBytes     int64 `json:"segment_bytes,omitempty"`
	SegmentMs        int64 `json:"segment_ms,omitempty"`
	ProducerMaxAgeMs int64 `json:"producer_max_age_ms,omitempty"`
}

// DefaultConfig is the Config of a new partition. It is part of the format and must not change:
// otherwise replicas of different releases would differ.
func DefaultConfig() Config {
	return Config{
		SegmentBytes:     segment.DefaultSegmentBytes,
		SegmentMs:        segment.DefaultSegmentMs,
		ProducerMaxAgeMs: 24 * time.Hour.Milliseconds(),
	}
}

// complete fills in defaults.
func (c Config) complete() Config {
	d := DefaultConfig()
	if c.SegmentBytes <= 0 {
		c.SegmentBytes = d.SegmentBytes
	}
	c.SegmentBytes = min(c.SegmentBytes, segment.MaxSegmentBytes)
	if c.SegmentMs <= 0 {
		c.SegmentMs = d.SegmentMs
	}
	if c.ProducerMaxAgeMs <= 0 {
		c.ProducerMaxAgeMs = d.ProducerMaxAgeMs
	}
	return c
}

func decodeConfig(payload []byte) (Config, error) {
	var c Config
	if err := json.Unmarshal(payload, &c); err != nil {
		return Config{}, fmt.Errorf("%w: config entry: %w", ErrCorrupt, err)
	}
	return c.complete(), nil
}

// decodeOffset decodes the payload of a KindLogStart, a KindSwept or a KindErased.
func decodeOffset(payload []byte) (int64, error) {
	if len(payload) != 8 {
		return 0, fmt.Errorf("%w: entry with an offset of %d bytes", ErrCorrupt, len(payload))
	}
	return int64(binary.BigEndian.Uint64(payload)), nil
}
