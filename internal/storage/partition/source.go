package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
)

// This file has the leader's side of a mirror: it turns answers of the source into entries. mirror.go applies them.

const (
	// AnyEnd lets EndMirror end a mirror wherever its log ends.
	AnyEnd = -1
	// mirroredBytes is the size from which an entry takes no more batches.
	mirroredBytes = 1 << 20
	// maxGap bounds the missing offsets between two batches. No checksum covers a batch's offset, and each 2^31 offsets
	// need a segment.
	maxGap = 1 << 40
	// maxOffset keeps all sums of offsets from overflowing.
	maxOffset = math.MaxInt64 / 2
)

// Fetched is an answer of the source for one partition.
type Fetched struct {
	// From is the offset that was asked for. The log ends there when all earlier answers are applied.
	From int64
	// Start is the source's log start.
	Start int64
	// Batches are the source's bytes. The first batch may begin before From, and the last one may be incomplete.
	Batches []byte
	// GapTo is an offset below which the source has no further records. It counts only without Batches.
	GapTo int64
	// CaughtUp is true if the partition has reached the source's end a moment ago.
	CaughtUp bool
}

// IsMirror reports whether the partition takes only the records of a source.
func (p *Partition) IsMirror() bool { return p.sm.view.Load().origin == mirroring }

// MirrorEnded reports whether the partition was a mirror, and takes the records of clients now.
func (p *Partition) MirrorEnded() bool { return p.sm.view.Load().origin == formerMirror }

// MirroredEnd returns the offset after the records of the source. first is the term in which the Raft group has begun.
func (p *Partition) MirroredEnd(first ident.Term) int64 {
	v := p.sm.view.Load()
	for _, e := range v.epochs {
		if e.epoch >= epochOf(first) {
			return e.offset
		}
	}
	return v.next
}

// LastEpoch returns the leader epoch of the last batch; -1 if there is none.
func (p *Partition) LastEpoch() int32 { return p.sm.view.Load().epochs.last() }

// BeginMirror makes a partition without records a mirror, on all replicas. Errors: those of Append; ErrMirrorEnd if it
// has had records; ErrNoMirror if its mirror has ended.
func (p *Partition) BeginMirror(ctx context.Context) error {
	return p.command(ctx, KindMirror, mirrorChange{to: mirroring}.encode())
}

// EndMirror makes a mirror an ordinary partition, if its log ends at end. It aborts the open transactions of the
// source. Errors: those of Append, ErrMirrorEnd, ErrNoMirror.
func (p *Partition) EndMirror(ctx context.Context, end int64) error {
	return p.command(ctx, KindMirror, mirrorChange{to: formerMirror, end: end, date: p.sm.wall().UnixMilli()}.encode())
}

// AbandonMirror is EndMirror wherever the log ends, if this replica still leads in the term.
func (p *Partition) AbandonMirror(ctx context.Context, term int32) error {
	if lead := p.leading(); lead == nil || lead.epoch != term {
		return ErrNotLeader
	}
	return p.EndMirror(ctx, AnyEnd)
}

// EpochEnd is a consumer's question for the end of an epoch of the source, with its answer.
type EpochEnd struct {
	RaftGroup ident.RaftGroupID
	Asked     int32
	// Epoch is the newest one up to Asked, and End the offset after it.
	Epoch int32
	End   int64
	Err   error
}

// NextEntry returns the first of the source's batches, as many as Mirror should get at once. They end with a large
// one, because only the last batch of an entry is written once. It returns all bytes if the first batch has a fault.
func (p *Partition) NextEntry(batches []byte) []byte {
	size, least := 0, p.sm.planner.least
	for size < mirroredBytes {
		h, err := record.Header(batches[size:])
		if err != nil || h.Size() > len(batches)-size {
			break
		}
		size += h.Size()
		if least > 0 && h.Size() >= least {
			break
		}
	}
	return batches[:cmp.Or(size, len(batches))]
}

// Mirror proposes an answer of the source, and returns the offset to ask for next. It does not wait, and f.Batches may
// be reused when it returns. After an error nothing was proposed: ErrNotLeader, or one of package record for a batch
// that cannot be copied.
//
// Otherwise done is called exactly once, perhaps before Mirror returns, and must not block. Its errors are those of
// Append, ErrNoMirror, ErrMirrorEnd and ErrSourceEpoch. The caller then asks for the high watermark again.
func (p *Partition) Mirror(f Fetched, done func(error)) (next int64, err error) {
	lead := p.leading()
	if lead == nil {
		return f.From, ErrNotLeader
	}
	data, next, err := f.encode(lead.stamp(time.Now()))
	if err != nil {
		return f.From, err
	}
	if next == f.From && f.Start <= p.LogStartOffset() {
		releaseEntry(data)
		done(nil) // a quiet partition stays idle
		return next, nil
	}
	p.traffic.Add(uint64(len(data)))
	p.replica.Propose(data, raftgroup.ProposeOptions{Release: releaseEntry, Records: true},
		waiterFunc(func(res raftgroup.Result, err error) { done(resultError(res, err)) }))
	return next, nil
}

// encode returns the entry, and the offset at which the log ends after it.
func (f *Fetched) encode(ms int64) (data []byte, next int64, err error) {
	if f.Start > maxOffset || f.GapTo > max(f.From, f.Start)+maxGap {
		return nil, 0, fmt.Errorf("%w: the source's log starts at %d, its gap ends at %d", record.ErrCorrupt, f.Start,
			f.GapTo)
	}
	const header = entryHeader + mirroredHeader
	data = newEntry(KindMirrored, ms, mirroredHeader+len(f.Batches))[:header]
	next = max(f.From, f.Start)
	if len(f.Batches) == 0 {
		data, next = record.AppendGap(data, next, f.GapTo, -1), max(next, f.GapTo)
	}
	for b := f.Batches; len(b) > 0 && len(data) < mirroredBytes; {
		h, size, err := record.ParseBatch(b)
		if errors.Is(err, record.ErrShort) {
			break
		}
		first, more := len(data) == header, data
		if err == nil {
			more, err = f.add(data, h, next, first)
		}
		if err != nil && first {
			return nil, 0, fmt.Errorf("the source's batch for offset %d: %w", next, err)
		}
		if err != nil {
			break // the batches before it are good, and the next answer begins with this one
		}
		data, b, next = more, b[size:], max(next, h.NextOffset())
	}
	m := mirrored{from: f.From, start: f.Start, caughtUp: f.CaughtUp, sum: crc.Sum(data[header:])}
	m.putHeader(data[entryHeader:])
	return data, next, nil
}

// add appends a batch to an entry, with an empty one for the missing offsets from next on.
func (f *Fetched) add(data []byte, h record.Batch, next int64, first bool) ([]byte, error) {
	base := h.BaseOffset()
	switch {
	case base < 0, base > maxOffset, base-next > maxGap, base < next && !first:
		return nil, fmt.Errorf("%w: it has the offset %d", record.ErrCorrupt, base)
	case h.NextOffset() <= next:
		return data, nil // the log has it, or the source has removed it meanwhile
	}
	data = record.AppendGap(data, next, base, -1)
	at := len(data)
	data, err := record.AppendCopy(data, h, f.From) // rule M9
	if err != nil {
		return nil, err
	}
	if len(data) > raftgroup.MaxEntry {
		return nil, fmt.Errorf("%w: %d bytes, at most %d are possible", record.ErrTooLarge, h.Size(), MaxBatch)
	}
	copied, err := record.Header(data[at:])
	if err != nil {
		return nil, err
	}
	return data, checkSourceBatch(copied)
}
