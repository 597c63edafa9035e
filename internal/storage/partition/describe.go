package partition

import "time"

// Producer is an idempotent producer that a partition remembers.
type Producer struct {
	ID           int64
	Epoch        int16
	LastSequence int32         // -1 if it is unknown
	Idle         time.Duration // since its last batch or marker
	FirstOffset  int64         // the first offset of its open transaction; -1 without one
}

// Producers returns the producers that this replica remembers, by id.
func (p *Partition) Producers() []Producer {
	now := p.now()
	p.sm.producersMu.Lock()
	t := producers{table: p.sm.table.Copy(), maxAge: p.sm.maxAge}
	p.sm.producersMu.Unlock()
	var all []Producer
	t.table.Scan(func(id int64, known *producer) bool {
		if t.expired(known, now) {
			return true
		}
		d := Producer{
			ID:           id,
			Epoch:        known.epoch,
			LastSequence: max(known.next-1, -1),
			Idle:         time.Duration(now-known.lastTime) * time.Millisecond,
			FirstOffset:  -1,
		}
		if known.n > 0 {
			d.LastSequence = known.batches[known.n-1].lastSeq
		}
		if txn := known.transactions(); txn.isOpen() {
			d.FirstOffset = txn.first
		}
		all = append(all, d)
		return true
	})
	return all
}

// now returns the time of the partition, ms: that of its leader if this replica leads, else that of the last entry.
func (p *Partition) now() int64 {
	if lead := p.leading(); lead != nil {
		return lead.stamp(time.Now())
	}
	return p.sm.view.Load().maxTime
}
