package sharestate

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/codec"
)

const modelOffsets = 24

// triesOf returns the state of each offset.
func triesOf(floor int64, runs []Run) (tries [modelOffsets]uint8) {
	for o := range floor {
		tries[o] = Finished
	}
	for _, r := range runs {
		for o := r.First; o < r.End; o++ {
			tries[o] = max(tries[o], r.Tries)
		}
	}
	return tries
}

func drawStore(t *rapid.T) Order {
	o := Order{Kind: Store, Number: 1, Offset: rapid.Int64Range(0, 4).Draw(t, "floor")}
	for at := int64(0); at < modelOffsets; {
		r := Run{at, rapid.Int64Range(at+1, modelOffsets).Draw(t, "end"), 0}
		r.Tries = rapid.SampledFrom([]uint8{0, 0, 1, 2, Finished}).Draw(t, "tries")
		if r.Tries > 0 {
			o.Runs = append(o.Runs, r)
		}
		at = r.End
	}
	return o
}

// Rule Q1.
func TestOrderAndRepetitionOfChangesDoNotMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		orders := rapid.SliceOfN(rapid.Custom(drawStore), 1, 5).Draw(t, "orders")
		a, b := &Progress{Number: 1}, &Progress{Number: 1}
		var want [modelOffsets]uint8
		for _, o := range orders {
			a = a.Apply(5, &o)
			for i, tries := range triesOf(o.Offset, o.Runs) {
				want[i] = max(want[i], tries)
			}
		}
		for _, o := range rapid.Permutation(append(orders, orders...)).Draw(t, "again") {
			b = b.Apply(5, &o)
		}
		if got := triesOf(a.Start, a.Runs); got != want || !reflect.DeepEqual(a, b) {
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
func TestProgressBeginsOnceForEachNumber(t *testing.T) {
	var p *Progress
	for i, step := range []struct {
		order Order
		want  *Progress
	}{
		{Order{Kind: Open, Offset: -1}, nil},
		{Order{Kind: Store, Offset: 5}, nil},
		{Order{Kind: Open, Offset: 100}, &Progress{Number: 7, Start: 100}},
		{Order{Kind: Open, Offset: 105}, &Progress{Number: 7, Start: 100}},
		{Order{Kind: Restart, Number: 7, Offset: 50}, &Progress{Number: 8, Start: 50}},
		{Order{Kind: Restart, Number: 7, Offset: 60}, &Progress{Number: 8, Start: 50}},
		{Order{Kind: Reset}, &Progress{Number: 9}},
		{Order{Kind: Store, Number: 8, Offset: 70}, &Progress{Number: 9}},
		{Order{Kind: Delete}, nil},
	} {
		p = p.Apply(7, &step.order)
		if !reflect.DeepEqual(p, step.want) {
			t.Fatalf("step %d: %+v, want %+v", i, p, step.want)
		}
	}
}

var errTest = errors.New("malformed")

func FuzzOrders(f *testing.F) {
	f.Add(AppendOrders(nil, []Order{
		{Kind: Open, Group: "g", Partition: 9, Member: "m", Offset: -1},
		{Kind: Store, Group: "g", Number: 3, Offset: 2, Runs: []Run{{3, 5, Finished}, {9, math.MaxInt64, 2}}},
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := codec.NewReader(b, errTest)
		orders := ReadOrders(&r, Delete)
		if r.End() != nil {
			return
		}
		p, size := &Progress{Number: 3}, 10
		for i := range orders {
			size += orders[i].Size()
			if p = p.Apply(3, &orders[i]); p == nil {
				continue
			}
			r = codec.NewReader(p.Append(nil), errTest)
			if again := ReadProgress(&r); r.End() != nil || !reflect.DeepEqual(again, p) {
				t.Fatalf("%+v was read as %+v: %v", p, again, r.Err())
			}
		}
		b = AppendOrders(nil, orders)
		r = codec.NewReader(b, errTest)
		if again := ReadOrders(&r, Delete); r.End() != nil || !reflect.DeepEqual(again, orders) || len(b) > size {
			t.Fatalf("%+v in %d bytes was read as %+v: %v", orders, len(b), again, r.Err())
		}
	})
}

func FuzzAnswers(f *testing.F) {
	f.Add(AppendAnswers(nil, []Answer{
		{Other, &Progress{4, 10, []Run{{10, 12, 1}, {12, 13, Finished}}}}, {NoMember, nil},
	}))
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
		if p := answers[0].Progress; p != nil && NewQueue(p).Start() != p.Start {
			t.Fatalf("the queue of %+v starts at %d", p, NewQueue(p).Start())
		}
	})
}
