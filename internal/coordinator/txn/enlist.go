package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
)

// check returns the error of a request whose producer is not the current one.
func (t *Txn) check(p Producer) error {
	switch {
	case t == nil || p.ID != t.Producer.ID:
		return kerr.InvalidProducerIDMapping
	case p.Epoch != t.Producer.Epoch || p.Epoch == usedUp:
		return kerr.ProducerFenced
	}
	return nil
}

// enlist adds participants to the open transaction. If none is open, it begins one, whose number is the position of
// this entry. An early entry does the same for the next transaction while the last one is not settled.
func (s *state) enlist(e *enlistEntry, at position) result {
	t := s.txn(e.id)
	if err := t.check(e.producer); err != nil {
		return result{t, err}
	}
	n := *t
	switch {
	case t.Phase.Decided() && !e.early:
		return result{t, kerr.ConcurrentTransactions}
	case t.Phase.Decided():
		if t.next.number.IsZero() {
			n.next.number = at.Number
		}
		n.next.askedMs, n.next.participants = at.ms, union(t.next.participants, e.participants)
		return s.put(n)
	case t.Phase == PhaseIdle:
		n.Phase = PhaseOpen
		n.SinceMs = at.ms
		n.Number = at.Number
		n.Committed = false
	}
	n.Participants = union(t.Participants, e.participants)
	return s.put(n)
}

// union returns the participants of both lists in ascending order.
func union(a, b []ident.RaftGroupID) []ident.RaftGroupID {
	all := append(slices.Clone(a), b...)
	slices.Sort(all)
	return slices.Compact(all)
}
