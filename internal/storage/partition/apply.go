package partition

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/replicastate"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// errCrowded is the error for records when only the raftlog's reserve is left on the disk. The
// engine treats it like a full disk.
var errCrowded = fmt.Errorf("the remaining free space is reserved for the raftlog: %w", syscall.ENOSPC)

// outcome is the Result of an entry. Waiters may keep it.
type outcome struct {
	// baseOffset is the offset of the new batch, or of the original of a duplicate; -1 if there is none.
	baseOffset int64
	logStart   int64
	err        error
}

// Apply implements raftgroup.StateMachine. It is all or nothing: batches are
// staged and written together at the end. If that fails, all changes of the call
// are undone, and the engine may apply the same entries again, the first one alone. If an entry
// is refused (a sequence gap, an offset out of range), this is its result and not an error.
func (s *StateMachine) Apply(entries []raftgroup.Entry) ([]raftgroup.Result, error) {
	if err := s.log.Reindex(); err != nil {
		return nil, fmt.Errorf("%w: %w", replicastate.ErrAwaitsRepair, fromSegment(err))
	}

	before := struct {
		cfg           Config
		maxTime       int64
		epochs        epochTable
		transactional bool
		marks         cleanMarks
		origin        origin
		begun         bool
		closed        ident.Index
		back          rollbackCopy
		erased        Token
	}{s.cfg, s.maxTime, s.epochs, s.transactional, s.marks, s.origin, s.begun, s.closed, s.back, s.erased}
	if len(entries) > 1 && slices.ContainsFunc(entries, func(e raftgroup.Entry) bool { return s.Alone(e.Data) }) {
		invariant.Check(false, "partition in %s: an entry that replaces segments came with others", s.dir)
	}
	outcomes := make([]outcome, len(entries))
	results := make([]raftgroup.Result, len(entries))
	start := s.log.StartOffset()
	places := s.placesOf(entries)
	var err error
	for k := range entries {
		o := &outcomes[k]
		o.baseOffset = -1
		var place *raftlog.Place
		if len(places) > 0 && places[0].Index == entries[k].Index {
			place, places = &places[0], places[1:]
		}
		if err = s.applyEntry(&entries[k], place, o, &start); err != nil {
			err = fmt.Errorf("entry %d: %w", entries[k].Index, err)
			break
		}
		o.logStart = start
		results[k] = o
	}
	if err == nil {
		err = s.flush()
	}
	if err != nil {
		s.log.Discard()
		s.producers.rollback()
		s.cfg = before.cfg
		s.maxTime = before.maxTime
		s.epochs = before.epochs
		s.transactional = before.transactional
		s.marks = before.marks
		s.origin = before.origin
		s.begun = before.begun
		s.closed = before.closed
		s.back = before.back
		s.erased = before.erased
		s.log.SetLimits(s.cfg.SegmentBytes, s.cfg.SegmentMs)
		s.producers.restoreMaxAge(s.cfg.ProducerMaxAgeMs)
		return nil, err
	}
	s.producers.commit(s.maxTime)
	if n := len(entries); n > 0 {
		s.index = entries[n-1].Index
	}
	s.publish()
	return results, nil
}

// flush writes the staged batches. If an unreadable block is in their way, they wait for its repair.
func (s *StateMachine) flush() error {
	err := s.log.Flush()
	if errors.Is(err, segment.ErrUnreadable) {
		return fmt.Errorf("%w: %w", replicastate.ErrAwaitsRepair, fromSegment(err))
	}
	return err
}

// applyEntry applies one entry to the staged state. start is the log start as of the entry.
func (s *StateMachine) applyEntry(e *raftgroup.Entry, place *raftlog.Place, o *outcome, start *int64) error {
	d, err := decodeEntry(e.Data)
	if err != nil {
		return err
	}
	s.maxTime = max(s.maxTime, d.ms)
	switch d.kind {
	case KindBatch, KindResumed, KindTxnBatch, KindFlagged:
		if s.crowded != nil && s.crowded() {
			return errCrowded
		}
		b, err := decodeBatch(d.kind, d.payload)
		if err != nil {
			return err
		}
		b.placed = placedOf(place, e.Data, b.bytes)
		return s.applyBatch(b, epochOf(e.Term), o)
	case KindMarkers:
		// also if the disk is crowded: without markers, no partition's last stable offset moves (rule T17)
		return s.applyMarkers(d.payload, epochOf(e.Term))
	case KindConfig:
		return s.applyConfig(d.payload)
	case KindCleaned:
		c, err := decodeCleaned(d.payload)
		if err != nil {
			return err
		}
		return s.applyCleaned(c, o)
	case KindSealed:
		if len(d.payload) > 0 {
			return fmt.Errorf("%w: seal entry of %d bytes: %w", ErrCorrupt, len(d.payload), codec.ErrNewer)
		}
		s.log.Seal(s.lastStable())
		return nil
	case KindSwept:
		offset, err := decodeOffset(d.payload)
		if err != nil {
			return err
		}
		s.marks = s.marks.sweep(offset)
		return nil
	case KindLogStart:
		offset, err := decodeOffset(d.payload)
		if err != nil {
			return err
		}
		if s.origin == mirroring {
			o.err = ErrMirror // only the source removes records
			return nil
		}
		s.applyLogStart(offset, o, start)
		return nil
	case KindMirrored:
		return s.applyMirrored(e, place, o, start)
	case KindMirror:
		return s.applyMirrorChange(d.payload, epochOf(e.Term), o)
	case KindOffloaded:
		return s.applyOffloaded(d.payload, o)
	case KindBegun:
		return s.applyBegun(d.payload, epochOf(e.Term), o, start)
	case KindLoaded:
		return s.applyLoaded(d.payload, o)
	case KindClosed:
		return s.applyClosed(d.payload)
	case KindForgotten:
		return s.applyForgotten(d.payload)
	case KindRollbackCopy:
		return s.applyRollbackCopy(d.payload, o)
	case KindRewritten:
		return s.applyRewritten(d.payload, o)
	case KindErased:
		return s.applyErased(d.payload)
	default:
		return fmt.Errorf("%w: entry of kind %d: %w", ErrCorrupt, d.kind, codec.ErrNewer)
	}
}

func (s *StateMachine) applyConfig(payload []byte) error {
	cfg, err := decodeConfig(payload)
	if err != nil {
		return err
	}
	s.cfg = cfg
	s.log.SetLimits(cfg.SegmentBytes, cfg.SegmentMs)
	s.producers.setMaxAge(cfg.ProducerMaxAgeMs, s.maxTime)
	return nil
}

// applyLogStart moves the log start forward. Beyond the end of the log, it has no effect.
func (s *StateMachine) applyLogStart(offset int64, o *outcome, start *int64) {
	if next := s.log.StagedOffset(); offset > next {
		o.err = fmt.Errorf("%w: log start %d, the log ends at %d", ErrOffsetOutOfRange, offset, next)
	} else if offset > *start {
		*start = offset
		s.log.StageStart(offset)
		s.epochs = s.epochs.from(offset)
	}
}

// applyBatch appends a batch, unless its producer's transaction or sequence forbids it. The
// leader checked the batch before the proposal, and the raftlog its checksum (Checksum). If the bytes are not a valid
// batch now, they are corrupt, and a replica must not skip a corrupt entry by itself.
func (s *StateMachine) applyBatch(b entryBatch, epoch int32, o *outcome) error {
	h, err := record.Header(b.bytes)
	if err == nil && h.Size() != len(b.bytes) {
		err = fmt.Errorf("%w: a batch of %d bytes", record.ErrCorrupt, h.Size())
	}
	if err != nil {
		return fmt.Errorf("%w: %d bytes for a batch: %w", ErrCorrupt, len(b.bytes), err)
	}
	idempotent := h.ProducerID() >= 0
	if !b.of.IsZero() && !(idempotent && h.ProducerEpoch() >= 0 && h.IsTransactional() && !h.IsControl()) {
		return fmt.Errorf("%w: a transaction number for a batch that belongs to no transaction", ErrCorrupt)
	}
	dup, err := s.admitBatch(h, b)
	if err != nil && b.placed.Size > 0 {
		return raftgroup.ErrMisplaced // the next batch belongs where the blocks of this one are (rule O2)
	}
	if err != nil {
		o.err = err
		if errors.Is(err, ErrDuplicateSequence) {
			o.baseOffset = dup.baseOffset
		}
		return nil
	}
	// If b begins a segment, the one before keeps the last stable offset as of the earlier entries (rule T23).
	if o.baseOffset, err = s.log.StagePlaced(b.bytes, epoch, s.lastStable(), b.placed); err != nil {
		return raftgroup.ErrMisplaced
	}
	s.epochs = s.epochs.assign(epoch, o.baseOffset)
	if idempotent {
		shortLived := b.shortLived && s.producers.get(h.ProducerID(), s.maxTime) == nil
		s.producers.add(h, b.of, o.baseOffset, s.maxTime)
		if shortLived {
			s.producers.shorten(h.ProducerID())
		}
		s.arrivals.remove(h.ProducerID())
	}
	if !b.of.IsZero() {
		s.transactional = true
		s.txnRefs.remove(h.ProducerID()) // the table has it now
	}
	return nil
}

// admitBatch returns why a client's batch is not appended. With ErrDuplicateSequence it returns the original batch.
func (s *StateMachine) admitBatch(h record.Batch, b entryBatch) (batchRef, error) {
	switch {
	case s.origin == mirroring:
		return batchRef{}, ErrMirror
	case s.back.Closed:
		return batchRef{}, errReverting
	case s.isClosedFor(h):
		return batchRef{}, errClosed
	case h.ProducerID() < 0:
		return batchRef{}, nil
	}
	return s.producers.check(h, b.of, b.resumed, s.maxTime)
}

func (s *StateMachine) applyMarkers(payload []byte, epoch int32) error {
	date, ms, err := decodeMarkers(payload)
	if err != nil {
		return err
	}
	for _, m := range ms {
		s.applyMarker(m, date, epoch)
	}
	return nil
}

// applyMarker ends a transaction. It has no effect if the transaction has ended before (rule T6), or is one of a
// mirror's source.
func (s *StateMachine) applyMarker(m txnmarker.Marker, date int64, epoch int32) {
	p := s.producers.get(m.ProducerID, s.maxTime)
	txn := p.transactions()
	if !m.After(txn.ended) || txn.open.After(m.Number) || txn.open == ofSource {
		return
	}
	// Without records here, the marker gets none either. A client would take it for that of a later transaction (rule
	// T8).
	if txn.isOpen() {
		// An older transaction is only open if this partition is older than its coordinator, after a recovery.
		commit := m.Commit && txn.open == m.TxnRef
		s.stageMarker(record.Marker{
			ProducerID: m.ProducerID, Epoch: m.Epoch, Commit: commit, Coordinator: m.Coordinator, Timestamp: date,
			First: txn.first, // of this state, not of the leader's when it proposed (rule T11)
		}, epoch)
	}
	s.producers.change(m.ProducerID, p.end(m, s.maxTime))
	s.arrivals.remove(m.ProducerID)
	s.txnRefs.remove(m.ProducerID)
	s.transactional = true
}

// stageMarker appends the control batch of m.
func (s *StateMachine) stageMarker(m record.Marker, epoch int32) {
	b := record.EndMarker(m)
	_, err := record.Header(b)
	invariant.Check(err == nil, "marker %+v: %v", m, err)
	base := s.log.Stage(b, epoch, s.lastStable())
	s.epochs = s.epochs.assign(epoch, base)
}
