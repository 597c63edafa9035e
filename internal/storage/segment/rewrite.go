package segment

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// Rewrite describes one pass of compaction over neighbouring segments.
type Rewrite struct {
	// Inputs are neighbours, sealed, the oldest first. All transactions with records in them have ended.
	Inputs []Info
	// Dir is the directory of the output. It exists.
	Dir string
	// Term, Count and Clean are those of the output's Info.
	Term, Count, Clean int64
	// Keep decides whether a record stays. It is called for records with a key in committed data, in order of offset.
	// The record has no headers and is valid during the call. Records without a key always stay.
	Keep func(record.Record) bool
	// Whole is the base offset of a marker or a committed batch that keeps all its records: the last one of the log,
	// because applications wait until they have read up to its end. -1: there is none.
	Whole int64
	// Limit limits the rate of reads and writes; nil: no limit.
	Limit Limit
	// Chunks, if set, are the hashes that the output must have. Otherwise it never gets its name.
	Chunks [][32]byte
}

// ErrOtherBytes means that an output does not have the hashes of Rewrite.Chunks.
var ErrOtherBytes = errors.New("the output has other bytes than it should")

// Limit waits until n bytes may be read or written. Several goroutines call it.
type Limit func(ctx context.Context, n int) error

func (l Limit) wait(ctx context.Context, n int) error {
	if l == nil {
		return ctx.Err()
	}
	return l(ctx, n)
}

// memory has the buffers of a pass for one output after the other. New buffers for each would be garbage, which Go
// collects late.
type memory struct {
	joiner *record.Joiner
	chunks [outputChunks][]byte
}

var memories = sync.Pool{New: func() any {
	m := &memory{joiner: record.NewJoiner(0, nil)}
	for i := range m.chunks {
		m.chunks[i] = vfs.Blocks(chunkSize)
	}
	return m
}}

// Output is a complete, synced output file.
type Output struct {
	Info   Info
	Chunks [][32]byte // SHA-256 of each MiB of the file
}

// Rewrite writes the records of the inputs that stay to a new segment file, and its index beside it. The file has its
// name as soon as it is complete. Memory does not grow with the inputs, but with their largest batch.
//
// Aborted records and markers do not stay, and committed records lose their transaction. The exception is a marker
// whose transaction begins in an earlier segment of which nothing is known (Info.Clean): without the marker, readers
// would take aborted records for committed ones.
func (p *Pin) Rewrite(ctx context.Context, r Rewrite) (Output, error) {
	first, last := r.Inputs[0], r.Inputs[len(r.Inputs)-1]
	k, ok := neighbours(p.list, r.Inputs)
	invariant.Check(ok, "segment %s: %s and the next %d inputs are no neighbouring sealed segments", p.l.dir,
		first.Name(), len(r.Inputs)-1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	info := Info{BaseOffset: first.BaseOffset, Term: r.Term, Count: r.Count}
	m := memories.Get().(*memory)
	defer memories.Put(m)
	w, err := newOutput(ctx, cancel, p.l.fs, r.Dir, info, m.chunks, r.Limit)
	if err != nil {
		return Output{}, fmt.Errorf("compact: %w", err)
	}
	w.want = r.Chunks
	m.joiner.Reset(first.BaseOffset, w.add)
	err = p.rewrite(ctx, r, p.known(k), m.joiner, last.NextOffset)
	out, err := w.close(err)
	m.joiner.Reset(0, nil)
	if err != nil {
		return Output{}, fmt.Errorf("compact %s: %w", w.name, err)
	}
	out.Info.LastStable, out.Info.Clean = last.LastStable, r.Clean
	out.Info.fillTimes(r.Inputs)
	return out, nil
}

// known returns the offset from which on the clean offsets of all segments before segment k are known.
func (p *Pin) known(k int) int64 {
	for ; k > 0; k-- {
		if p.list[k-1].clean == 0 {
			return p.list[k].base
		}
	}
	return 0
}

// rewrite passes the batches of the inputs through j. Transactions that begin before the offset known may have records
// in other segments.
func (p *Pin) rewrite(ctx context.Context, r Rewrite, known int64, j *record.Joiner, to int64) error {
	err := p.each(ctx, r.Inputs[0].BaseOffset, to, r.Limit, func(b record.Batch, committed bool) error {
		switch m, marker := b.Marker(); {
		case b.BaseOffset() == r.Whole && (committed || marker), marker && m.First < known:
			return j.Copy(b)
		case !committed:
			return j.Skip(b)
		default:
			return j.Add(b, r.Keep)
		}
	})
	if err != nil {
		return err
	}
	return j.Close()
}

// fillTimes sets the timestamps of an output whose first batch, or all, have no records. Retention then removes it when
// it would have removed the inputs.
func (i *Info) fillTimes(inputs []Info) {
	if i.FirstTimestamp == math.MinInt64 {
		i.FirstTimestamp = inputs[0].FirstTimestamp
	}
	if i.MaxTimestamp == math.MinInt64 {
		for _, in := range inputs {
			i.MaxTimestamp = max(i.MaxTimestamp, in.MaxTimestamp)
		}
	}
}
