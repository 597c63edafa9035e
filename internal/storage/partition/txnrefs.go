package partition

import (
	"context"
	"time"

	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// txnRefs has, for each producer, the TxnRef of a transaction that is not open here yet. Apply removes it when the
// transaction opens or ends. The coordinator gives a lost one again.
type txnRefs struct{ notes[held] }

type held struct {
	epoch int16
	txnmarker.TxnRef
	at time.Time
}

// keepTxnRef is how long a TxnRef is known before its first batch is applied. It must be much shorter than the time for
// which producers are remembered: without its producer, the partition no longer knows that the transaction has ended.
const keepTxnRef = time.Minute

// TxnRef identifies the producer's current transaction, if this replica knows it and the transaction has not ended
// here.
func (p *Partition) TxnRef(producerID int64, epoch int16) (txnmarker.TxnRef, bool) {
	t := &p.sm.txnRefs
	t.mu.Lock()
	h := t.of[producerID] // before the table: apply removes it after it has changed that
	t.mu.Unlock()
	p.sm.producersMu.RLock()
	defer p.sm.producersMu.RUnlock()
	known, _ := p.sm.table.Get(producerID)
	txn := known.transactions()
	if txn.isOpen() && known.epoch == epoch {
		return txn.open, true
	}
	keepMs := min(keepTxnRef.Milliseconds(), p.sm.maxAge/4)
	if h.epoch == epoch && h.After(txn.ended) && time.Since(h.at).Milliseconds() < keepMs {
		return h.TxnRef, true
	}
	return txnmarker.TxnRef{}, false
}

// Remember keeps a TxnRef that the coordinator gave for a transaction of this producer.
func (p *Partition) Remember(producerID int64, epoch int16, t txnmarker.TxnRef) {
	if known, _ := p.TxnRef(producerID, epoch); known == t {
		return
	}
	n := &p.sm.txnRefs
	n.mu.Lock()
	defer n.mu.Unlock()
	n.put(producerID, held{epoch, t, time.Now()})
}

// Mark ends transactions with one entry. It calls done exactly once, with nil when all of them have ended here, now or
// before.
func (p *Partition) Mark(ms []txnmarker.Marker, done func(error)) {
	p.propose(context.Background(), KindMarkers, encodeMarkers(p.sm.wall().UnixMilli(), ms),
		func(_ raftgroup.Result, err error) { done(fromEngine(err)) })
}

// OpenTxn is a transaction that is open in a partition.
type OpenTxn struct {
	txnmarker.TxnRef
	ProducerID  int64
	Epoch       int16
	FirstOffset int64
	Age         time.Duration
}

// Open returns the transactions of this cluster that have been open for at least age, the oldest first.
func (p *Partition) Open(age time.Duration) []OpenTxn {
	var open []OpenTxn
	p.eachOpen(func(t OpenTxn) bool {
		if t.Age < age {
			return false // the later ones are younger
		}
		if t.TxnRef != ofSource {
			open = append(open, t)
		}
		return true
	})
	return open
}

// HasTransactions reports whether the partition has ever had a transaction.
func (p *Partition) HasTransactions() bool { return p.sm.view.Load().transactional }

// LocalAborted returns the aborted transactions that have ended in the segments on this node, by first offset.
func (p *Partition) LocalAborted() (all []segment.Aborted, err error) {
	from := p.LocalStartOffset()
	err = p.read(func(v *view) (err error) {
		if from < v.stable {
			all, err = v.log.Aborted(from, v.stable)
		}
		return err
	})
	return all, err
}

// Oldest returns the transaction at the last stable offset; false if none is open.
func (p *Partition) Oldest() (oldest OpenTxn, ok bool) {
	p.eachOpen(func(t OpenTxn) bool {
		oldest, ok = t, true
		return false
	})
	return oldest, ok
}

// eachOpen calls fn with the open transactions, the oldest first, until it returns false.
func (p *Partition) eachOpen(fn func(OpenTxn) bool) {
	if p.sm.view.Load().open == 0 {
		return
	}
	now := p.now()
	p.sm.producersMu.RLock()
	defer p.sm.producersMu.RUnlock()
	p.sm.open.Scan(func(first, id int64) bool {
		known, _ := p.sm.table.Get(id)
		txn := known.transactions()
		return fn(OpenTxn{
			TxnRef:      txn.open,
			ProducerID:  id,
			Epoch:       known.epoch,
			FirstOffset: first,
			Age:         time.Duration(now-txn.since) * time.Millisecond,
		})
	})
}
