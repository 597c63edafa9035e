package partition

import (
	"encoding/binary"

	"chronik/internal/base/codec"
	"chronik/internal/storage/txnmarker"
)

// transactions is the part of a producer's state that its transactions need. It is immutable.
type transactions struct {
	ended txnmarker.Number // the newest that has ended here
	open  txnmarker.TxnRef // zero: none is open
	first int64            // the offset of the open transaction's first record
	since int64            // the leader time of that record, ms
}

func (t *transactions) isOpen() bool { return !t.open.IsZero() }

var noTransactions transactions

// transactions returns the zero value for a producer that is unknown or never had a transaction here.
func (p *producer) transactions() *transactions {
	if p == nil || p.txn == nil {
		return &noTransactions
	}
	return p.txn
}

// admit checks the TxnRef of a batch. The zero TxnRef is that of a batch without a transaction.
func (t *transactions) admit(of txnmarker.TxnRef) error {
	switch {
	case of.IsZero():
		if t.isOpen() {
			return ErrInvalidTxnState
		}
	case !of.After(t.ended):
		return ErrLateBatch // rule T3
	case t.isOpen() && t.open != of:
		return ErrConcurrentTransactions
	}
	return nil
}

// end returns the state after a marker. The producer goes on at its next sequence, but none of its batches counts as a
// duplicate any more: a client may use the sequence of an aborted batch for another record (rule T7).
func (p *producer) end(m txnmarker.Marker, now int64) *producer {
	next := &producer{epoch: m.Epoch, next: anySequence, lastTime: now, txn: &transactions{ended: m.Number}}
	if p != nil {
		next.shortLived = p.shortLived
		next.epoch, next.next = p.epoch, p.next
		if m.Epoch > p.epoch {
			next.epoch, next.next = m.Epoch, 0
		}
	}
	return next
}

// txnBatchHeader is the size of the flags and the TxnRef before the batch.
const txnBatchHeader = 1 + txnmarker.Size

func encodeTxnBatch(ms int64, b entryBatch) []byte {
	data := newEntry(KindTxnBatch, ms, txnBatchHeader+len(b.bytes))
	return append(b.of.Append(append(data, b.flags())), b.bytes...)
}

// decodeTxnBatch decodes the payload of a KindTxnBatch. The batch aliases it.
func decodeTxnBatch(payload []byte) (entryBatch, error) {
	r := codec.NewReader(payload, ErrCorrupt)
	b := readBatchFlags(&r)
	b.of = txnmarker.Read(&r)
	b.bytes = r.Bytes(uint64(r.Len()), "batch")
	return b, r.End()
}

func encodeMarkers(date int64, ms []txnmarker.Marker) []byte {
	return txnmarker.AppendMarkers(binary.BigEndian.AppendUint64(nil, uint64(date)), ms)
}

// decodeMarkers decodes the payload of a KindMarkers.
func decodeMarkers(payload []byte) (date int64, ms []txnmarker.Marker, err error) {
	r := codec.NewReader(payload, ErrCorrupt)
	date, ms = int64(r.U64("date")), txnmarker.ReadMarkers(&r)
	return date, ms, r.End()
}

// lastStable returns the offset of the first record that belongs to an open transaction; without one, the end of the
// log. It depends only on the entries applied so far, also on those that are not yet written.
func (s *StateMachine) lastStable() int64 {
	if first, ok := s.open.Min(); ok {
		return first
	}
	return s.log.StagedOffset()
}
