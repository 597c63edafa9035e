package partition

import (
	"encoding/binary"
	"fmt"
	"math"

	"chronik/internal/base/codec"
	"chronik/internal/base/invariant"
	"chronik/internal/base/ordered"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// This file applies the entries of a mirror. source.go proposes them, and doc.go has the rules.

// origin is where a partition's records come from. It changes only to the next value.
type origin uint8

const (
	ownRecords   origin = iota
	mirroring           // only the source's records are appended
	formerMirror        // the source's records, then its own
)

// ofSource is the TxnRef of every transaction of the source. No coordinator here gives it.
var ofSource = txnmarker.TxnRef{Number: txnmarker.Number{Term: math.MaxInt64, Index: math.MaxInt64}}

// mirrored is the payload of a KindMirrored.
type mirrored struct {
	from     int64 // where the log must end before
	start    int64 // the source's log start
	caughtUp bool
	sum      uint32 // the CRC-32C of batches
	// batches follow each other without a gap. They begin at from, or after it if the source has removed all before.
	batches []byte
}

const (
	// mirroredHeader is the size of the fields before the batches.
	mirroredHeader = 8 + 8 + 1 + 4
	flagCaughtUp   = 1
)

// putHeader writes the fields before the batches into b.
func (m *mirrored) putHeader(b []byte) {
	be := binary.BigEndian
	be.PutUint64(b, uint64(m.from))
	be.PutUint64(b[8:], uint64(m.start))
	b[16] = 0
	if m.caughtUp {
		b[16] = flagCaughtUp
	}
	be.PutUint32(b[17:], m.sum)
}

// decodeMirrored decodes the payload of a KindMirrored. The batches alias it, and are not checked.
func decodeMirrored(payload []byte) (mirrored, error) {
	r := codec.NewReader(payload, ErrCorrupt)
	m := mirrored{from: int64(r.U64("from")), start: int64(r.U64("log start"))}
	at, flags := r.Offset(), r.U8("flags")
	if flags > flagCaughtUp {
		r.Fail(at, "flags %x: %w", flags, codec.ErrNewer)
	}
	m.caughtUp, m.sum = flags == flagCaughtUp, r.U32("checksum")
	m.batches = r.Bytes(uint64(r.Len()), "batches")
	return m, r.End()
}

// split checks the batches and returns them. begin is the offset from which on the entry has the source's log.
func (m *mirrored) split() (batches []record.Batch, begin int64, err error) {
	begin = max(m.from, m.start)
	next := begin
	for b := m.batches; len(b) > 0; {
		h, err := record.Header(b)
		if err == nil {
			err = checkSourceBatch(h)
		}
		if err != nil {
			return nil, 0, fmt.Errorf("%w: mirrored batch %d: %w", ErrCorrupt, len(batches), err)
		}
		if base := h.BaseOffset(); len(batches) == 0 && base >= m.from && base < begin {
			begin, next = base, base
		}
		if h.Size() > len(b) || h.BaseOffset() != next || h.NextOffset() <= next {
			return nil, 0, fmt.Errorf("%w: mirrored batch of %d bytes at offset %d: %d bytes are left at offset %d",
				ErrCorrupt, h.Size(), h.BaseOffset(), len(b), next)
		}
		batches, b, next = append(batches, h), b[h.Size():], h.NextOffset()
	}
	if next < m.start {
		return nil, 0, fmt.Errorf("%w: mirrored batches end at %d, before the log start %d", ErrCorrupt, next, m.start)
	}
	return batches, begin, nil
}

// checkSourceBatch returns an error if apply could not store a batch of the source, or could not end its transaction.
func checkSourceBatch(h record.Batch) error {
	_, isMarker := h.ForeignMarker()
	switch {
	case (h.IsTransactional() || h.IsControl()) && !hasProducer(h):
		return fmt.Errorf("%w: the batch at offset %d has a transaction, but no producer", record.ErrInvalidRecord,
			h.BaseOffset())
	case h.IsControl() && (!isMarker || h.LastOffsetDelta() != 0):
		return fmt.Errorf("%w: the control batch at offset %d does not end a transaction", record.ErrInvalidRecord,
			h.BaseOffset())
	}
	return nil
}

func hasProducer(h record.Batch) bool { return h.ProducerID() >= 0 && h.ProducerEpoch() >= 0 }

// applyMirrored appends batches of the source with their offsets, and moves the log start to that of the source. Only
// the last batch may have a place.
func (s *StateMachine) applyMirrored(e *raftgroup.Entry, place *raftlog.Place, o *outcome, start *int64) error {
	m, err := decodeMirrored(e.Data[entryHeader:])
	if err != nil {
		return err
	}
	batches, begin, err := m.split()
	if err != nil {
		return err
	}
	o.err = s.admitMirrored(m.from, batches, epochOf(e.Term))
	if o.err != nil && place != nil {
		return raftgroup.ErrMisplaced // the next batch belongs where the blocks of this one are (rule O2)
	}
	if o.err != nil {
		return nil
	}
	if len(batches) > 0 && s.crowded != nil && s.crowded() {
		return errCrowded
	}
	if begin > m.from {
		s.jump(begin)
		*start = begin
	}
	for i, h := range batches {
		epoch := max(h.PartitionLeaderEpoch(), s.epochs.last(), 0) // rule M3
		if marker, ok := h.ForeignMarker(); ok {
			s.endSourceTransaction(marker, epoch)
			continue
		}
		var placed segment.Placed
		if i == len(batches)-1 {
			placed = placedOf(place, e.Data, h.Bytes())
		}
		base, err := s.log.StagePlaced(h.Bytes(), epoch, s.lastStable(), placed)
		if err != nil {
			return raftgroup.ErrMisplaced
		}
		s.epochs = s.epochs.assign(epoch, base)
		s.noteSourceProducer(h, m.caughtUp)
	}
	s.applyLogStart(m.start, o, start)
	return nil
}

// admitMirrored returns why an entry of the source has no effect.
func (s *StateMachine) admitMirrored(from int64, batches []record.Batch, term int32) error {
	if s.origin != mirroring {
		return ErrNoMirror
	}
	if end := s.log.StagedOffset(); from != end {
		return fmt.Errorf("%w: at %d, not at %d", ErrMirrorEnd, end, from) // rule M1
	}
	for _, h := range batches {
		if epoch := h.PartitionLeaderEpoch(); epoch >= term {
			return fmt.Errorf("%w: %d at offset %d, the term is %d", ErrSourceEpoch, epoch, h.BaseOffset(), term) // M2
		}
	}
	return nil
}

// jump empties the log and lets it go on at offset. It forgets all producers, because the records in between may
// have had their markers or later sequences.
func (s *StateMachine) jump(offset int64) {
	s.log.StageJump(offset)
	s.epochs = nil
	for _, id := range ordered.Keys(s.table) {
		s.producers.change(id, nil)
	}
}

// noteSourceProducer adds a batch to the producer table. It checks no sequence, because the source has done that.
func (s *StateMachine) noteSourceProducer(h record.Batch, caughtUp bool) {
	if !hasProducer(h) {
		return
	}
	s.arrivals.remove(h.ProducerID())
	p := s.producers.get(h.ProducerID(), s.maxTime)
	fresh := caughtUp || h.MaxTimestamp() > s.maxTime-s.cfg.ProducerMaxAgeMs // rule M20
	switch {
	case h.IsTransactional():
		s.producers.add(h, ofSource, h.BaseOffset(), s.maxTime)
		s.transactional = true
	case fresh || p.transactions().isOpen():
		s.producers.add(h, txnmarker.TxnRef{}, h.BaseOffset(), s.maxTime)
	case p != nil: // its next sequence would be wrong
		s.producers.change(h.ProducerID(), nil)
	}
}

// endSourceTransaction appends a marker for a producer of the source, and forgets the producer: it can write here only
// with an id of this cluster.
func (s *StateMachine) endSourceTransaction(m record.Marker, epoch int32) {
	m.First = s.log.StagedOffset()
	if txn := s.producers.get(m.ProducerID, s.maxTime).transactions(); txn.isOpen() {
		m.First = txn.first
	} else {
		m.Commit = true // a client would take an abort without records for that of a later transaction (rule T8)
	}
	s.stageMarker(m, epoch)
	s.producers.change(m.ProducerID, nil)
	s.transactional = true
}

// mirrorChange is the payload of a KindMirror.
type mirrorChange struct {
	to   origin
	end  int64 // where the log must end, or AnyEnd
	date int64 // of the markers, ms
}

func (c mirrorChange) encode() []byte {
	be := binary.BigEndian
	return be.AppendUint64(be.AppendUint64([]byte{byte(c.to)}, uint64(c.end)), uint64(c.date))
}

func decodeMirrorChange(payload []byte) (mirrorChange, error) {
	r := codec.NewReader(payload, ErrCorrupt)
	c := mirrorChange{to: origin(r.U8("change"))}
	if c.to != mirroring && c.to != formerMirror {
		r.Fail(0, "change %d of a mirror: %w", c.to, codec.ErrNewer)
	}
	c.end, c.date = int64(r.U64("end")), int64(r.U64("date"))
	return c, r.End()
}

// applyMirrorChange begins or ends the mirror. A repeated change has no effect, and no error.
func (s *StateMachine) applyMirrorChange(payload []byte, term int32, o *outcome) error {
	c, err := decodeMirrorChange(payload)
	if err != nil {
		return err
	}
	switch end := s.log.StagedOffset(); {
	case c.to == s.origin:
	case c.to != s.origin+1:
		o.err = ErrNoMirror
	case c.end != AnyEnd && c.end != end:
		o.err = fmt.Errorf("%w: at %d, not at %d", ErrMirrorEnd, end, c.end)
	default:
		s.origin = c.to
		s.abortSourceTransactions(c.date, term)
	}
	return nil
}

// abortSourceTransactions ends all open transactions, because their markers will not come any more.
func (s *StateMachine) abortSourceTransactions(date int64, term int32) {
	for _, id := range ordered.Values(s.open) {
		p, ok := s.table.Get(id)
		invariant.Check(ok, "partition in %s: producer %d has a transaction and no state", s.dir, id)
		s.endSourceTransaction(record.Marker{ProducerID: id, Epoch: p.epoch, Timestamp: date}, term)
	}
}
