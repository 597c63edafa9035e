package sharestate

import (
	"encoding/binary"
	"math"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
)

// The encodings are described in docs/internals/formats/group.md.

// MaxName is the length of the longest name of a group or a member.
const MaxName = math.MaxInt16

// Append appends the encoding of p.
func (p *State) Append(b []byte) []byte {
	if p.Failed > 0 { // older releases refuse the number 0 (rule Q14)
		b = binary.AppendUvarint(append(b, 0), uint64(p.Failed))
	}
	b = binary.AppendUvarint(b, p.Number)
	b = binary.AppendUvarint(b, uint64(p.Start))
	b = binary.AppendUvarint(b, uint64(p.Runs.Len()))
	from := p.Start
	for _, c := range p.Runs.chunks {
		b = append(encodeRuns(b, from, []Run{c.first}), c.data...)
		from = c.end
	}
	return b
}

// ReadState reads the encoding of State.Append.
func ReadState(r *codec.Reader) *State {
	at := r.Offset()
	p := &State{Number: r.Uvarint("number of the state")}
	counts := p.Number == 0
	if counts {
		p.Failed = readOffset(r, 0, "failed records")
		p.Number = r.Uvarint("number of the state")
	}
	p.Start = readOffset(r, 0, "start offset")
	var runs runsBuilder
	readEachRun(r, r.CountUvarint(3, "runs"), p.Start, runs.add)
	p.Runs = runs.build()
	if p.Number == 0 || (counts && p.Failed == 0) || p.WaitingDeadLetters() > p.Failed {
		r.Fail(at, "a state with the number %d and %d failed records", p.Number, p.Failed)
	}
	if c := p.Runs.chunks; len(c) > 0 && c[0].first.First == p.Start && c[0].first.FailedDeliveries == Finished {
		r.Fail(at, "the start offset %d is finished", p.Start)
	}
	return p
}

// appendRuns appends runs that begin at the offset from or later. Each has its distance from the one before.
func appendRuns(b []byte, from int64, runs []Run) []byte {
	return encodeRuns(binary.AppendUvarint(b, uint64(len(runs))), from, runs)
}

// encodeRuns is appendRuns without their number.
func encodeRuns(b []byte, from int64, runs []Run) []byte {
	for _, r := range runs {
		b = binary.AppendUvarint(b, uint64(r.First-from))
		b = append(binary.AppendUvarint(b, uint64(r.End-r.First)), r.FailedDeliveries)
		from = r.End
	}
	return b
}

func readRuns(r *codec.Reader, from int64) (runs []Run) {
	n := r.CountUvarint(3, "runs")
	runs = slices.Grow(runs, n)
	readEachRun(r, n, from, func(run Run) { runs = append(runs, run) })
	return runs
}

func readEachRun(r *codec.Reader, n int, from int64, each func(Run)) {
	for range n {
		at, run := r.Offset(), Run{}
		run.First = readOffset(r, from, "distance of a run")
		run.End = readOffset(r, run.First, "length of a run")
		run.FailedDeliveries = r.U8("failed deliveries")
		if run.End == run.First || run.FailedDeliveries == 0 {
			r.Fail(at, "a run of %d offsets with %d failed deliveries", run.End-run.First, run.FailedDeliveries)
			return
		}
		each(run)
		from = run.End
	}
}

// readOffset reads the distance of an offset from another one.
func readOffset(r *codec.Reader, from int64, field string) int64 {
	at := r.Offset()
	n := r.Uvarint(field)
	if n > uint64(math.MaxInt64-from) {
		r.Fail(at, "%s %d is too large", field, n)
		return from
	}
	return from + int64(n)
}

// Size returns a bound of the bytes that AppendUpdates needs for the state update.
func (o *Update) Size() int {
	const numbers, run = 1 + 6*binary.MaxVarintLen64, 1 + 2*binary.MaxVarintLen64
	return numbers + len(o.Group) + len(o.Member) + run*len(o.Runs)
}

// AppendUpdates appends the encoding of state updates, for a message or an entry.
func AppendUpdates(b []byte, updates []Update) []byte {
	b = binary.AppendUvarint(b, uint64(len(updates)))
	for i := range updates {
		o := &updates[i]
		kind := o.Kind
		if kind == Write && o.HasFailedRecords() {
			kind = writeFailedRecords
		}
		b = codec.AppendBytes(append(b, byte(kind)), o.Group)
		b = codec.AppendBytes(binary.AppendUvarint(b, uint64(o.Partition)), o.Member)
		b = binary.AppendVarint(binary.AppendUvarint(b, o.Number), o.Offset)
		b = appendRuns(b, 0, o.Runs)
	}
	return b
}

// ReadUpdates reads the encoding of AppendUpdates. Read and the kinds up to last are allowed.
func ReadUpdates(r *codec.Reader, last Kind) []Update {
	var updates []Update
	for range r.CountUvarint(7, "orders") {
		at := r.Offset()
		o := Update{
			Kind: Kind(r.U8("kind")), Group: string(r.BytesUvarint(MaxName, "group")),
			Partition: ident.RaftGroupID(r.Uvarint("partition")), Member: string(r.BytesUvarint(MaxName, "member")),
			Number: r.Uvarint("number of the state"), Offset: r.Varint("offset"), Runs: readRuns(r, 0),
		}
		known := (o.Kind >= Open && o.Kind <= last) || o.Kind == Read
		if o.HasFailedRecords() {
			known, o.Kind = o.Kind == writeFailedRecords, Write
		}
		if !known || (o.Offset < 0 && o.Kind != Open) {
			r.Fail(at, "a state update of kind %d with the offset %d", o.Kind, o.Offset)
		}
		if r.Failed() {
			return nil
		}
		updates = append(updates, o)
	}
	return updates
}

// AppendAnswers appends the encoding of answers.
func AppendAnswers(b []byte, answers []Answer) []byte {
	for _, a := range answers {
		if a.State == nil {
			b = append(b, byte(a.Code), 0)
		} else {
			b = a.State.Append(append(b, byte(a.Code), 1))
		}
	}
	return b
}

// ReadAnswers reads the encoding of the answers to n state updates.
func ReadAnswers(r *codec.Reader, n int) []Answer {
	answers := make([]Answer, n)
	for i := range answers {
		at, a := r.Offset(), &answers[i]
		a.Code = Code(r.U8("code"))
		if r.Flag("progress") {
			a.State = ReadState(r)
		}
		if a.Code > NoShareGroup {
			r.Fail(at, "a response with the code %d", a.Code)
		}
	}
	return answers
}
