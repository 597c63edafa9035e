// Package txnmarker has the names of transactions in log entries and in messages between nodes.
//
// The coordinator of a transactional id gives each transaction a Number. An entry with a TxnRef may open the
// transaction in a participant: a topic partition or a shard of the consumer groups. A Marker ends it there for good.
// Apply compares the numbers, so a late, repeated or misdirected entry has no effect. docs/internals/formats/txn.md has
// the encodings.
package txnmarker

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
)

// Number is the position at which a transaction began in the log of its coordinator shard. Within a shard it only
// grows. The zero value is no transaction.
type Number struct {
	Term  ident.Term
	Index ident.Index
}

// IsZero reports whether n is no transaction.
func (n Number) IsZero() bool { return n == Number{} }

// After reports whether transaction n began after transaction o of the same shard.
func (n Number) After(o Number) bool {
	return cmp.Or(cmp.Compare(n.Term, o.Term), cmp.Compare(n.Index, o.Index)) > 0
}

// String returns "term.index".
func (n Number) String() string { return fmt.Sprintf("%d.%d", n.Term, n.Index) }

// TxnRef names a transaction and its coordinator. The zero value is no transaction.
type TxnRef struct {
	Shard int32 // the number N of __transaction_state-N
	Number
}

// Marker ends a transaction in a participant.
type Marker struct {
	TxnRef
	ProducerID int64
	// Epoch is the lowest epoch of the producer that may write after the marker.
	Epoch  int16
	Commit bool // false: the transaction is aborted
	// Coordinator is the term of the coordinator's leader when the outcome was decided. Consumers see it in the marker.
	Coordinator int32
}

// Size is the length of an encoded TxnRef, MarkerSize that of an encoded Marker.
const (
	Size       = 4 + 8 + 8
	MarkerSize = Size + 8 + 2 + 1 + 4
)

// Append appends the encoding of t to b.
func (t TxnRef) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(t.Shard))
	b = binary.BigEndian.AppendUint64(b, uint64(t.Term))
	return binary.BigEndian.AppendUint64(b, uint64(t.Index))
}

// Read reads the encoding of TxnRef.Append. A TxnRef without a number makes r fail.
func Read(r *codec.Reader) TxnRef {
	at := r.Offset()
	t := TxnRef{
		Shard:  int32(r.U32("shard")),
		Number: Number{Term: ident.Term(r.U64("term")), Index: ident.Index(r.U64("index"))},
	}
	if t.Shard < 0 || t.Term == 0 || t.Index == 0 {
		r.Fail(at, "transaction %v of shard %d", t.Number, t.Shard)
	}
	return t
}

// Append appends the encoding of m to b.
func (m Marker) Append(b []byte) []byte {
	b = m.TxnRef.Append(b)
	b = binary.BigEndian.AppendUint64(b, uint64(m.ProducerID))
	b = binary.BigEndian.AppendUint16(b, uint16(m.Epoch))
	b = codec.AppendFlag(b, m.Commit)
	return binary.BigEndian.AppendUint32(b, uint32(m.Coordinator))
}

// ReadMarker reads the encoding of Marker.Append.
func ReadMarker(r *codec.Reader) Marker {
	at := r.Offset()
	m := Marker{TxnRef: Read(r), ProducerID: int64(r.U64("producer id")), Epoch: int16(r.U16("producer epoch"))}
	outcome := r.U8("outcome")
	m.Commit, m.Coordinator = outcome == 1, int32(r.U32("coordinator's term"))
	if m.ProducerID < 0 || m.Epoch < 0 || outcome > 1 || m.Coordinator < 0 {
		r.Fail(at, "marker %+v with outcome %d", m, outcome)
	}
	return m
}

// AppendMarkers appends the number of markers and their encodings to b.
func AppendMarkers(b []byte, ms []Marker) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(ms)))
	for _, m := range ms {
		b = m.Append(b)
	}
	return b
}

// ReadMarkers reads the encoding of AppendMarkers.
func ReadMarkers(r *codec.Reader) []Marker {
	ms := make([]Marker, r.Count32(MarkerSize, "markers"))
	for i := range ms {
		ms[i] = ReadMarker(r)
	}
	return ms
}

// Progress says how far a participant has come with the transactions of one producer.
type Progress struct {
	Ended Number // the newest that has ended there; zero: none
	Open  TxnRef // zero: none
}
