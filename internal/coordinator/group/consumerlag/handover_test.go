package consumerlag

import (
	"encoding/hex"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/group/fetchers"
)

func exampleSummary(room int) *summaryWriter {
	w, key := &summaryWriter{now: time.Hour, room: room}, groupPartition{"g", "t", 2}
	w.firstFetch(key, firstFetch{Found: fetchers.Found{Offset: 40, Match: fetchers.InTime}, in: 7})
	w.keyed(recordBeyondEnd, key)
	w.timeline(&timeline{partition: 7, seen: time.Hour}, []mark{{50, never, 0}, {60, step, 2 * step}})
	w.probe(7, 40, &probe{offset: 41, written: -time.Hour})
	w.standstill(key, standstill{40, time.Minute, step, true})
	return w
}

func TestSummary(t *testing.T) {
	data, l, key := exampleSummary(1000).data, New(Options{}), groupPartition{"g", "t", 2}
	testkit.Golden(t, "version 1", hex.EncodeToString(data))
	testkit.NoErr(t, l.adopt(data, 0))

	in := l.timelines[7]
	if age, _ := in.age(40, in.probes[40], 0); age != 2*time.Hour {
		t.Errorf("the record has waited for %v", age)
	}
	still, _ := l.standstills.get(key)
	if still != (standstill{40, time.Minute, step, true}) || l.firstFetchOf(key, 7, true).Offset != 40 {
		t.Errorf("%+v, %+v", still, *l.firstFetches.Load())
	}
	if f := l.firstFetchOf(key, 8, true); f.Offset >= 0 {
		t.Errorf("a new topic with the same name has %+v", f)
	}

	cut := exampleSummary(10)
	testkit.NoErr(t, l.adopt(cut.data, 0))
	if cut.dropped != 4 {
		t.Errorf("%d records are dropped", cut.dropped)
	}
}

func FuzzSummary(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(exampleSummary(1000).data)
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		l := New(Options{})
		_, _ = l.adopt(b, 0), l.adopt(b, step)
		for _, in := range l.timelines {
			in.observe(span{0, 55}, 2*step, minMarks)
			in.age(40, in.probes[40], 2*step)
			in.since(40, minMarks)
		}
	})
}

func TestMergeKeepsTheCloserLimits(t *testing.T) {
	in := timeline{marks: []mark{{200, never, 70}, {300, 80, 90}}, seen: 90}
	in.merge([]mark{{100, never, 10}, {150, 20, 30}}, 60)
	want := []mark{{100, never, 10}, {150, 20, 30}, {200, 60, 70}, {300, 80, 90}}
	if !slices.Equal(in.marks, want) || in.seen != 90 {
		t.Errorf("%+v", in)
	}
	if got := in.since(120, 3); !slices.Equal(got, []mark{want[0], want[1], {300, 60, 90}}) {
		t.Errorf("three marks: %+v", got)
	}
}

func TestALowerEndMustLast(t *testing.T) {
	in := timeline{marks: []mark{{100, never, 0}}}
	for i, one := range []struct{ told, want int64 }{{0, 100}, {100, 100}, {50, 100}, {50, 100}, {50, 50}} {
		in.span.end, in.isCurrent = one.told, true
		in.distrustLowerEnd()
		if in.span.end != one.want || in.isCurrent != (one.told == one.want) {
			t.Errorf("sample %d: %+v", i, in)
		}
	}
}
