package segment

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// txnBatch is a batch or a marker with the last stable offset before it.
type txnBatch struct {
	b      []byte
	stable int64
}

// transactions returns the batches of a log with up to six open transactions, and the aborted ones by first offset.
func transactions(t testing.TB, n int, seed uint64) (batches []txnBatch, aborted []Aborted, end int64) {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 1))
	open := map[int64]int64{} // producer to first offset
	for range n {
		stable := end
		for _, first := range open {
			stable = min(stable, first)
		}
		id := rng.Int64N(6)
		first, running := open[id]
		if running && rng.IntN(4) == 0 {
			m := record.Marker{ProducerID: id, Commit: rng.IntN(2) == 0, First: first, Timestamp: 5}
			batches = append(batches, txnBatch{record.EndMarker(m), stable})
			if !m.Commit {
				aborted = append(aborted, Aborted{ProducerID: id, First: first, Marker: end})
			}
			delete(open, id)
			end++
			continue
		}
		if !running {
			open[id] = end
		}
		b := record.Builder{Transactional: true}
		b.SetProducer(id, 0, 0)
		records := 1 + rng.IntN(3)
		for range records {
			b.Append(record.Record{Timestamp: 5, Value: make([]byte, rng.IntN(200))})
		}
		raw, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		batches = append(batches, txnBatch{raw, stable})
		end += int64(records)
	}
	slices.SortFunc(aborted, func(a, b Aborted) int { return cmp.Compare(a.First, b.First) })
	return batches, aborted, end
}

// logOf appends the batches, in groups of up to most.
func logOf(t testing.TB, o Options, batches []txnBatch, most int) *Log {
	t.Helper()
	l := mustOpen(t, o)
	l.limits.aborted = 20
	for k, b := range batches {
		l.Stage(b.b, 1, b.stable)
		if k%most == most-1 || k == len(batches)-1 {
			if err := l.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	return l
}

// TestAbortedTransactions looks them up for all ranges below the last stable offset. The result is the same after a
// start, with any corruption of the index files, and however many batches were applied at once.
func TestAbortedTransactions(t *testing.T) {
	batches, aborted, end := transactions(t, 600, 1)
	stable := batches[len(batches)-1].stable
	check := func(t *testing.T, l *Log) {
		t.Helper()
		for from := l.StartOffset(); from < stable; from += 7 {
			for to := from + 1; to <= stable; to += 1 + (to-from)/2 {
				var want []Aborted
				for _, a := range aborted {
					if a.Marker >= from && a.First < to {
						want = append(want, a)
					}
				}
				if got, err := l.Aborted(from, to); err != nil || !slices.Equal(got, want) {
					t.Fatalf("[%d,%d): %v, %v; want %v", from, to, got, err, want)
				}
			}
		}
	}
	o := memOptions()
	o.SegmentBytes = 6000
	l := logOf(t, o, batches, 1)
	want := l.Segments()
	if len(want) < 5 || l.NextOffset() != end {
		t.Fatalf("%d segments, %d offsets of %d", len(want), l.NextOffset(), end)
	}
	check(t, l)
	o = checkpoint(t, l, o)
	check(t, l)
	closeLog(t, l)
	for name, corruption := range map[string]func(path string) error{
		"after a start": func(string) error { return nil },
		"received":      o.FS.Remove, // a snapshot has no index files
		"corrupt": func(path string) error {
			return vfs.WriteFileSync(o.FS, path, []byte(idxMagic2+" but no index"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, s := range o.Segments[:len(o.Segments)-1] {
				if err := corruption(o.FS.PathJoin(o.Dir, idxName(s.Name()))); err != nil {
					t.Fatal(err)
				}
			}
			l := mustOpen(t, o)
			defer closeLog(t, l)
			check(t, l)
			l.DropBefore(want[2].BaseOffset + 1)
			check(t, l)
		})
	}
	for _, most := range []int{2, 50, 1000} {
		o := memOptions()
		o.SegmentBytes = 6000
		l := logOf(t, o, batches, most)
		if got := l.Segments(); !slices.Equal(got, want) {
			t.Errorf("%d batches at once: %v\none by one: %v", most, got, want)
		}
		check(t, l)
		closeLog(t, l)
	}
}

// TestIndexFilesAreEqual: an index file has the same bytes if it was written by appends, built again from the batches,
// or continued after a start.
func TestIndexFilesAreEqual(t *testing.T) {
	batches, _, _ := transactions(t, 600, 2)
	files := func(o Options) string {
		var out string
		for _, s := range o.Segments[:len(o.Segments)-1] {
			out += fmt.Sprintf("%x\n", content(t, o, idxName(s.Name())))
		}
		return out
	}
	o := memOptions()
	o.SegmentBytes = 20_000
	l := logOf(t, o, batches, 7)
	appended := checkpoint(t, l, o)
	closeLog(t, l)
	want := files(appended)
	for _, s := range appended.Segments {
		if err := o.FS.Remove(o.FS.PathJoin(o.Dir, idxName(s.Name()))); err != nil && !isNotExist(err) {
			t.Fatal(err)
		}
	}
	l = mustOpen(t, appended)
	if _, err := l.Aborted(0, l.NextOffset()); err != nil {
		t.Fatal(err)
	}
	closeLog(t, l)
	if files(appended) != want {
		t.Error("built again: other bytes")
	}

	o = memOptions()
	o.SegmentBytes = 20_000
	for k := 0; k < len(batches); k += 50 {
		l = logOf(t, o, batches[k:k+50], 3)
		o = checkpoint(t, l, o)
		closeLog(t, l)
	}
	if files(o) != want {
		t.Error("with starts in between: other bytes")
	}
}

// TestAbortedTransactionsRoll: a segment ends with the given number of aborted transactions, also after a start.
func TestAbortedTransactionsRoll(t *testing.T) {
	for _, reopen := range []bool{false, true} {
		o := memOptions()
		l := mustOpen(t, o)
		l.limits.aborted = 4
		for k := range int64(20) {
			mustAppend(t, l, record.EndMarker(record.Marker{ProducerID: 1, Commit: k%2 == 0}), 1)
			if reopen && k%3 == 0 {
				o = checkpoint(t, l, o)
				closeLog(t, l)
				l = mustOpen(t, o)
				l.limits.aborted = 4
			}
		}
		var starts []int64
		for _, i := range l.Segments() {
			starts = append(starts, i.BaseOffset)
		}
		if !slices.Equal(starts, []int64{0, 8, 16}) {
			t.Errorf("segments at %v", starts)
		}
		closeLog(t, l)
	}
}

// TestAbortedTransactionsAfterACheckpoint: the index file of the active segment may be newer than the checkpoint at a
// start. Then each transaction is in the index once.
func TestAbortedTransactionsAfterACheckpoint(t *testing.T) {
	o := memOptions()
	l := mustOpen(t, o)
	fill := func() {
		for range 30 {
			mustAppend(t, l, build(t, 1, 40_000, 1), 1)
			mustAppend(t, l, record.EndMarker(record.Marker{First: l.NextOffset() - 1}), 1)
		}
	}
	fill()
	first := checkpoint(t, l, o)
	fill()
	checkpoint(t, l, o)
	want, err := l.Aborted(0, l.NextOffset())
	if err != nil || len(want) != 60 {
		t.Fatalf("%d aborted transactions, %v", len(want), err)
	}
	closeLog(t, l)
	l = mustOpen(t, first)
	defer closeLog(t, l)
	fill()
	if got, err := l.Aborted(0, l.NextOffset()); err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v\nwant %v", got, err, want)
	}
}

// TestAbortedTransactionsOfOneSegment: a lookup opens no segment behind the one in which all transactions had ended.
func TestAbortedTransactionsOfOneSegment(t *testing.T) {
	o := memOptions()
	o.SegmentBytes = 1
	l := mustOpen(t, o)
	for range 10 {
		mustAppend(t, l, build(t, 1, 10, 1), 1)
	}
	o = checkpoint(t, l, o)
	closeLog(t, l)
	o.Handles = NewHandles(0)
	l = mustOpen(t, o)
	defer closeLog(t, l)
	if _, err := l.Aborted(3, 4); err != nil || o.Handles.Len() != 1 {
		t.Errorf("%d files open, %v", o.Handles.Len(), err)
	}
}
