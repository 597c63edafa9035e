package partition

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// batchOf returns a batch. A record is "k=v", or "k" for a tombstone.
func batchOf(t testing.TB, records ...string) []byte {
	t.Helper()
	return txnBatchOf(t, -1, records...)
}

// txnBatchOf returns a batch of a producer's transaction; producer < 0: it belongs to none.
func txnBatchOf(t testing.TB, producer int64, records ...string) []byte {
	t.Helper()
	b := record.Builder{Transactional: producer >= 0}
	if producer >= 0 {
		b.SetProducer(producer, 0, 0)
	}
	for _, r := range records {
		key, value, ok := strings.Cut(r, "=")
		rec := record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(key), Value: []byte(value)}
		if !ok {
			rec.Value = nil
		}
		b.Append(rec)
	}
	out, err := b.Build()
	must(t, err)
	return out
}

// records returns the committed records of a partition by offset, as a consumer gets them.
func records(t testing.TB, p *Partition) map[int64]string {
	t.Helper()
	got := map[int64]string{}
	for at := p.LogStartOffset(); at < p.LastStable(); {
		res, err := p.ReadCommitted(at, 1<<20)
		must(t, err)
		if len(res.Data) == 0 {
			t.Fatalf("no records at offset %d of %d", at, p.LastStable())
		}
		aborted := func(b record.Batch) bool {
			for _, a := range res.Aborted {
				if b.IsTransactional() && a.ProducerID == b.ProducerID() && a.First <= b.BaseOffset() &&
					b.BaseOffset() < a.Marker {
					return true
				}
			}
			return false
		}
		for data := res.Data; len(data) > 0; {
			b, err := record.Header(data)
			must(t, err)
			data, at = data[b.Size():], b.NextOffset()
			if b.IsControl() || aborted(b) {
				continue
			}
			must(t, b.ForEach(func(r record.Record) error {
				got[r.Offset] = string(r.Key)
				if r.Value != nil {
					got[r.Offset] += "=" + string(r.Value)
				}
				return nil
			}))
		}
	}
	return got
}

func compact(t testing.TB, p *Partition, o CompactOptions) CompactResult {
	t.Helper()
	if o.KeyBytes == 0 {
		o.KeyBytes = 1 << 20
	}
	res, err := p.Compact(t.Context(), o)
	must(t, err)
	return res
}

func wantRecords(t testing.TB, p *Partition, want map[int64]string) {
	t.Helper()
	if got := records(t, p); !maps.Equal(got, want) {
		t.Errorf("records %v, want %v", got, want)
	}
	must(t, p.Scrub(t.Context(), nil))
}

// TestCompact: the last record of each key stays at its offset, and a second pass finds nothing.
func TestCompact(t *testing.T) {
	p, _ := newPartition(t)
	mustAppend(t, p, batchOf(t, "a=1", "b=1", "a=2"))
	mustAppend(t, p, batchOf(t, "b=2", "c=1"))
	must(t, p.Seal(t.Context()))
	mustAppend(t, p, batchOf(t, "a=3", "d=1"))
	must(t, p.Seal(t.Context()))
	mustAppend(t, p, batchOf(t, "c=2")) // in the active segment
	if d := p.Dirty(CompactOptions{}); d.Ratio() != 1 || !d.First {
		t.Errorf("before: %+v", d)
	}
	res := compact(t, p, CompactOptions{})
	wantRecords(t, p, map[int64]string{3: "b=2", 4: "c=1", 5: "a=3", 6: "d=1", 7: "c=2"})
	ofAll := res.From == 0 && res.To == 7 && res.Keys == 4
	if !ofAll || res.SegmentsBefore != 2 || res.SegmentsAfter != 1 {
		t.Errorf("%+v", res)
	}
	if d := p.Dirty(CompactOptions{}); d.Ratio() != 0 || d.First {
		t.Errorf("after: %+v", d)
	}
	read := 0
	count := func(_ context.Context, n int) error { read += n; return nil }
	if res := compact(t, p, CompactOptions{DeleteRetention: time.Hour, Wait: count}); res.SegmentsBefore != 0 ||
		res.From != 7 || res.To != 7 || read > 0 {
		t.Errorf("again: %+v, %d bytes read", res, read)
	}
}

// TestLastRecordStays: applications read up to the high watermark, so the last record stays, also a tombstone (rule
// S12). A later pass removes it.
func TestLastRecordStays(t *testing.T) {
	p, _ := newPartition(t)
	mustAppend(t, p, batchOf(t, "a=1"))
	mustAppend(t, p, batchOf(t, "a=2", "b=1", "a"))
	must(t, p.Seal(t.Context()))
	compact(t, p, CompactOptions{})
	wantRecords(t, p, map[int64]string{2: "b=1", 3: "a"})
	compact(t, p, CompactOptions{})
	wantRecords(t, p, map[int64]string{2: "b=1", 3: "a"})
	mustAppend(t, p, batchOf(t, "c=1"))
	must(t, p.Seal(t.Context()))
	compact(t, p, CompactOptions{})
	wantRecords(t, p, map[int64]string{2: "b=1", 4: "c=1"})
}

// TestTombstones: a tombstone stays for delete.retention.ms after all older values are gone (rule S7).
func TestTombstones(t *testing.T) {
	p, _ := newPartition(t)
	lead := p.sm.role.Load()
	later := func(d time.Duration) { // the leader's time goes on
		next := *lead
		next.base += d.Milliseconds()
		p.sm.role.Store(&next)
		lead = &next
	}
	o := CompactOptions{DeleteRetention: time.Hour}
	mustAppend(t, p, batchOf(t, "a=1", "b=1"))
	must(t, p.Seal(t.Context()))
	mustAppend(t, p, batchOf(t, "a"))
	must(t, p.Seal(t.Context()))
	mustAppend(t, p, batchOf(t, "c=1"))
	later(2 * time.Hour) // the age of the tombstone does not count
	compact(t, p, o)
	wantRecords(t, p, map[int64]string{1: "b=1", 2: "a", 3: "c=1"})
	later(59 * time.Minute)
	if p.Dirty(o).Tombstones {
		t.Error("a pass is due for a tombstone that must stay")
	}
	compact(t, p, o)
	wantRecords(t, p, map[int64]string{1: "b=1", 2: "a", 3: "c=1"})
	later(2 * time.Minute)
	if !p.Dirty(o).Tombstones {
		t.Error("no pass is due for the tombstone")
	}
	compact(t, p, o)
	wantRecords(t, p, map[int64]string{1: "b=1", 3: "c=1"})
	if p.Dirty(o).Tombstones {
		t.Error("a pass is due again")
	}
	blob, files := takeCheckpoint(t, p.sm)
	next := New(&fakeReplica{}, open(t, p.sm.fs, p.sm.dir, blob, files))
	if next.Dirty(o).Tombstones {
		t.Error("a pass is due again for the next leader")
	}
	must(t, next.sm.Close())
}

// TestPlan: a pass takes the oldest segments. The first one that must wait ends it, because older values could
// otherwise go after newer ones.
func TestPlan(t *testing.T) {
	seg := func(base, time, clean int64) segment.Info {
		return segment.Info{BaseOffset: base, NextOffset: base + 10, MaxTimestamp: time, Clean: clean}
	}
	all := []segment.Info{seg(0, 5, 20), seg(10, 5, 20), seg(20, 9, 0), seg(30, 5, 0)}
	for _, c := range []struct {
		start, stable, latest int64
		segments              int
		from, to              int64
	}{
		{0, 40, 9, 4, 20, 40},
		{0, 40, 8, 2, 20, 20}, // the third is too young
		{0, 39, 9, 3, 20, 30}, // a transaction is open in the fourth
		{0, 15, 9, 1, 10, 10},
		{25, 40, 9, 4, 25, 40},
		{0, 40, 4, 0, 0, 0},
	} {
		p := newPlan(all, c.start, func(i segment.Info) Obstacle {
			if i.NextOffset > c.stable || i.MaxTimestamp > c.latest {
				return OpenTransaction
			}
			return NoObstacle
		})
		if len(p.segments) != c.segments || p.from != c.from || p.to != c.to {
			t.Errorf("%+v: %d segments, [%d,%d)", c, len(p.segments), p.from, p.to)
		}
	}
}

// TestCompactTransactions: aborted records supersede nothing, and open transactions end the range (rule S9).
func TestCompactTransactions(t *testing.T) {
	p, _ := newPartition(t)
	number := ident.Index(0)
	txn := func(id int64, end string, records ...string) {
		t.Helper()
		number++
		must(t, appendTo(t, p, txnBatchOf(t, id, records...),
			AppendOptions{Acks: -1, TxnRef: txnOf(number), AnySequence: true}).Err)
		if end != "" {
			done := make(chan error, 1)
			p.Mark([]txnmarker.Marker{{TxnRef: txnOf(number), ProducerID: id, Commit: end == "commit"}},
				func(err error) { done <- err })
			must(t, <-done)
		}
	}
	mustAppend(t, p, batchOf(t, "a=1", "b=1", "c=1")) // 0 to 2
	txn(5, "abort", "a=2")                            // 3, marker 4
	txn(6, "commit", "b=2")                           // 5, marker 6
	must(t, p.Seal(t.Context()))                      //
	txn(7, "", "c=2")                                 // 7
	mustAppend(t, p, batchOf(t, "a=3"))               // 8
	must(t, p.Seal(t.Context()))                      //
	mustAppend(t, p, batchOf(t, "x=1"))               // 9
	compact(t, p, CompactOptions{})
	wantRecords(t, p, map[int64]string{0: "a=1", 2: "c=1", 5: "b=2"})
	done := make(chan error, 1)
	p.Mark([]txnmarker.Marker{{TxnRef: txnOf(number), ProducerID: 7, Commit: true}}, func(err error) { done <- err })
	must(t, <-done)
	compact(t, p, CompactOptions{})
	wantRecords(t, p, map[int64]string{5: "b=2", 7: "c=2", 8: "a=3", 9: "x=1"})
}

// TestAbortedRecordBeforeAnOpenTransaction: the last record before the last stable offset is aborted, and its marker is
// behind an open transaction. The record does not stay as a committed one (rule S9).
func TestAbortedRecordBeforeAnOpenTransaction(t *testing.T) {
	p, _ := newPartition(t)
	write := func(id int64, r string) {
		opt := AppendOptions{Acks: -1, TxnRef: txnOf(ident.Index(id))}
		must(t, appendTo(t, p, txnBatchOf(t, id, r), opt).Err)
	}
	end := func(id int64, commit bool) {
		p.Mark([]txnmarker.Marker{{TxnRef: txnOf(ident.Index(id)), ProducerID: id, Commit: commit}},
			func(err error) { must(t, err) })
	}
	mustAppend(t, p, batchOf(t, "a=1", "a=2"))
	write(5, "a=aborted")
	must(t, p.Seal(t.Context()))
	write(6, "b=1")
	end(5, false)
	compact(t, p, CompactOptions{})
	end(6, true)
	wantRecords(t, p, map[int64]string{1: "a=2", 3: "b=1"})
}

// TestAbortedRecordGoesAlone: a pass removes aborted records also if no record supersedes another (rule S9).
func TestAbortedRecordGoesAlone(t *testing.T) {
	p, _ := newPartition(t)
	must(t, appendTo(t, p, txnBatchOf(t, 5, "a=aborted"), AppendOptions{Acks: -1, TxnRef: txnOf(1)}).Err)
	p.Mark([]txnmarker.Marker{{TxnRef: txnOf(1), ProducerID: 5}}, func(err error) { must(t, err) })
	mustAppend(t, p, batchOf(t, "b=1"))
	must(t, p.Seal(t.Context()))
	compact(t, p, CompactOptions{})
	if d, err := p.Digest(t.Context(), -1, -1); err != nil || d.Records != 1 {
		t.Errorf("%d records are left: %v", d.Records, err)
	}
}

// TestFullTableOfKeys: a pass with too little memory for all keys covers a part. The next ones go on from there.
func TestFullTableOfKeys(t *testing.T) {
	p, _ := newPartition(t)
	const keys = 5000
	want := map[int64]string{}
	for n := range 2 * keys {
		at := mustAppend(t, p, batchOf(t, fmt.Sprintf("%d=%d", n%keys, n)))
		if n >= keys {
			want[at] = fmt.Sprintf("%d=%d", n%keys, n)
		}
	}
	must(t, p.Seal(t.Context()))
	passes := 0
	for ; p.Dirty(CompactOptions{}).Bytes > 0; passes++ {
		if passes == 50 {
			t.Fatalf("still dirty: %+v", p.Dirty(CompactOptions{}))
		}
		compact(t, p, CompactOptions{KeyBytes: 1})
	}
	if passes < 2 {
		t.Errorf("%d passes", passes)
	}
	wantRecords(t, p, want)
}

// TestLeastMemoryForKeys: a pass covers many updates of few keys, however little memory is set.
func TestLeastMemoryForKeys(t *testing.T) {
	p, _ := newPartition(t)
	for n := range 500 {
		mustAppend(t, p, batchOf(t, fmt.Sprintf("%d=%d", n%10, n)))
	}
	must(t, p.Seal(t.Context()))
	compact(t, p, CompactOptions{KeyBytes: 1})
	if d := p.Dirty(CompactOptions{}); d.Bytes > 0 {
		t.Errorf("still dirty: %+v", d)
	}
}

// TestUnpreparedFileIsNotNamed: without a majority that has the file, the pass ends, and the file is released (rule
// S2).
func TestUnpreparedFileIsNotNamed(t *testing.T) {
	p, r := newPartition(t)
	mustAppend(t, p, batchOf(t, "a=1", "a=2"))
	must(t, p.Seal(t.Context()))
	mustAppend(t, p, batchOf(t, "b=2"))
	before := r.index
	broken := errors.New("no majority")
	var name string
	r.prepare = func(f raftgroup.PreparedFile) error { name = f.Name; return broken }
	if _, err := p.Compact(t.Context(), CompactOptions{KeyBytes: 1 << 20}); !errors.Is(err, broken) {
		t.Errorf("error %v", err)
	}
	if r.index != before || len(r.released) != 1 || r.released[0] != name {
		t.Errorf("%d entries, released %v of %s", r.index-before, r.released, name)
	}
	wantRecords(t, p, map[int64]string{0: "a=1", 1: "a=2", 2: "b=2"})
}

// TestUselessPreparedFiles: a checkpoint removes the prepared files that no later entry can name, and only those (rule
// S6).
func TestUselessPreparedFiles(t *testing.T) {
	p, r := newPartition(t)
	for k := range 3 {
		mustAppend(t, p, batchOf(t, "a=1", "a=2", fmt.Sprintf("b%d=1", k)))
		must(t, p.Seal(t.Context()))
	}
	mustAppend(t, p, batchOf(t, "c=1"))
	compact(t, p, CompactOptions{}) // all three segments become one, the first output of term 1
	dir := r.sm.preparedDir()
	name := func(base, term, count int64) string {
		return segment.Info{BaseOffset: base, Term: term, Count: count}.Name()
	}
	useful := []string{name(0, 1, 2), name(0, 2, 1) + ".part", name(9, 2, 1), name(50, 2, 1)}
	useless := []string{name(0, 0, 7), name(3, 2, 1), name(3, 2, 1) + ".part"}
	for _, n := range append(useful, useless...) {
		must(t, vfs.WriteFileSync(r.sm.fs, r.sm.fs.PathJoin(dir, n), []byte("x")))
	}
	takeCheckpoint(t, r.sm)
	left, err := vfs.List(r.sm.fs, dir)
	must(t, err)
	slices.Sort(left)
	slices.Sort(useful)
	if !slices.Equal(left, useful) {
		t.Errorf("left %v, want %v", left, useful)
	}
}

// TestCompactAndDelete: an output spans at most segment.ms, so that retention can remove it. Records before the log
// start do not come back.
func TestCompactAndDelete(t *testing.T) {
	p, _ := newPartition(t)
	must(t, p.SetConfig(t.Context(), Config{SegmentMs: 1000}))
	at := func(ms int64, key string) {
		t.Helper()
		var b record.Builder
		b.Append(record.Record{Timestamp: ms, Key: []byte(key), Value: []byte{'v'}})
		out, err := b.Build()
		must(t, err)
		mustAppend(t, p, out)
		must(t, p.Seal(t.Context()))
	}
	for k, ms := range []int64{1000, 1500, 1900, 2500, 3000, 9000} {
		at(ms, []string{"a", "b"}[k%2])
	}
	o := CompactOptions{Deletes: true}
	compact(t, p, o)
	var spans [][2]int64
	for _, i := range p.sm.log.Segments() {
		spans = append(spans, [2]int64{i.BaseOffset, i.NextOffset})
	}
	if want := [][2]int64{{0, 3}, {3, 5}, {5, 6}}; !slices.Equal(spans, want) {
		t.Errorf("segments %v, want %v", spans, want)
	}
	if start, ok := p.Retain(time.UnixMilli(4000), Retention{Ms: 1500, Bytes: -1}); !ok || start != 3 {
		t.Errorf("retention moves the log start to %d (%v)", start, ok)
	}
	must(t, p.SetLogStart(t.Context(), 5))
	wantRecords(t, p, map[int64]string{5: "b=v"})
	compact(t, p, o)
	wantRecords(t, p, map[int64]string{5: "b=v"})
}

// TestNothingFreedAhead: a replica with a full disk removes no segment of a compacted topic before the entry with the
// log start. An earlier entry of compaction that names the segment must have the same effect as on the other replicas.
func TestNothingFreedAhead(t *testing.T) {
	for _, compacts := range []bool{false, true} {
		sm, err := Opener{Compacts: func() bool { return compacts }}.Open(vfs.NewCrashableMem(), "r/g1", nil, nil)
		must(t, err)
		r := &fakeReplica{sm: sm.(*StateMachine), alive: 3}
		r.lead(1)
		p := New(r, r.sm)
		mustAppend(t, p, batchOf(t, "a=1"))
		must(t, p.Seal(t.Context()))
		mustAppend(t, p, batchOf(t, "a=2"))
		if freed := r.sm.FreeBefore(1); freed == compacts {
			t.Errorf("compacted: %v, freed: %v", compacts, freed)
		}
		must(t, r.sm.Close())
	}
}
