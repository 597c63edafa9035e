package sharestate

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
)

const modelOffsets = 24

// triesOf returns the state of each offset.
func triesOf(floor int64, runs []Run) (tries [modelOffsets]uint8) {
	for o := range floor {
		tries[o] = Finished
	}
	for _, r := range runs {
		for o := r.First; o < r.End; o++ {
			tries[o] = max(tries[o], r.FailedDeliveries)
		}
	}
	return tries
}

func drawWrite(t *rapid.T) Update {
	o := Update{Kind: Write, Number: 1, Offset: rapid.Int64Range(0, 4).Draw(t, "floor")}
	for at := int64(0); at < modelOffsets; {
		r := Run{at, rapid.Int64Range(at+1, modelOffsets).Draw(t, "end"), 0}
		r.FailedDeliveries = rapid.SampledFrom([]uint8{0, 0, 1, 2, Finished}).Draw(t, "tries")
		if r.FailedDeliveries > 0 {
			o.Runs = append(o.Runs, r)
		}
		at = r.End
	}
	return o
}

// Rule Q1.
func TestOrderAndRepetitionOfChangesDoNotMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		updates := rapid.SliceOfN(rapid.Custom(drawWrite), 1, 5).Draw(t, "orders")
		a, b := &State{Number: 1}, &State{Number: 1}
		var want [modelOffsets]uint8
		for _, o := range updates {
			a = a.Apply(5, &o)
			for i, tries := range triesOf(o.Offset, o.Runs) {
				want[i] = max(want[i], tries)
			}
		}
		for _, o := range rapid.Permutation(append(updates, updates...)).Draw(t, "again") {
			b = b.Apply(5, &o)
		}
		if got := triesOf(a.Start, a.Runs.Between(0, modelOffsets)); got != want || !reflect.DeepEqual(a, b) {
			t.Fatalf("%+v and %+v, want %v", a, b, want)
		}
		if a.Start < modelOffsets && want[a.Start] == Finished {
			t.Fatalf("the start offset of %+v is finished", a)
		}
		if lag := int64(18 - bytes.Count(want[2:20], []byte{Finished})); a.Lag(2, 20) != lag {
			t.Fatalf("%+v has the lag %d, want %d", a, a.Lag(2, 20), lag)
		}
	})
}

// Rules Q3, Q4 and Q8.
func TestStateBeginsOnceForEachNumber(t *testing.T) {
	var p *State
	for i, step := range []struct {
		update Update
		want   *State
	}{
		{Update{Kind: Open, Offset: -1}, nil},
		{Update{Kind: Write, Offset: 5}, nil},
		{Update{Kind: Open, Offset: 100}, &State{Number: 7, Start: 100}},
		{Update{Kind: Open, Offset: 105}, &State{Number: 7, Start: 100}},
		{Update{Kind: Restart, Number: 7, Offset: 50}, &State{Number: 8, Start: 50}},
		{Update{Kind: Restart, Number: 7, Offset: 60}, &State{Number: 8, Start: 50}},
		{Update{Kind: Reset}, &State{Number: 9}},
		{Update{Kind: Write, Number: 8, Offset: 70}, &State{Number: 9}},
		{Update{Kind: Delete}, nil},
	} {
		p = p.Apply(7, &step.update)
		if !reflect.DeepEqual(p, step.want) {
			t.Fatalf("step %d: %+v, want %+v", i, p, step.want)
		}
	}
}

var errTest = errors.New("malformed")

func FuzzUpdates(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(AppendUpdates(nil, []Update{
		{Kind: Open, Group: "g", Partition: 9, Member: "m", Offset: -1},
		{Kind: Write, Group: "g", Number: 3, Offset: 2, Runs: []Run{{3, 5, Finished}, {9, math.MaxInt64, 2}}},
		{Kind: Write, Number: 3, Offset: 20, Runs: []Run{{10, 12, deadLetterOfRejected}, {12, 14, failed}}},
		{Kind: Read, Group: "g"},
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := codec.NewReader(b, errTest)
		updates := ReadUpdates(&r, Delete)
		if r.End() != nil {
			return
		}
		p, size := &State{Number: 3}, 10
		for i := range updates {
			size += updates[i].Size()
			if p = p.Apply(3, &updates[i]); p == nil {
				continue
			}
			r = codec.NewReader(p.Append(nil), errTest)
			if again := ReadState(&r); r.End() != nil || !bytes.Equal(again.Append(nil), p.Append(nil)) {
				t.Fatalf("%+v was read as %+v: %v", p, again, r.Err())
			}
		}
		b = AppendUpdates(nil, updates)
		r = codec.NewReader(b, errTest)
		if again := ReadUpdates(&r, Delete); r.End() != nil || !reflect.DeepEqual(again, updates) || len(b) > size {
			t.Fatalf("%+v in %d bytes was read as %+v: %v", updates, len(b), again, r.Err())
		}
	})
}

func FuzzAnswers(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(AppendAnswers(nil, []Answer{
		{Other, &State{4, 10, RunsOf(Run{10, 12, 1}, Run{12, 13, Finished}), 0}}, {NoMember, nil},
	}))
	f.Add(AppendAnswers(nil, []Answer{{Other, &State{4, 10, RunsOf(Run{10, 12, deadLetterOfExhausted + 4}), 7}}, {}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := codec.NewReader(b, errTest)
		answers := ReadAnswers(&r, 2)
		if r.End() != nil {
			return
		}
		r = codec.NewReader(AppendAnswers(nil, answers), errTest)
		if again := ReadAnswers(&r, 2); r.End() != nil || !reflect.DeepEqual(again, answers) {
			t.Fatalf("%+v was read as %+v: %v", answers, again, r.Err())
		}
		if p := answers[0].State; p != nil && NewQueue(p).Start() != p.Start {
			t.Fatalf("the queue of %+v starts at %d", p, NewQueue(p).Start())
		}
	})
}
