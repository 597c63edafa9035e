package sharestate

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"chronik/internal/base/codec"
)

// A State of many chunks has the same bytes as a plain list of runs, whatever its history is.
func TestLargeStateAgreesWithAnArray(t *testing.T) {
	const offsets = 3000
	random := rand.New(rand.NewPCG(1, 2))
	p, want := &State{Number: 1}, make([]uint8, offsets)
	for step := range int64(6000) {
		o := Update{Kind: Write, Number: 1, Offset: step / 1000 * 200}
		for at := random.Int64N(offsets); at < offsets-2; at += 2 + random.Int64N(offsets) {
			o.Runs = append(o.Runs, Run{at, at + 1 + random.Int64N(2), []uint8{1, 2, Finished}[random.IntN(3)]})
		}
		p = p.Apply(1, &o)
		for _, r := range append(o.Runs, Run{0, o.Offset, Finished}) {
			for at := r.First; at < r.End; at++ {
				want[at] = max(want[at], r.FailedDeliveries)
			}
		}
		start := int64(slices.IndexFunc(want, func(n uint8) bool { return n != Finished }))
		var runs []Run
		for at := start; at < offsets; at++ {
			if want[at] > 0 {
				runs = appendRun(runs, Run{at, at + 1, want[at]})
			}
		}
		lag := 2000 - bytes.Count(want[500:2500], []byte{Finished})
		b := p.Append(nil)
		if p.Start != start || !bytes.HasSuffix(b, appendRuns(nil, start, runs)) || p.Lag(500, 2500) != int64(lag) {
			t.Fatalf("step %d: %v from %d, want %v from %d", step, p.Runs.Between(0, offsets), p.Start, runs, start)
		}
		if step%700 == 0 {
			p = ReadState(new(codec.NewReader(b, errTest)))
		}
	}
}

// everyOther returns a State in which the odd offsets are finished.
func everyOther(runs int64) *State {
	var b runsBuilder
	for i := range runs {
		b.add(Run{2*i + 1, 2*i + 2, Finished})
	}
	return &State{Number: 1, Runs: b.build()}
}

func TestChangeOfALargeStateCopiesLittle(t *testing.T) {
	p := everyOther(100_000)
	if n := testing.AllocsPerRun(3, func() { p.merge(0, []Run{{5000, 5001, Finished}}) }); n > 50 {
		t.Errorf("%.0f allocations", n)
	}
	if q := NewQueue(p); len(q.spans) > 0 || q.View(0, 200_001).Waiting != 100_001 {
		t.Errorf("the queue has %d spans and the view %+v", len(q.spans), q.View(0, 200_001))
	}
}
