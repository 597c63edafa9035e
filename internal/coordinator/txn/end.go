package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/storage/txnmarker"
)

// decide ends the open transaction. p is the producer in its markers: participants refuse older epochs from then on.
func (t *Txn) decide(commit bool, p Producer, at position) {
	t.Phase, t.SinceMs, t.Committed = PhaseAborting, at.ms, commit
	if commit {
		t.Phase = PhaseCommitting
	}
	t.markedAs, t.coordinator = p, int32(at.Term)
}

// abort ends the open transaction for the coordinator. It raises the epoch once (correctness rule T19).
func (t *Txn) abort(by answered, at position) {
	t.Producer, t.answered = t.Producer.fenced(), by
	t.decide(false, t.Producer, at)
}

// end applies an EndTxn request.
func (s *state) end(e *endEntry, at position) result {
	t := s.txn(e.id)
	err := t.check(e.producer)
	by := answered{answeredAbort, e.producer}
	if e.commit {
		by.request = answeredCommit
	}
	open := err == nil && t.Phase == PhaseOpen
	switch {
	case err == nil && !t.next.number.IsZero():
		// it ends the next transaction, also if it looks like a repeated request
		return result{t, kerr.ConcurrentTransactions}
	case !open && t != nil && (t.answered == by || e.abortsAfterTimeout(t)):
		return result{t, nil} // a repeated request
	case err != nil:
		return result{t, err}
	case !open && e.bump && t.Phase.Decided():
		return result{t, kerr.ConcurrentTransactions}
	case !open && (!e.bump || e.commit):
		return result{t, kerr.InvalidTxnState}
	}
	n := *t
	n.answered, n.SinceMs = by, at.ms
	markedAs := e.producer
	if e.bump {
		n.Producer, markedAs = e.producer.next(e.spare), e.producer.fenced()
	}
	if open {
		n.decide(e.commit, markedAs, at)
	}
	return s.put(n)
}

// abortsAfterTimeout reports whether e aborts a transaction that the coordinator has aborted, and the client can
// continue with the epoch in the answer. A client before KIP-890 part 2 gets no epoch: it continues with
// InitProducerId.
func (e *endEntry) abortsAfterTimeout(t *Txn) bool {
	return e.bump && !e.commit && t.answered == answered{answeredTimeout, e.producer} && t.Producer.Epoch != usedUp
}

// expire aborts a transaction, unless it has ended.
func (s *state) expire(e *expireEntry, at position) result {
	t := s.txn(e.id)
	if t == nil || t.Phase != PhaseOpen || t.Number != e.number {
		return result{t, nil}
	}
	n := *t
	n.abort(answered{answeredTimeout, t.Producer}, at)
	return s.put(n)
}

// settle makes the transactional id of a decided transaction idle, or opens its next transaction. That of another
// cluster (moveTo) has no client any more and is aborted.
func (s *state) settle(number txnmarker.Number, at position) {
	t := s.numbered(number)
	if t == nil || !t.Phase.Decided() {
		return
	}
	n := *t.settled(at.ms)
	if n.Phase == PhaseOpen && n.Producer.Epoch == usedUp {
		n.decide(false, n.Producer, at)
	}
	s.put(n)
}
