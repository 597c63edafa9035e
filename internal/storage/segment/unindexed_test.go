package segment

import (
	"slices"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
)

func TestCorruptHeaderHidesNoAbortedTransaction(t *testing.T) {
	batches, aborted, end := transactions(t, 600, 1)
	o := memOptions()
	l := mustOpen(t, o)
	add := func(some []txnBatch) {
		testkit.NoErr(t, l.Reindex())
		for _, b := range some {
			l.Stage(b.b, 1, b.stable)
		}
		testkit.NoErr(t, l.Flush())
	}
	add(batches[:300])
	o = checkpoint(t, l, o)
	closeLog(t, l)

	name := o.Segments[0].Name()
	intact := content(t, o, name)
	patch(t, o, name, 4096, make([]byte, 4096))
	loseIndex(t, o, o.Segments[0])
	o.Repairs, o.Transactional, o.AwaitsRepair = true, true, true
	l = mustOpen(t, o)
	defer closeLog(t, l)

	for range 2 {
		testkit.WantErr(t, l.Reindex(), ErrCorrupt)
		_, err := l.Aborted(0, 10)
		testkit.WantErr(t, err, record.ErrCorrupt)
		testkit.Must(l.Repair(t.Context(), withCopies()))
	}
	forecast := l.End().Forecast()
	if _, _, ok := forecast.Add(Growth{Bytes: 100, Offsets: 1}); ok {
		t.Error("a batch has a place")
	}

	testkit.Must(l.Repair(t.Context(), withCopies(intact)))
	testkit.Must(l.Aborted(0, 10)) // this reader builds an index of the first half
	add(batches[300:])
	l.Seal(end)
	testkit.NoErr(t, l.Flush())
	checkpoint(t, l, o)
	if got := testkit.Must(l.Aborted(0, end)); !slices.Equal(got, aborted) {
		t.Errorf("%d aborted transactions, want %d", len(got), len(aborted))
	}
}
