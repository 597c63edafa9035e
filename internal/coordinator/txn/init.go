package txn

import "github.com/twmb/franz-go/pkg/kerr"

// next returns the client's next producer after p: the next epoch, or the spare producer id if the epochs are used up.
func (p Producer) next(spare int64) Producer {
	if p.Epoch >= lastEpoch {
		return Producer{ID: spare}
	}
	return p.fenced()
}

// fenced returns the producer after an abort by the coordinator, which needs no spare producer id: the epoch may be
// usedUp. p has an epoch that a client can have.
func (p Producer) fenced() Producer { return Producer{p.ID, p.Epoch + 1} }

// init applies an InitProducerId request. A transaction that is open is aborted first. The request is then proposed
// again, as after each answer with CONCURRENT_TRANSACTIONS.
func (s *state) init(e *initEntry, at position) result {
	t := s.txn(e.id)
	if t == nil {
		return s.put(Txn{ID: e.id, Producer: Producer{ID: e.spare}, TimeoutMs: e.timeoutMs, SinceMs: at.ms})
	}
	repeated := t.answered.request != answeredNone && e.previous == t.answered.producer && e.previous != t.Producer
	by := answered{}
	switch {
	case repeated:
		by = t.answered
	case e.previous == t.Producer:
		by = answered{answeredInit, e.previous}
	case e.previous != noProducer:
		return result{t, kerr.ProducerFenced}
	}
	switch {
	case t.Phase.Decided():
		return result{t, kerr.ConcurrentTransactions}
	case repeated && t.Producer.Epoch != usedUp:
		return result{t, nil}
	}
	n := *t
	n.TimeoutMs = e.timeoutMs
	if t.Phase == PhaseOpen {
		n.abort(by, at)
		return result{s.put(n).txn, kerr.ConcurrentTransactions}
	}
	n.Producer, n.answered, n.SinceMs = t.Producer.next(e.spare), by, at.ms
	return s.put(n)
}

// forget removes the transactional ids that were not used since the leader has chosen them.
func (s *state) forget(e *forgetEntry) {
	for _, id := range e.ids {
		if t := s.txn(id); t != nil && t.Phase == PhaseIdle && t.SinceMs <= e.beforeMs {
			s.txns.Delete(id)
			s.bytes -= sizeOf(id)
		}
	}
}

// moveTo makes the state one of this cluster. If it comes from another cluster, the partitions may be from another time
// than the state. So open transactions are aborted, and every transactional id gets a new producer id. settle aborts a
// next transaction, because an id has one decided transaction at a time.
func (s *state) moveTo(cluster string, at position) {
	if s.cluster == cluster {
		return
	}
	s.cluster = cluster
	for t := range s.clone().all() {
		n := *t
		if t.Phase == PhaseOpen {
			n.abort(answered{}, at)
		}
		n.Producer.Epoch, n.answered = usedUp, answered{}
		s.put(n)
	}
}
