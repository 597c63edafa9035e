package copier

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/record"
)

// batchOf returns a batch with the offsets from base up to next.
func batchOf(base, next int64) []byte {
	b := record.Builder{BaseOffset: base}
	for range next - base {
		b.Append(record.Record{Value: []byte("v")})
	}
	return testkit.Must(b.Build())
}

func TestHasGap(t *testing.T) {
	for _, c := range []struct {
		name    string
		batches []byte
		want    bool
	}{
		{"consecutive batches", slices.Concat(batchOf(10, 12), batchOf(12, 13)), false},
		{"batch that begins before the offset", batchOf(8, 12), false},
		{"incomplete last batch", slices.Concat(batchOf(10, 12), batchOf(20, 22)[:record.HeaderSize]), false},
		{"gap before the first batch", batchOf(11, 12), true},
		{"gap between batches", slices.Concat(batchOf(10, 12), batchOf(13, 14)), true},
		{"batch without its only record", record.AppendGap(nil, 10, 11, 0), true},
	} {
		if got := hasGap(c.batches, 10); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

// The end of a busy source is always ahead. The copy is caught up if it reaches each end soon after it has heard of it.
func TestCopyOfABusySourceIsCaughtUp(t *testing.T) {
	var m watermarks
	at := func(second int64) time.Time { return time.Unix(1000+second, 0) }
	for _, step := range []struct {
		second, end, copied int64
		want                bool
	}{
		{0, 100, 10, false},
		{1, 200, 99, false},
		{2, 300, 100, true}, // it has all records of second 0
		{10, 400, 299, true},
		{11, 500, 299, false},
		{13, 600, 300, false}, // those of second 2 have come too late
		{30, 700, 700, true},
	} {
		m.end, m.heardAt = step.end, at(step.second)
		m.reach(step.copied)
		if got := m.caughtUp(at(step.second)); got != step.want {
			t.Errorf("%+v: caught up is %v", step, got)
		}
	}
}

// Only empty answers for a whole minute prove a gap, and any other answer starts the search again (rule M7).
func TestGapAtTheEndNeedsAMinuteOfEmptyProbes(t *testing.T) {
	empty := source.Answer{Known: true, High: 20}
	for _, c := range []struct {
		name      string
		between   source.Answer
		throttled bool
		want      int64
	}{
		{"empty", empty, false, 20},
		{"empty with a higher end", source.Answer{Known: true, High: 30}, false, 20},
		{"throttled", empty, true, 0},
		{"no answer", source.Answer{}, false, 0},
		{"records", source.Answer{Known: true, High: 20, Batches: batchOf(10, 11)}, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fetchedPartition{topic: &metadata.Topic{Mirroring: &metadata.Mirroring{}}, next: 10}
			began := time.Now()
			f.probed(&empty, false)
			time.Sleep(source.GapAfter - time.Second)
			f.probed(&c.between, c.throttled)
			if end, _ := f.gap.stalled(fetchInfo{asked: time.Now()}, true); end != 0 {
				t.Errorf("%s: a gap up to %d before the minute is over", c.name, end)
			}

			time.Sleep(time.Second)
			f.probed(&source.Answer{Known: true, High: 40}, false)
			end, metAt := f.gap.stalled(fetchInfo{asked: time.Now()}, true)
			if end != c.want || (end > 0 && !metAt.Equal(began)) {
				t.Errorf("%s: a gap up to %d, met after %v; want %d", c.name, end, metAt.Sub(began), c.want)
			}
		})
	}
}

func TestOnlyCompactedTopicsAreProbed(t *testing.T) {
	asked := time.Unix(1000, 0)
	for _, c := range []struct{ compacted, roomLeft, want bool }{
		{true, true, true},
		{true, false, false}, // other partitions have filled the response
		{false, true, false},
	} {
		var g gapSearch
		g.stalled(fetchInfo{asked: asked, roomLeft: c.roomLeft}, c.compacted)
		if got := g.due(asked.Add(link.AlarmAfter)); got != c.want {
			t.Errorf("%+v: a probe is due: %v", c, got)
		}
	}
}
