package partition

import (
	"fmt"
	"math"
	"sync"

	"chronik/internal/base/ordered"
	"chronik/internal/storage/record"
	"chronik/internal/storage/txnmarker"
)

// cachedBatches is the number of batches of a producer in which duplicates are found (KIP-98: the
// number of requests that a producer may have in flight).
const cachedBatches = 5

// batchRef is a batch in the producer table.
type batchRef struct {
	baseSeq, lastSeq int32
	baseOffset       int64
	time             int64 // leader time, ms
}

// producer is the state of an idempotent producer. It is immutable: each change creates a new one.
type producer struct {
	epoch int16
	// n is the number of batches; the newest is the last one. It is 0 after a marker.
	n uint8
	// shortLived: it expires after ShortExpiration at the latest, because its client makes too many.
	shortLived bool
	// next is the sequence at which the producer goes on; anySequence if only markers are known of it.
	next    int32
	batches [cachedBatches]batchRef
	// lastTime is the largest leader time at its last batch or marker, ms.
	lastTime int64
	txn      *transactions // nil: it never had one here
}

const anySequence int32 = -1

// with returns the state after another batch.
func (p *producer) with(epoch int16, b batchRef) *producer {
	next := &producer{epoch: epoch, next: nextSequence(b.lastSeq), lastTime: b.time}
	if p != nil {
		next.txn = p.txn
		next.shortLived = p.shortLived
		if p.epoch == epoch {
			next.n = uint8(copy(next.batches[:cachedBatches-1], p.batches[max(0, int(p.n)-cachedBatches+1):p.n]))
		}
	}
	next.batches[next.n] = b
	next.n++
	return next
}

// producers is the producer table of a partition. Only the apply goroutine changes it.
// The encoder of a checkpoint uses a copy by Map.Copy.
type producers struct {
	// mu is locked while the four fields below change. Other goroutines lock it to read them.
	mu    *sync.RWMutex
	table *ordered.Map[int64, *producer]
	// open has the producers with an open transaction, by the offset of its first record.
	open *ordered.Map[int64, int64]
	// maxAge is how long a producer without new batches is remembered, in ms of leader time.
	maxAge int64
	// forgottenBelow is above the ids of all own producers that were removed. Replicas may differ in it.
	forgottenBelow int64
	own            IDRange
	// purged is the time at which expired producers were last removed.
	purged int64
	// purgeFrom is the id at which their removal goes on.
	purgeFrom int64
	// undo has the old states of the producers that changed since the last commit.
	undo []undo
}

type undo struct {
	id  int64
	old *producer // nil if there was none
}

// get returns a producer's state; nil if it is unknown or expired. An expired producer may still be
// in the table, which has no effect.
func (t *producers) get(id, now int64) *producer {
	p, ok := t.table.Get(id)
	if !ok || t.expired(p, now) {
		return nil
	}
	return p
}

// expired reports whether a producer counts as unknown. One with an open transaction does not (rule T9).
func (t *producers) expired(p *producer, now int64) bool {
	age := now - p.lastTime
	if p.shortLived && age >= ShortExpiration.Milliseconds() {
		return !p.transactions().isOpen()
	}
	return age >= t.maxAge && age > 0 && !p.transactions().isOpen()
}

// check accepts or refuses a batch of an idempotent producer as Kafka's broker does (KIP-98), except that an unknown
// producer must begin at sequence 0 unless resumed is set (correctness rule 3). With ErrDuplicateSequence it returns
// the original batch. The zero TxnRef is that of a batch without a transaction.
func (t *producers) check(h record.Batch, of txnmarker.TxnRef, resumed bool, now int64) (batchRef, error) {
	p := t.get(h.ProducerID(), now)
	txn := p.transactions()
	if err := txn.admit(of); err != nil {
		return batchRef{}, fmt.Errorf("%w: producer %d", err, h.ProducerID())
	}
	epoch, base, last := h.ProducerEpoch(), h.BaseSequence(), h.LastSequence()
	switch {
	case p != nil && epoch < p.epoch:
		return batchRef{}, fmt.Errorf("%w: producer %d has epoch %d, the batch %d", ErrInvalidProducerEpoch,
			h.ProducerID(), p.epoch, epoch)
	case p == nil || (epoch == p.epoch && p.next == anySequence):
		if base != 0 && (base < 0 || !resumed) {
			return batchRef{}, fmt.Errorf("%w: producer %d is unknown and starts at sequence %d", ErrOutOfOrderSequence,
				h.ProducerID(), base)
		}
	case epoch > p.epoch:
		if base != 0 {
			return batchRef{}, fmt.Errorf("%w: producer %d starts epoch %d at sequence %d", ErrOutOfOrderSequence,
				h.ProducerID(), epoch, base)
		}
	default:
		for _, b := range p.batches[:p.n] {
			same := of.IsZero() || (txn.isOpen() && b.baseOffset >= txn.first) // transaction
			if same && b.baseSeq == base && b.lastSeq == last {
				return b, ErrDuplicateSequence
			}
		}
		if base != p.next {
			return batchRef{},
				fmt.Errorf("%w: producer %d sends sequence %d, expected %d", ErrOutOfOrderSequence, h.ProducerID(),
					base, p.next)
		}
	}
	return batchRef{}, nil
}

// nextSequence returns the sequence after seq. 0 follows the largest int32.
func nextSequence(seq int32) int32 {
	if seq == math.MaxInt32 {
		return 0
	}
	return seq + 1
}

// set replaces the state of a producer; nil removes it. It returns the old state.
func (t *producers) set(id int64, p *producer) (old *producer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p == nil {
		old, _ = t.table.Delete(id)
	} else {
		old, _ = t.table.Set(id, p)
	}
	if was := old.transactions(); was.isOpen() {
		t.open.Delete(was.first)
	}
	if is := p.transactions(); is.isOpen() {
		t.open.Set(is.first, id)
	}
	return old
}

// copy returns a copy of the table, for another goroutine.
func (t *producers) copy() *ordered.Map[int64, *producer] {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.table.Copy()
}

// add adds a batch to the table. If it has a TxnRef, it opens the transaction.
func (t *producers) add(h record.Batch, of txnmarker.TxnRef, baseOffset, now int64) {
	p := t.get(h.ProducerID(), now).with(h.ProducerEpoch(),
		batchRef{h.BaseSequence(), h.LastSequence(), baseOffset, now})
	if txn := p.transactions(); !of.IsZero() && !txn.isOpen() {
		p.txn = &transactions{ended: txn.ended, open: of, first: baseOffset, since: now}
	}
	t.change(h.ProducerID(), p)
}

// shorten makes a producer of the table short-lived.
func (t *producers) shorten(id int64) {
	p := *t.table.Value(id)
	p.shortLived = true
	t.change(id, &p)
}

// change replaces the state of a producer until the next rollback or commit.
func (t *producers) change(id int64, p *producer) {
	t.undo = append(t.undo, undo{id, t.set(id, p)})
}

// rollback undoes every change since the last commit, newest first.
func (t *producers) rollback() {
	for k := len(t.undo) - 1; k >= 0; k-- {
		t.set(t.undo[k].id, t.undo[k].old)
	}
	t.commit(math.MinInt64)
}

// commit makes the changes final. From time to time it removes expired producers, one step in each call.
func (t *producers) commit(now int64) {
	// The first difference overflows, because purged begins as the lowest int64.
	if age := now - t.purged; now > t.purged && (age < 0 || age >= t.maxAge/8) {
		t.purgeStep(now)
	}
	clear(t.undo)
	t.undo = t.undo[:0]
	if cap(t.undo) >= forgetStep {
		t.undo = nil // thousands of partitions would keep this much after a removal
	}
}

// purgeStep removes the expired ones among the next producers.
func (t *producers) purgeStep(now int64) {
	last := t.step(t.purgeFrom, func(*producer) {})
	t.forget(forgetting{First: t.purgeFrom, Last: last, Before: math.MinInt64}, now)
	if last == math.MaxInt64 {
		t.purged, t.purgeFrom = now, 0
	} else {
		t.purgeFrom = last + 1
	}
}

// purge removes all expired producers.
func (t *producers) purge(now int64) {
	t.forget(forgetting{Last: math.MaxInt64, Before: math.MinInt64}, now)
}

// setMaxAge changes how long producers are remembered. Producers that have expired before
// stay forgotten, on replicas that have removed them and on those that have not.
func (t *producers) setMaxAge(maxAge, now int64) {
	if maxAge > t.maxAge {
		t.purge(now)
	}
	if maxAge < t.maxAge {
		// All replicas begin again. Otherwise an idle follower could keep producers that its leader does not see.
		t.purged, t.purgeFrom = math.MinInt64, 0
	}
	t.restoreMaxAge(maxAge)
}

func (t *producers) restoreMaxAge(maxAge int64) {
	t.mu.Lock()
	t.maxAge = maxAge
	t.mu.Unlock()
}
