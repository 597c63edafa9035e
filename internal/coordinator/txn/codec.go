package txn

import (
	"encoding/binary"
	"errors"
	"math"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/storage/txnmarker"
)

// ErrCorrupt is wrapped by the errors of every decoder here.
var ErrCorrupt = errors.New("txn: corrupt encoding")

// maxString is Kafka's own limit for a string.
const maxString = math.MaxInt16

// reader is a codec.Reader with the types of this package's encodings.
type reader struct{ codec.Reader }

func newReader(b []byte) reader { return reader{codec.NewReader(b, ErrCorrupt)} }

func (r *reader) str(field string) string { return string(r.BytesUvarint(maxString, field)) }

// id reads a transactional id. It is never empty.
func (r *reader) id() string {
	at := r.Offset()
	id := r.str("transactional id")
	if id == "" {
		r.Fail(at, "an empty transactional id")
	}
	return id
}

// milliseconds reads a time or a duration.
func (r *reader) milliseconds(field string, limit int64) int64 {
	at := r.Offset()
	v := r.Uvarint(field)
	if v > uint64(limit) {
		r.Fail(at, "%s %d", field, v)
		return 0
	}
	return int64(v)
}

// producer reads a producer id and an epoch; noProducer if optional.
func (r *reader) producer(optional bool) Producer {
	at := r.Offset()
	p := Producer{ID: int64(r.U64("producer id")), Epoch: int16(r.U16("producer epoch"))}
	if (p.ID < 0 || p.Epoch < 0) && !(optional && p == noProducer) {
		r.Fail(at, "producer id %d with epoch %d", p.ID, p.Epoch)
	}
	return p
}

// number reads a transaction's number; with optional also the zero one.
func (r *reader) number(optional bool) txnmarker.Number {
	at := r.Offset()
	n := txnmarker.Number{Term: ident.Term(r.U64("term")), Index: ident.Index(r.U64("index"))}
	if (n.Term == 0 || n.Index == 0) && !(optional && n.IsZero()) {
		r.Fail(at, "transaction %v", n)
	}
	return n
}

// participants reads ids of Raft groups, which ascend.
func (r *reader) participants() []ident.RaftGroupID {
	at := r.Offset()
	n := r.CountUvarint(1, "participants")
	if n == 0 {
		return nil
	}
	gs := make([]ident.RaftGroupID, n)
	last := ident.RaftGroupID(0)
	for i := range gs {
		gs[i] = last + ident.RaftGroupID(r.Uvarint("participant"))
		if gs[i] <= last {
			r.Fail(at, "participants do not ascend")
			return nil
		}
		last = gs[i]
	}
	return gs
}

func appendProducer(b []byte, p Producer) []byte {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(b, uint64(p.ID)), uint16(p.Epoch))
}

func appendNumber(b []byte, n txnmarker.Number) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(n.Term)), uint64(n.Index))
}

// appendParticipants stores the first id and the distances between the others.
func appendParticipants(b []byte, gs []ident.RaftGroupID) []byte {
	b = binary.AppendUvarint(b, uint64(len(gs)))
	last := ident.RaftGroupID(0)
	for _, g := range gs {
		b = binary.AppendUvarint(b, uint64(g-last))
		last = g
	}
	return b
}
