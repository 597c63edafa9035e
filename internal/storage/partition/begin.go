package partition

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/ordered"
	"chronik/internal/storage/segment"
)

// This file lets a new partition begin with the state of another one. Package clone has the rules.

// ErrBegun means that a partition cannot begin with the state of another one, because it has begun before.
var ErrBegun = errors.New("the partition has begun already")

// State describes the state in a backup.
type State struct {
	Segments       []segment.Info
	LogStartOffset int64
	NextOffset     int64
	// OpenTransactions counts the transactions that have not ended.
	OpenTransactions int
	// Closed is the result of the function Closed.
	Closed ident.Index
	// Erased is the last erasure whose records are gone.
	Erased Token
}

// ReadState decodes the blob of a partition's backup.
func ReadState(blob []byte) (State, error) {
	s, err := decodeState(blob)
	if err != nil {
		return State{}, err
	}
	return State{s.segments, s.start, s.next, s.open.Len(), s.closed, s.erased}, nil
}

// Removes reports whether the blob of an older backup may have records that a newer one has lost. After an erasure, it
// may even if no segment has changed, because the erasure is done only when the oldest backup has its token.
func Removes(older, newer []byte) bool {
	was, err := decodeState(older)
	now, failure := decodeState(newer)
	if err != nil || failure != nil {
		return false
	}
	return was.erased != now.erased || slices.ContainsFunc(was.segments, func(i segment.Info) bool {
		same, _ := segmentAt(now.segments, i.BaseOffset)
		return same.Size == 0 || same.Name() != i.Name()
	})
}

// waitsForOrigin reports whether the partition must begin with the state of another one, and has not done so yet.
func (s *StateMachine) waitsForOrigin() bool {
	if s.awaits == nil {
		return false
	}
	v := s.view.Load()
	return v.next == 0 && !v.begun && s.awaits()
}

// Awaiting reports whether this replica leads a partition that waits for Begin. Until then it is no leader for any
// other method.
func (p *Partition) Awaiting() bool { return p.elected() != nil && p.sm.waitsForOrigin() }

// Begin gives an empty partition the records of another one on all replicas. blob is the state in a backup of that one;
// nil: it was empty. All its segments are remote here, and the caller copies them. Open transactions are aborted.
// Errors: ErrBegun, ErrSourceEpoch, ErrCorrupt, and those of Append.
func (p *Partition) Begin(ctx context.Context, blob []byte) error {
	lead := p.elected()
	if lead == nil {
		return ErrNotLeader
	}
	source, err := loadState(blob)
	if err != nil {
		return err
	}
	date := p.sm.wall().UnixMilli()
	st := source.forClone(lead.epoch, date)
	if err := segment.CheckRemote(st.segments, st.start, st.next); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err) // in apply, this would stop all replicas
	}
	payload := bytes.NewBuffer(binary.BigEndian.AppendUint64(nil, uint64(date)))
	if _, err := st.writeTo(payload); err != nil {
		return err
	}
	return p.commandOf(ctx, lead, KindBegun, payload.Bytes())
}

// forClone returns the part of s with which a clone begins. A segment that is not remote in s gets a folder with the
// count 0, which Offload never uses.
func (s *state) forClone(term int32, date int64) *state {
	c := newState()
	c.start, c.next, c.epochs, c.erased = s.start, s.next, s.epochs, s.erased
	c.transactional, c.sealed, c.begun = s.transactional, len(s.segments) > 0, true
	stable := s.next
	s.open.Scan(func(first, id int64) bool {
		p := *s.producers.Value(id)
		p.shortLived = false // the clone's cluster may have older nodes
		c.producers.Set(id, &p)
		stable = min(stable, first)
		return true
	})
	for k, i := range s.segments {
		if k == len(s.segments)-1 && !s.sealed {
			i.LastStable = stable
		}
		if !i.IsRemote() {
			i.Folder, i.Written = segment.Folder{Term: int64(term)}, date
		}
		i.Clean = 0
		c.segments = append(c.segments, i)
	}
	return c
}

// decodeBegun decodes the payload of a KindBegun.
func decodeBegun(payload []byte) (date int64, st *state, err error) {
	r := codec.NewReader(payload, ErrCorrupt)
	date = int64(r.U64("date"))
	blob := r.Bytes(uint64(r.Len()), "state")
	if err := r.End(); err != nil {
		return 0, nil, err
	}
	st, err = decodeState(blob)
	return date, st, err
}

// applyBegun takes over the state of another partition, and aborts its open transactions. Nothing is staged.
func (s *StateMachine) applyBegun(payload []byte, term int32, o *outcome, start *int64) error {
	date, st, err := decodeBegun(payload)
	switch {
	case err != nil:
		return err
	case s.begun || s.origin != ownRecords || s.log.NextOffset() > 0:
		o.err = ErrBegun // rule K3
		return nil
	case st.epochs.last() >= term:
		o.err = fmt.Errorf("%w: %d, the term is %d", ErrSourceEpoch, st.epochs.last(), term) // rule K2
		return nil
	}
	if err := s.log.Tiers().StageBegin(st.segments, st.start, st.next); err != nil {
		return err
	}
	*start, s.epochs, s.erased, s.begun = st.start, st.epochs, st.erased, true
	s.transactional = s.transactional || st.transactional
	for _, id := range ordered.Values(st.open) {
		p, _ := st.producers.Get(id)
		s.producers.change(id, p)
	}
	s.abortSourceTransactions(date, term)
	return nil
}

// ForgetProducers removes all producers but those with an open transaction. A replica that is made from a backup lacks
// their newest batches, so it would refuse their next ones (rule P7). No replica may run with the state machine yet.
func (s *StateMachine) ForgetProducers() {
	for _, id := range ordered.Keys(s.table) {
		if p, _ := s.table.Get(id); !p.transactions().isOpen() {
			s.producers.set(id, nil)
		}
	}
	s.publish()
}
