package partition

import (
	"context"
	"fmt"
	"testing"
	"time"

	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

const day = 24 * time.Hour

// datedBatch returns a batch with one record of that timestamp.
func datedBatch(t *testing.T, key string, ms int64) []byte {
	var b record.Builder
	b.Append(record.Record{Timestamp: ms, Key: []byte(key), Value: []byte("v")})
	out, err := b.Build()
	must(t, err)
	return out
}

// undatedBatch returns a batch without timestamps as a leader proposes it.
func undatedBatch(t *testing.T, key string, arrival time.Time) []byte {
	b, err := record.Header(datedBatch(t, key, record.NoTimestamp))
	must(t, err)
	record.DateUndated(b, func() time.Time { return arrival })
	return b.Bytes()
}

func TestUndatedRecordsGoByTheirArrival(t *testing.T) {
	p, _ := newPartition(t)
	began := time.Now().Add(-30 * day).Truncate(time.Millisecond)
	for n := range 30 {
		mustAppend(t, p, undatedBatch(t, fmt.Sprint(n%20), began.Add(time.Duration(n)*day)))
	}
	if n := len(p.Segments()); n != 4 {
		t.Errorf("30 days have %d segments", n)
	}
	found, err := p.OffsetForTimestamp(began.Add(12 * day).UnixMilli())
	if err != nil || found.Offset != 12 {
		t.Errorf("the search by time finds %+v, %v", found, err)
	}

	// The output of a pass keeps the dates, although its file is new.
	compact(t, p, CompactOptions{Deletes: true})
	if start, _ := p.Retain(time.Now(), Retention{Ms: (20 * day).Milliseconds(), Bytes: -1}); start != 8 {
		t.Errorf("retention removes up to %d", start)
	}
	res, err := p.Read(8, 1<<20)
	must(t, err)
	b, err := record.Header(res.Data)
	must(t, err)
	must(t, b.ForEach(func(r record.Record) error {
		if r.Timestamp != record.NoTimestamp {
			t.Errorf("a consumer gets the timestamp %d", r.Timestamp)
		}
		return nil
	}))
}

func TestMinimumLagCountsFromTheArrivalWithoutAUsableTimestamp(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		ms    int64
		young bool
	}{
		"missing": {record.NoTimestamp, true},
		"future":  {now.AddDate(1, 0, 0).UnixMilli(), true},
		"old":     {now.Add(-day).UnixMilli(), false},
	} {
		p, _ := newPartition(t)
		mustAppend(t, p, datedBatch(t, "k", c.ms))
		o := CompactOptions{MinLag: time.Hour}
		if d := p.Dirty(o); d.Sealable == c.young {
			t.Errorf("%s: the active segment: %+v", name, d)
		}
		must(t, p.Seal(t.Context()))
		if d := p.Dirty(o); (d.Obstacle == YoungRecords) != c.young || (d.Reach == 0) != c.young {
			t.Errorf("%s: at once: %+v", name, d)
		}
		o.Date = now.Add(2 * time.Hour)
		if d := p.Dirty(o); d.Obstacle != NoObstacle || d.Reach != 1 {
			t.Errorf("%s: after the lag: %+v", name, d)
		}
	}
}

func TestMaximumLagCountsFromTheArrival(t *testing.T) {
	for _, ms := range []int64{0, time.Now().Add(-30 * day).UnixMilli(), time.Now().AddDate(1, 0, 0).UnixMilli(), -1} {
		p, _ := newPartition(t)
		mustAppend(t, p, datedBatch(t, "k", ms))
		earliest := time.Now()
		must(t, p.Seal(t.Context()))
		compact(t, p, CompactOptions{})
		mustAppend(t, p, datedBatch(t, "k", ms))

		d := p.Dirty(CompactOptions{})
		if latest := time.Now(); d.Oldest.Before(earliest) || d.Oldest.After(latest) || !d.ActiveSince.Equal(d.Oldest) {
			t.Errorf("a record of %d has arrived after %v: %+v", ms, earliest, d)
		}
	}
}

func TestSightingsAreBounded(t *testing.T) {
	var s sightings
	at := func(n int64) time.Time { return time.Unix(n, 0) }
	for n := range int64(100) {
		s.add(10*n, at(n))
	}
	if len(s.ends) != mostSightings || !s.bound(955, at(0)).Equal(at(95)) || !s.bound(955, at(200)).Equal(at(96)) {
		t.Errorf("%+v", s.ends)
	}
}

// costOf runs a pass, and returns the bytes that it has read and written.
func costOf(t *testing.T, p *Partition, o CompactOptions) (CompactResult, int64) {
	bytes, sum := make(chan int, 10_000), int64(0)
	o.Wait = func(_ context.Context, n int) error {
		bytes <- n
		return nil
	}
	res := compact(t, p, o)
	for range len(bytes) {
		sum += int64(<-bytes)
	}
	return res, sum
}

// Old tombstones cost only their own segments, and leave the new records for min.cleanable.dirty.ratio.
func TestPassForTombstones(t *testing.T) {
	p, _ := newPartition(t)
	must(t, p.SetConfig(t.Context(), Config{SegmentBytes: 10_000}))
	o := CompactOptions{DeleteRetention: time.Hour}
	sweep := func() (CompactResult, int64) {
		next := *p.sm.role.Load()
		next.base += (2 * time.Hour).Milliseconds()
		p.sm.role.Store(&next)
		if !p.Dirty(o).Tombstones {
			t.Fatal("no pass is due")
		}
		return costOf(t, p, CompactOptions{DeleteRetention: time.Hour, OnlyTombstones: true})
	}
	write := func(records ...string) {
		mustAppend(t, p, batchOf(t, records...))
		must(t, p.Seal(t.Context()))
	}

	for n := range 20 {
		write(fmt.Sprintf("%d=%09000d", n, 0))
	}
	if _, cost := costOf(t, p, o); cost > p.Size()*11/10 {
		t.Errorf("a pass that removes nothing has read %d bytes of %d", cost, p.Size())
	}
	write("3=new")
	if res, _ := sweep(); res.SegmentsBefore != 0 || p.Dirty(o).Tombstones || p.Dirty(o).Covered != 20 {
		t.Errorf("without tombstones: %+v, %+v", res, p.Dirty(o))
	}

	write("5", "x=1")
	compact(t, p, o)
	write("7=new")
	before := records(t, p)
	res, cost := sweep()
	if res.SegmentsAfter != 1 || cost > 4*10_000 {
		t.Errorf("one tombstone has cost %d bytes: %+v", cost, res)
	}
	delete(before, 21)
	wantRecords(t, p, before)
	if before[7] == "" || p.Dirty(o).Tombstones {
		t.Errorf("the new value was compacted, or a further pass is due: %+v", p.Dirty(o))
	}
}

func TestNewestOfASegment(t *testing.T) {
	written := lastWrites(func(segment.Info) int64 { return 7 })
	for ms, want := range map[int64]int64{-1: 7, -5: 7, 0: 0, 100: 100, 101: 7} {
		if got := written.newest(segment.Info{MaxTimestamp: ms}, 100); got != want {
			t.Errorf("timestamp %d: %d, want %d", ms, got, want)
		}
	}
}
