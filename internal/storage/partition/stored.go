package partition

import (
	"slices"

	"chronik/internal/storage/record"
)

// Stored reports whether a batch repeats one of the last batches of its producer. Append does not store it again.
func (p *Partition) Stored(h record.Batch) bool {
	now := p.now() + expiryMargin
	p.sm.producersMu.RLock()
	defer p.sm.producersMu.RUnlock()
	known := p.sm.get(h.ProducerID(), now)
	if known == nil || known.epoch != h.ProducerEpoch() {
		return false
	}
	return slices.ContainsFunc(known.batches[:known.n], func(b batchRef) bool {
		return b.baseSeq == h.BaseSequence() && b.lastSeq == h.LastSequence()
	})
}
