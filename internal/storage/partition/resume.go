package partition

import (
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/storage/record"
)

// A producer that is not in the table is new, or it was forgotten: after a long silence, or when its topic was deleted
// and created again. A new producer must begin at sequence 0 (correctness rule 3), a forgotten one goes on at its next
// sequence. Apply cannot distinguish them. The leader can, and marks the batches of forgotten producers, so
// that all replicas decide alike (ADR 32).

// IDRange has the producer ids from From up to To. A producer outside of the cluster's range got its id from the source
// of a mirror, from the cluster before a recovery, or from an older release.
type IDRange struct{ From, To int64 }

func (r IDRange) has(id int64) bool { return id >= r.From && id < r.To }

// expiryMargin is how long before its time a producer counts as expired for the leader. It may expire between the
// proposal and apply.
const expiryMargin = int64(10 * time.Second / time.Millisecond)

// resumes reports whether a batch that comes at now, ms, may be the next one of a producer that was forgotten. known
// and forgotten are the results of recall.
func (s *StateMachine) resumes(h record.Batch, known *producer, forgotten bool, now int64) bool {
	if known != nil {
		// An entry that is on its way may remove a silent producer, or lower the expiration.
		isSilent := now+expiryMargin-known.lastTime >= LeastExpiration.Milliseconds()
		forgotten = isSilent && h.ProducerEpoch() == known.epoch && h.BaseSequence() == known.next
		if !forgotten {
			return false
		}
	}
	if !s.arrivals.isFirst(h) {
		return false
	}
	return h.BaseSequence() > 0 && forgotten
}

// Overtakes reports whether a batch is of an unknown producer, and another batch of it has come first.
func (p *Partition) Overtakes(h record.Batch) bool {
	known, _ := p.sm.recall(h.ProducerID(), p.sm.view.Load().maxTime)
	return h.ProducerID() >= 0 && known == nil && !p.sm.arrivals.isFirst(h)
}

// recall returns a producer that is known at now, or else reports whether it may have been forgotten.
func (s *StateMachine) recall(id, now int64) (known *producer, forgotten bool) {
	s.producersMu.RLock()
	defer s.producersMu.RUnlock()
	if p, ok := s.table.Get(id); ok {
		if p.next == anySequence || s.expired(p, now) {
			return nil, true
		}
		return p, false
	}
	return nil, !s.own.has(id) || id < max(s.forgottenBelow, s.older())
}

// maxNotes bounds the memory for producers that do not repeat a refused batch. At the limit, all are removed.
const maxNotes = 10_000

// notes has facts about producers that the leader knows earlier than apply, by the producers' ids.
type notes[V any] struct {
	some atomic.Bool // there are any; read without the lock
	mu   sync.Mutex
	of   map[int64]V
}

// put requires the lock.
func (n *notes[V]) put(id int64, v V) {
	if n.of == nil || len(n.of) >= maxNotes {
		n.of = make(map[int64]V)
	}
	n.of[id] = v
	n.some.Store(true)
}

// remove forgets a producer. Apply calls it for each batch.
func (n *notes[V]) remove(id int64) {
	if !n.some.Load() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.of, id)
	n.some.Store(len(n.of) > 0)
}

// arrivals has, for each unknown producer, the first batch that came from it. Apply removes the producer when it has
// stored a batch of it. Until then, only the first batch may resume the producer: the later ones must not overtake it.
type arrivals struct{ notes[arrival] }

type arrival struct {
	epoch int16
	seq   int32
}

// isFirst reports whether h is the first batch of its producer, or that one again.
func (a *arrivals) isFirst(h record.Batch) bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	now := arrival{h.ProducerEpoch(), h.BaseSequence()}
	first, noted := a.of[h.ProducerID()]
	switch {
	case !noted:
		first = now
	case now.epoch > first.epoch:
		// A new epoch begins at sequence 0, whichever batch arrives first. After a rejected batch, Java's producer
		// raises its epoch and renumbers a batch that is still in flight. The next one then arrives before it.
		first = arrival{epoch: now.epoch}
	default:
		return first == now
	}
	a.put(h.ProducerID(), first)
	return first == now
}

// follows reports whether h can only be stored after an earlier batch of its producer. It makes no note.
func (a *arrivals) follows(h record.Batch) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	first, ok := a.of[h.ProducerID()]
	return ok && first.epoch == h.ProducerEpoch() && record.SequenceBefore(first.seq, h.BaseSequence())
}
