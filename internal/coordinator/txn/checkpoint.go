package txn

import (
	"bufio"
	"encoding/binary"
	"io"
	"math"

	"chronik/internal/base/codec"
)

// A shard's encoded state (docs/internals/formats/txn.md); checksum and compression are the checkpoint's.
//
//	"CHRKTXN2"
//	uvarint nowMs, string cluster, uvarint transactional ids
//	each transactional id, in order: appendTxn
//	"END"
const (
	stateMagic   = "CHRKTXN" // the version follows
	stateVersion = 2
	// earlyVersion is the first one with next transactions. The version before is only read.
	earlyVersion = 2
	stateEnd     = "END"
)

// WriteTo writes the encoding. Equal states have equal bytes.
func (s *state) WriteTo(w io.Writer) (int64, error) {
	bw := bufio.NewWriterSize(w, 64<<10)
	b := append([]byte(stateMagic), '0'+stateVersion)
	b = codec.AppendBytes(binary.AppendUvarint(b, uint64(s.nowMs)), s.cluster)
	b = binary.AppendUvarint(b, uint64(s.txns.Len()))
	total, _ := bw.Write(b) // after an error bw accepts nothing more, and Flush returns the error
	for t := range s.all() {
		b = appendTxn(b[:0], t)
		n, _ := bw.Write(b)
		total += n
	}
	n, _ := bw.WriteString(stateEnd)
	return int64(total + n), bw.Flush()
}

func appendTxn(b []byte, t *Txn) []byte {
	b = appendProducer(codec.AppendBytes(b, t.ID), t.Producer)
	b = binary.AppendUvarint(b, uint64(t.TimeoutMs))
	b = binary.AppendUvarint(b, uint64(t.SinceMs))
	b = append(b, byte(t.Phase), byte(t.answered.request))
	if t.answered.request != answeredNone {
		b = appendProducer(b, t.answered.producer)
	}
	b = codec.AppendFlag(appendNumber(b, t.Number), t.Committed)
	if t.Phase != PhaseIdle {
		b = appendParticipants(b, t.Participants)
	}
	if t.Phase.Decided() {
		b = binary.BigEndian.AppendUint32(appendProducer(b, t.markedAs), uint32(t.coordinator))
		b = binary.AppendUvarint(appendNumber(b, t.next.number), uint64(t.next.askedMs))
		b = appendParticipants(b, t.next.participants)
	}
	return b
}

// txn reads the encoding of appendTxn.
func (r *reader) txn(version int) Txn {
	t := Txn{
		ID: r.id(), Producer: r.producer(false), TimeoutMs: int32(r.milliseconds("timeout", math.MaxInt32)),
		SinceMs: r.milliseconds("time", math.MaxInt64),
	}
	at := r.Offset()
	t.Phase, t.answered.request = Phase(r.U8("phase")), answeredRequest(r.U8("repeatable request"))
	if t.Phase > PhaseAborting || t.answered.request > answeredTimeout {
		r.Fail(at, "phase %d, repeatable request %d", t.Phase, t.answered.request)
		return t
	}
	if t.answered.request != answeredNone {
		t.answered.producer = r.producer(false)
	}
	t.Number, t.Committed = r.number(t.Phase == PhaseIdle), r.Flag("outcome")
	if t.Phase != PhaseIdle {
		t.Participants = r.participants()
	}
	if t.Phase.Decided() {
		t.markedAs, t.coordinator = r.producer(false), int32(r.U32("coordinator's term"))
		if version >= earlyVersion {
			t.next = nextTxn{
				r.number(true), r.milliseconds("time of the next transaction", math.MaxInt64), r.participants(),
			}
		}
	}
	if !t.consistent() {
		r.Fail(at, "the state of %q contradicts itself", t.ID)
	}
	return t
}

// consistent reports whether apply can have made t.
func (t *Txn) consistent() bool {
	if waits := !t.next.number.IsZero(); waits != (len(t.next.participants) > 0) ||
		(waits && !t.next.number.After(t.Number)) {
		return false
	}
	switch t.Phase {
	case PhaseIdle:
		return !t.Committed || !t.Number.IsZero()
	case PhaseOpen:
		return len(t.Participants) > 0 && !t.Committed && t.Producer.Epoch != usedUp
	default:
		return len(t.Participants) > 0 && t.Committed == (t.Phase == PhaseCommitting) && t.coordinator >= 0
	}
}

// readState reads the encoding of WriteTo. Errors wrap ErrCorrupt and name the byte.
func readState(blob []byte) (*state, error) {
	r := newReader(blob)
	r.Magic(stateMagic)
	at := r.Offset()
	version := int(r.U8("version")) - '0'
	if !r.Failed() && version != earlyVersion-1 {
		if err := codec.CheckVersion(version, stateVersion); err != nil {
			r.Fail(at, "%w", err)
		}
	}
	s := newState()
	s.nowMs, s.cluster = r.milliseconds("time", math.MaxInt64), r.str("cluster")
	last := ""
	for range r.Uvarint("number of transactional ids") {
		at := r.Offset()
		t := r.txn(version)
		if t.ID <= last {
			r.Fail(at, "%q follows %q", t.ID, last)
		}
		if t.Phase != PhaseIdle && s.numbered(t.Number) != nil {
			r.Fail(at, "transaction %v has two transactional ids", t.Number)
		}
		if r.Failed() {
			return nil, r.Err()
		}
		s.put(t)
		last = t.ID
	}
	r.Magic(stateEnd)
	if err := r.End(); err != nil {
		return nil, err
	}
	return s, nil
}
