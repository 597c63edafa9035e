package sharestate

import (
	"encoding/binary"
	"iter"
	"slices"
	"sort"
)

// Runs is an immutable list of runs in order. Delayed records between finished ones can make millions of runs. So they
// are kept encoded, with about three bytes each, and in chunks. A new State shares the chunks that have not changed.
type Runs struct{ chunks []*chunk }

// A chunk has from minChunk to 2*fullChunk runs. The last one may have fewer.
const minChunk, fullChunk = 32, 128

type chunk struct {
	first Run
	end   int64
	// runs is their number. finished and dead-letter records count offsets.
	runs, finished, deadLetters int64
	// data has the runs after the first one, as encodeRuns writes them.
	data []byte
}

func newChunk(runs []Run) *chunk {
	c := &chunk{first: runs[0], end: runs[len(runs)-1].End, runs: int64(len(runs)), deadLetters: deadLettersIn(runs)}
	c.finished = finishedIn(runs, 0, c.end)
	c.data = encodeRuns(make([]byte, 0, 3*len(runs)), c.first.End, runs[1:])
	return c
}

// decode appends the runs of the chunk.
func (c *chunk) decode(runs []Run) []Run {
	r := c.first
	runs = append(slices.Grow(runs, int(c.runs)), r)
	for b := c.data; len(b) > 0; {
		distance, n := binary.Uvarint(b)
		length, m := binary.Uvarint(b[n:])
		r.First = r.End + int64(distance)
		r.End, r.FailedDeliveries = r.First+int64(length), b[n+m]
		runs, b = append(runs, r), b[n+m+1:]
	}
	return runs
}

// finishedIn returns the number of finished offsets from start to end.
func finishedIn(runs []Run, start, end int64) (n int64) {
	for _, r := range runs {
		if r.FailedDeliveries == Finished {
			n += max(0, min(r.End, end)-max(r.First, start))
		}
	}
	return n
}

// RunsOf returns a list of runs that are in order.
func RunsOf(runs ...Run) Runs {
	var b runsBuilder
	for _, r := range runs {
		b.add(r)
	}
	return b.build()
}

// Len returns the number of runs.
func (l Runs) Len() (n int64) {
	for _, c := range l.chunks {
		n += c.runs
	}
	return n
}

// From yields the runs that end after an offset.
func (l Runs) From(offset int64) iter.Seq[Run] {
	return func(yield func(Run) bool) {
		var runs []Run
		first := sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].end > offset })
		for _, c := range l.chunks[first:] {
			runs = c.decode(runs[:0])
			for _, r := range after(runs, offset) {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// Between returns the parts of the runs that lie from start to end.
func (l Runs) Between(start, end int64) (runs []Run) {
	for r := range l.From(start) {
		if r.First >= end {
			break
		}
		runs = append(runs, Run{max(r.First, start), min(r.End, end), r.FailedDeliveries})
	}
	return runs
}

// deadLetters returns the runs that await their dead-letter records.
func (l Runs) deadLetters() (runs []Run) {
	for _, c := range l.chunks {
		if c.deadLetters > 0 {
			runs = append(runs, slices.DeleteFunc(c.decode(nil), func(r Run) bool { return !r.AwaitsDeadLetter() })...)
		}
	}
	return runs
}

// runsBuilder makes Runs. It joins neighbours with the same state, so the encoding does not depend on the chunks.
type runsBuilder struct {
	chunks []*chunk
	open   []Run // in no chunk yet
}

func (b *runsBuilder) add(r Run) {
	b.open = appendRun(b.open, r)
	if len(b.open) > 2*fullChunk {
		b.chunks = append(b.chunks, newChunk(b.open[:fullChunk]))
		b.open = slices.Delete(b.open, 0, fullChunk)
	}
}

// share adds a chunk as it is. It returns false if its runs must join the open ones instead.
func (b *runsBuilder) share(c *chunk) bool {
	if n := len(b.open); n > 0 && (n < minChunk || b.open[n-1].joins(c.first)) {
		return false
	}
	b.chunks = append(b.build().chunks, c)
	return true
}

func (b *runsBuilder) build() Runs {
	if len(b.open) > 0 {
		b.chunks, b.open = append(b.chunks, newChunk(b.open)), b.open[:0]
	}
	if len(b.chunks) == 0 {
		return Runs{}
	}
	return Runs{b.chunks}
}
