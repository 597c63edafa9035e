package share

import (
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// With an exact limit, many requests in a row get a few records of the same large batch. A queue keeps that batch, and
// sends each request a small batch with only its records. So the log is read once, and no client checks, decompresses
// and skips the records of the others. Beyond the limits below, a request gets the whole batch, which is valid, too.

const (
	// maxKeptBatch limits the uncompressed records of a kept batch.
	maxKeptBatch = 8 << 20
	// maxKeptBytes is the memory from which on the queues of a node keep no further batch.
	maxKeptBytes = 32 << 20
	// keepFor is how long a batch is kept, and so how long a record can be delivered after compaction has removed it.
	keepFor = 5 * time.Second
)

// keptBatch is a batch that is not void. Only the Reader with the turn to read uses its records.
type keptBatch struct {
	state     *sharestate.Queue // for which it was read
	committed bool              // the isolation level of that read
	readAt    int64
	first     int64 // of the read; the batch begins later if compaction has left a gap before it
	end       int64
	size      int             // in the log
	backlog   bool            // of that read
	divided   *record.Divided // nil if the batch is too large or malformed
	memory    int64
}

// has reports whether the read of a plan would begin with this batch. k may be nil.
func (k *keptBatch) has(p *plan) bool {
	if k == nil || k.state != p.state || k.committed != p.committed {
		return false
	}
	return k.first <= p.from && p.from < k.end
}

// part returns the records of a plan as a batch, with their offsets. It returns no offsets if the whole batch is
// better: the request can take all of it, or it is smaller because it is compressed.
func (k *keptBatch) part(p *plan) (res partition.ReadResult, offsets []sharestate.Batch) {
	if !k.has(p) || k.divided == nil || !p.wantsPartOf(k.end-k.first) {
		return res, nil
	}
	part, ok := k.divided.Part(p.from, p.offsets)
	if !ok || part.Size() > k.size {
		return res, nil
	}
	for offset := range part.Offsets() {
		offsets = append(offsets, sharestate.Batch{First: offset, End: offset + 1})
	}
	res.Buffer = bytepool.Get(part.Size())
	res.Data = part.Append(res.Buffer[:0])
	res.Backlog = k.backlog
	return res, offsets
}

// wantsPartOf reports whether the request cannot take a whole batch with so many offsets.
func (p *plan) wantsPartOf(offsets int64) bool { return p.want.Exact && p.offsets < offsets }

// keep keeps the first batch of a read in place of the one before, if the request wants only a part of it. It returns
// nil if it keeps nothing new. The caller has the turn to read.
func (q *queue) keep(p *plan, res *partition.ReadResult, first sharestate.Batch) *keptBatch {
	if first.Void || !p.wantsPartOf(first.End-first.First) || p.kept.has(p) {
		return nil
	}
	q.mu.Lock()
	q.setKept(nil)
	q.mu.Unlock()
	if q.all.keptBytes.Load() >= maxKeptBytes {
		return nil
	}
	b, _ := record.Header(res.Data) // the read has checked it
	k := &keptBatch{
		state: p.state, committed: p.committed, readAt: q.all.now(), first: min(p.from, first.First),
		end: first.End, size: b.Size(), backlog: res.Backlog,
	}
	if divided, err := record.Divide(b, maxKeptBatch); err == nil {
		k.divided, k.memory = divided, int64(divided.Memory())
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.setKept(k)
	return k
}

// setKept replaces the kept batch. k may be nil. The lock is held.
func (q *queue) setKept(k *keptBatch) {
	if q.kept != nil {
		q.all.keptBytes.Add(-q.kept.memory)
	}
	if k != nil {
		q.all.keptBytes.Add(k.memory)
	}
	q.kept = k
}

// checkKept drops the kept batch if it is old, or the queue has no Reader. The lock is held.
func (q *queue) checkKept(readers int32) {
	if q.kept != nil && (readers == 0 || q.all.now()-q.kept.readAt > int64(keepFor)) {
		q.setKept(nil)
	}
}
