package consumerlag

import (
	"fmt"
	"testing"
	"time"

	"chronik/internal/base/api"
)

const step = api.HistoryStep

// TestTimelineOfAWeek: an age is never too high, and too low by at most a step or a tenth.
func TestTimelineOfAWeek(t *testing.T) {
	const samples = int64(7 * 24 * time.Hour / step)
	var in timeline
	for n := range samples + 1 {
		in.observe(span{0, 10 * n}, instant(n)*step, maxMarks)
	}
	now := instant(samples) * step
	for offset := int64(0); offset < 10*samples-minGap; offset += 7 {
		want := now - time.Duration(offset)*time.Second
		if got, known := in.age(offset, nil, now); !known || got > want || got < want-max(step, want/coarseness) {
			t.Fatalf("offset %d: %v, %v, want %v", offset, got, known, want)
		}
	}
	if len(in.marks) > 200 {
		t.Errorf("%d marks", len(in.marks))
	}

	in.observe(span{0, 10 * samples}, now, minMarks)
	if _, known := in.age(0, nil, now); known || len(in.marks) != minMarks {
		t.Errorf("%d marks are left, and the oldest offset is known: %v", len(in.marks), known)
	}
}

func TestAge(t *testing.T) {
	const now = 1000 * time.Second
	var in timeline
	for at := instant(0); at <= now; at += step {
		in.observe(span{0, 100 + 10*min(int64(at/(500*time.Second)), 1)}, at, maxMarks) // 100 to 109 come at 500 s
	}
	record := func(offset int64, written instant) *probe {
		return &probe{offset: offset, written: written, answered: true, found: true}
	}
	for name, tc := range map[string]struct {
		from  int64
		probe *probe
		want  time.Duration // -1: unknown
	}{
		"at the end":                   {110, nil, 0},
		"by its arrival":               {100, nil, 500},
		"a right timestamp":            {100, record(100, 497*time.Second), 503},
		"an old timestamp":             {100, record(100, -time.Hour), 510},
		"no timestamp":                 {100, record(100, never), 500},
		"perhaps a marker":             {109, nil, -1},
		"a marker":                     {109, &probe{offset: 110, written: never, answered: true}, 0},
		"an old marker before records": {99, record(100, never), 500},
		"older than the timeline":      {5, nil, -1},
		"older, with a timestamp":      {5, record(5, -time.Hour), 4600},
		"older, a future timestamp":    {5, record(5, 2*now), 1000},
	} {
		got, known := in.age(tc.from, tc.probe, now)
		if known != (tc.want >= 0) || (known && got != tc.want*time.Second) {
			t.Errorf("%s: %v, %v, want %d s", name, got, known, tc.want)
		}
	}
	if _, known := in.age(110, nil, now+time.Minute); known {
		t.Error("without a leader, new records have an age")
	}

	in.observe(span{0, 50}, now+step, maxMarks)
	in.observe(span{0, 105}, now+2*step, maxMarks)
	if got, known := in.age(100, nil, now+2*step); got != 0 || !known {
		t.Errorf("a record at the offset of a lost one has the age %v, %v", got, known)
	}
}

// TestProbesTakeTurns: the questions of a sample have a bound. Answers are kept as long as they are needed.
func TestProbesTakeTurns(t *testing.T) {
	const groups = 3 * maxProbes / 2
	in := &timeline{span: span{0, groups}, hasSpan: true}
	in.observe(in.span, 0, maxMarks)
	var last *times
	sample := func(turn int, groups int64) (asked int) {
		next := newTimes(last)
		for g := range groups {
			p := at(fmt.Sprint(g), g, false)
			p.partitions = 1
			next.add(&p, in, api.LagBehind, nil)
		}
		wanted := next.wanted(0, turn)
		for _, w := range wanted {
			w.take(peekAnswer{Offset: w.offset, Timestamp: 1000, Found: true, Final: true}, 0, 61_000)
		}
		next.finish(0)
		in.sweep()
		last = next
		return len(wanted)
	}

	if asked := sample(1, groups); asked != maxProbes || len(last.series.kept)+last.series.dropped != maxProbes {
		t.Errorf("%d questions give %d series", asked, len(last.series.kept))
	}
	if asked := sample(2, groups); asked != groups-maxProbes || last.series.dropped != groups-maxLagSeries {
		t.Errorf("%d further questions, %d dropped series", asked, last.series.dropped)
	}
	if asked := sample(3, 1); asked != 0 || len(in.probes) != 1 || last.series.kept[0].lag != 60 {
		t.Errorf("%d questions and %d probes give %+v", asked, len(in.probes), last.series.kept)
	}
}

func TestIdleGroupsDisplaceNoSeconds(t *testing.T) {
	in, all := &timeline{span: span{0, 10}, hasSpan: true}, newTimes(nil)
	add := func(id string, offset int64) {
		p := at(id, offset, false)
		p.partitions = maxTimed / 2
		state, _ := p.facts(in.span).Judge()
		all.add(&p, in, state, nil)
	}
	for g := range 3 {
		add(fmt.Sprint("idle", g), 10)
	}
	for g := range 3 {
		add(fmt.Sprint("stopped", g), 0)
	}
	if len(all.all) != 4 || all.ofGroup["stopped1"] == nil || all.refused != 1 {
		t.Errorf("%d topics, %d refused", len(all.all), all.refused)
	}
}
