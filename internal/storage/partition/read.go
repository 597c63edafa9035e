package partition

import (
	"fmt"
	"iter"

	"chronik/internal/base/invariant"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// Query names the batches of a read: whole ones, beginning with the one that contains Offset. They are as many as fit
// into MaxBytes, at least one, and all below the high watermark.
type Query struct {
	Offset   int64
	MaxBytes int
	// Committed ends the batches at the last stable offset. They include the records of aborted transactions, which the
	// result lists.
	Committed bool
	// AnyReplica lets a follower answer, with its own watermarks. Its segments contain only committed records, but it
	// may lack the newest.
	AnyReplica bool
	// InFile allows batches that stay in their file. The caller must release them.
	InFile bool
	// CopyBytes is that of segment.Query.
	CopyBytes int
	// WithErased also returns the records that an erasure has yet to remove.
	WithErased bool
}

// ReadResult is the result of a read. The watermarks are also valid with an error.
type ReadResult struct {
	segment.Batches  // none at the end of the log
	HighWatermark    int64
	LastStableOffset int64
	LogStartOffset   int64
	LeaderEpoch      int32
}

// All returns the batches in Data. A void batch has no records for readers of committed data: it is a marker, or it
// belongs to one of the aborted transactions.
func (r *ReadResult) All() iter.Seq2[record.Batch, bool] {
	return func(yield func(b record.Batch, void bool) bool) {
		later, until := r.Aborted, map[int64]int64{} // the marker of each producer's last aborted transaction
		for data := r.Data; len(data) > 0; {
			b, err := record.Header(data)
			invariant.Check(err == nil, "a batch that the read has checked: %v", err)
			for ; len(later) > 0 && later[0].First < b.NextOffset(); later = later[1:] {
				until[later[0].ProducerID] = later[0].Marker
			}
			data = data[b.Size():]
			if !yield(b, b.IsControl() || (b.IsTransactional() && b.BaseOffset() < until[b.ProducerID()])) {
				return
			}
		}
	}
}

// Read is Fetch of a copy from the leader.
func (p *Partition) Read(offset int64, maxBytes int) (ReadResult, error) {
	return p.Fetch(Query{Offset: offset, MaxBytes: maxBytes})
}

// ReadCommitted is Read up to the last stable offset.
func (p *Partition) ReadCommitted(offset int64, maxBytes int) (ReadResult, error) {
	return p.Fetch(Query{Offset: offset, MaxBytes: maxBytes, Committed: true})
}

// Fetch returns the batches of a query. Errors: ErrNotLeader; ErrOffsetOutOfRange, which the caller must confirm by
// ReadIndex if the offset is above the high watermark (correctness rule 26); ErrStorage, also with ErrMissing; for
// remote records ErrFetching and ErrRemoteStore.
func (p *Partition) Fetch(q Query) (res ReadResult, err error) {
	serves, epoch := p.Leader()
	if r := p.sm.role.Load(); q.AnyReplica && r != nil {
		serves, epoch = true, r.epoch
	}
	serves = serves && !p.sm.waitsForOrigin() // before the view is taken, so that it is not that of the empty partition
	err = p.read(func(v *view) (err error) {
		res = ReadResult{HighWatermark: v.next, LastStableOffset: v.stable, LogStartOffset: v.start, LeaderEpoch: epoch}
		if !serves {
			return ErrNotLeader
		}
		if q.Offset < v.start || q.Offset > v.next {
			return fmt.Errorf("%w: %d, the log has [%d,%d)", ErrOffsetOutOfRange, q.Offset, v.start, v.next)
		}
		of := segment.Query{
			From: q.Offset, Limit: v.next, MaxBytes: q.MaxBytes, InFile: q.InFile, CopyBytes: q.CopyBytes,
			Check: v.epochs.checkBatch,
		}
		if q.Committed {
			of.Limit, of.Aborted = v.stable, v.transactional
		}
		pending := p.sm.erasures.After(v.erased)
		hides := !q.WithErased && pending.reaches(q.Offset, v.next)
		of.InFile = of.InFile && !hides
		res.Batches, err = v.log.Read(of)
		if hides && err == nil {
			err = pending.hide(&res.Batches)
		}
		p.traffic.Add(uint64(res.Len()))
		if res.Extent != nil { // its client may never ask again
			res.Extent.OnError = func(err error) { _ = p.report(fromSegment(err)) }
		}
		return err
	})
	return res, err
}
