package share

import (
	"context"
	"errors"
	"slices"
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// Request describes the records that still fit into a response.
type Request struct {
	Records int64 // at least 1
	Exact   bool  // Records is not rounded up to the end of a batch
	// Bytes limits the batches. The first one of a response is whole, however large it is.
	Bytes     int
	HasOthers bool // the response has records already
	Memory    Memory
}

// Memory is the node's budget for reads.
type Memory interface {
	// Reserve waits for the turn to read, and reserves up to want bytes. If it returns 0, nothing is read.
	Reserve(want int) int
	// Settle ends the turn, and replaces the given bytes by the used ones.
	Settle(given, used int)
}

// Taken is locked records.
type Taken struct {
	// Data has their batches, which may also contain other records. It lies in Buffer, which is of package bytepool.
	Data, Buffer []byte
	Locked       []sharestate.Delivery
	Records      int64
	// Backlog: the records are far from the end of the log. It is false with a schedule, where old records can be due.
	Backlog bool
	// Last: the response must not get further records.
	Last bool
	// Asking: there are no records because the shard has not answered yet.
	Asking bool
}

// step is the next action of a Take.
type step uint8

const (
	stepNone step = iota
	stepAwaitShard
	stepRefuse
	stepOpen
	stepRestart
	stepRead
	stepGather
)

// plan has all that a read needs from the queue.
type plan struct {
	state     *sharestate.Queue
	want      sharestate.AcquireRequest
	from      int64
	offsets   int64 // about so many have the records that can be locked
	kept      *keptBatch
	bytes     int
	committed bool
	changes   uint64    // of the queue
	batch     batchSize // set by the read, if it reads batches of the log
}

// maxEmptyReads is the number of reads without a record after which a Take returns. Its Reader is woken again.
const maxEmptyReads = 16

// Take locks available records and returns them. It does not wait for records: without any, the Reader is woken later.
// Errors: ErrNoShareGroup, and those of package partition. After ErrFetching, ErrRemoteStore and ErrMissing, it is
// woken, too.
func (r *Reader) Take(ctx context.Context, req Request) (t Taken, err error) {
	defer func() { r.gotRecords.Store(t.Records > 0) }()
	for range maxEmptyReads {
		if !r.q.leads() {
			return t, partition.ErrNotLeader
		}
		next, p := r.plan(&req)
		switch next {
		case stepNone:
			return t, nil
		case stepAwaitShard:
			return Taken{Asking: true}, nil
		case stepRefuse:
			return t, ErrNoShareGroup
		case stepOpen:
			err = r.open()
		case stepRestart:
			err = r.restart(ctx, p.state)
		case stepRead:
			t, err = r.read(&p, &req)
		case stepGather:
			t, err = r.gather(&p, &req)
		}
		if t.Records > 0 {
			return r.deliver(ctx, p.state, t)
		}
		if err != nil || t.Last {
			return t, err
		}
	}
	r.wake()
	return t, nil
}

// deliver returns locked records once the leadership is confirmed. Otherwise it takes the locks back, because the
// members of a newer leader may have finished the records (rule Q20).
func (r *Reader) deliver(ctx context.Context, state *sharestate.Queue, t Taken) (Taken, error) {
	q := r.q
	err := q.confirm(ctx)
	if err == nil {
		q.all.delivered.Add(t.Records)
		return t, nil
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	state.Unlock(r.holder, appendRanges(nil, offsetsOf(t.Locked), sharestate.Release))
	q.wakeNext()
	return Taken{Buffer: t.Buffer}, err
}

// plan decides on the next step. With stepRead and stepGather, the caller has the queue's turn to read.
func (r *Reader) plan(req *Request) (step, plan) {
	q := r.q
	q.mu.Lock()
	defer q.mu.Unlock()
	switch ready := r.standing == isMember && q.state != nil; {
	case r.standing == noMember:
		return stepNone, plan{}
	case r.standing == noShareGroup:
		return stepRefuse, plan{}
	case !ready && r.asking:
		return stepAwaitShard, plan{}
	case !ready && earlierLease(q.replica) > 0:
		time.AfterFunc(earlierLease(q.replica), r.wake)
		return stepAwaitShard, plan{}
	case !ready:
		return stepOpen, plan{}
	case q.state.End() > q.replica.HighWatermark():
		return stepRestart, plan{state: q.state}
	}
	q.advance()
	q.skipRemoved()
	p := plan{state: q.state, committed: q.settings.ReadCommitted, want: sharestate.AcquireRequest{
		Holder: r.holder, Records: req.Records, Exact: req.Exact, HasOthers: req.HasOthers, Limits: q.limits(),
	}}
	p.from, p.offsets = q.state.Next(&p.want, q.end())
	if q.reading || p.offsets == 0 || (req.HasOthers && q.batch.bytes > int64(req.Bytes)) {
		q.joinLine(r)
		return stepNone, plan{}
	}
	if req.Exact && !q.state.IsScheduled() {
		p.offsets = q.state.Spread(p.from, p.offsets, q.end())
	}

	q.leaveLine(r)
	r.called = false
	p.changes, p.kept = q.changes, q.kept
	q.reading, p.bytes = true, int(min(q.batch.bytesFor(p.offsets), int64(max(req.Bytes, 1))))
	if q.state.IsScheduled() {
		return stepGather, p
	}
	return stepRead, p
}

// batchSize is the average size of some batches.
type batchSize struct{ bytes, records int64 }

// firstReadBytes is the size of a read while the size of batches is unknown.
const firstReadBytes = 64 << 10

// bytesFor returns the limit of a read for so many records. Batches that are read and not locked are wasted work.
func (s batchSize) bytesFor(records int64) int64 {
	switch {
	case s.records == 0:
		return firstReadBytes
	case records <= s.records:
		return 1 // a read returns at least one batch
	}
	return (records+s.records-1)/s.records*s.bytes + s.bytes/2
}

// read reads batches and locks their records. It ends the turn to read.
func (r *Reader) read(p *plan, req *Request) (t Taken, err error) {
	q := r.q
	var res partition.ReadResult
	var batches []sharestate.Batch
	if given := req.Memory.Reserve(p.bytes); given == 0 {
		t.Last = true
	} else {
		defer func() { req.Memory.Settle(given, cap(t.Buffer)) }()
		res, batches, err = q.readBatches(p, given)
		t.Last = req.HasOthers && len(res.Data) > req.Bytes
	}
	q.mu.Lock()
	if p.batch.records > 0 {
		q.batch = p.batch
	}
	if err == nil && !t.Last && q.state == p.state {
		p.want.Since = q.all.now()
		p.want.Until = p.want.Since + int64(q.settings.LockDuration)
		t.Locked, t.Last = q.state.Acquire(&p.want, p.from, batches)
		q.flush()
	}
	q.reading = false
	q.passTurn(r, p, err)
	q.mu.Unlock()
	if len(t.Locked) == 0 {
		bytepool.Put(res.Buffer)
		return t, err
	}
	for _, d := range t.Locked {
		t.Records += d.End - d.First
	}
	t.Data, t.Buffer = batchesOf(res.Data, t.Locked), res.Buffer
	t.Backlog = res.Backlog
	return t, nil
}

// passTurn wakes the next Reader after a read. If the object store or the backfill has not delivered the records, the
// next one would fail, too. So r waits at the front until the partition has news. The lock is held.
func (q *queue) passTurn(r *Reader, p *plan, err error) {
	if errors.Is(err, partition.ErrFetching) || errors.Is(err, partition.ErrRemoteStore) ||
		errors.Is(err, partition.ErrMissing) {
		r.waits, q.waiting = true, slices.Insert(q.waiting, 0, r)
		if q.changes == p.changes {
			return
		}
	}
	q.wakeNext()
}

// readBatches reads the kept batch or the log, and returns the offsets of the batches for sharestate.Queue.Acquire.
func (q *queue) readBatches(p *plan, limit int) (partition.ReadResult, []sharestate.Batch, error) {
	if part, offsets := p.kept.part(p); offsets != nil {
		return part, offsets, nil
	}
	read := q.replica.Read
	if p.committed {
		read = q.replica.ReadCommitted
	}
	res, err := read(p.from, limit)
	switch {
	case errors.Is(err, partition.ErrOffsetOutOfRange):
		return res, nil, nil // the log start has moved, which the next plan finds
	case err != nil:
		return res, nil, err
	case len(res.Data) == 0:
		end := endOf(&res, p.committed)
		return res, []sharestate.Batch{{First: end, End: end}}, nil
	}
	var batches []sharestate.Batch
	for b, void := range res.All() {
		batches = append(batches, sharestate.Batch{First: b.BaseOffset(), End: b.NextOffset(), Void: void})
	}
	n := int64(len(batches))
	p.batch = batchSize{int64(len(res.Data)) / n, max(1, (batches[n-1].End-batches[0].First)/n)}
	if part, offsets := q.keep(p, &res, batches[0]).part(p); offsets != nil {
		bytepool.Put(res.Buffer)
		return part, offsets, nil
	}
	return res, batches, nil
}

// batchesOf returns the batches of data that have locked records. Markers between them stay, so that the batches of
// transactions need not be moved: clients skip them. The headers were checked before.
func batchesOf(data []byte, locked []sharestate.Delivery) []byte {
	var out []byte
	for len(data) > 0 && len(locked) > 0 {
		b, _ := record.Header(data)
		size, next := b.Size(), b.NextOffset() // a move may overwrite the header
		switch {
		case next <= locked[0].First && (out == nil || !b.IsControl()):
		case out == nil:
			out = data[:size]
		case cap(out)-len(out) == cap(data): // it follows without a gap
			out = out[:len(out)+size]
		default:
			out = append(out, data[:size]...)
		}
		for len(locked) > 0 && locked[0].End <= next {
			locked = locked[1:]
		}
		data = data[size:]
	}
	return out
}
