package segment

import (
	"errors"
	"math"
	"runtime"
	"runtime/debug"
	"testing"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// TestReadsUseBuffersAgain: a read allocates the same for any number of bytes, and its
// result does not change until the buffer is given back.
func TestReadsUseBuffersAgain(t *testing.T) {
	testkit.SkipRacing(t)
	defer bytepool.Poison()()
	l := mustOpen(t, Options{FS: vfs.Default, Dir: t.TempDir() + "/p"})
	batch := build(t, 1, 1000, 1)
	for range 3000 {
		mustAppend(t, l, batch, 1)
	}
	first, err := l.readBuffer(0, 1<<20, math.MaxInt64)
	if err != nil {
		t.Fatal(err)
	}
	for from := int64(1); from < 50; from++ {
		other, err := l.readBuffer(from, 1<<20, math.MaxInt64)
		if err != nil {
			t.Fatal(err)
		}
		bytepool.Put(other.Buffer)
	}
	if _, err := checked((*l.list.Load())[0].segment, 0, first.Data, anyBatch); err != nil {
		t.Errorf("changed before it was given back: %v", err)
	}
	bytepool.Put(first.Buffer)
	allocs := testing.AllocsPerRun(100, func() {
		b, err := l.readBuffer(1000, 1<<20, math.MaxInt64)
		if err != nil {
			t.Fatal(err)
		}
		bytepool.Put(b.Buffer)
	})
	if allocs > 4 {
		t.Errorf("%v allocations a read of a megabyte", allocs)
	}
	t.Logf("%v allocations", allocs)
}

// TestReadOfALargeBatch: a batch larger than was asked for is read into a second buffer; the
// first is given back, the second is not.
func TestReadOfALargeBatch(t *testing.T) {
	defer bytepool.Poison()()
	l := mustOpen(t, Options{FS: vfs.Default, Dir: t.TempDir() + "/p"})
	mustAppend(t, l, build(t, 1, 500_000, 1), 1)
	for range 3 {
		b, err := l.readBuffer(0, 10, math.MaxInt64)
		if err != nil || len(b.Data) < 500_000 {
			t.Fatalf("%d bytes, %v", len(b.Data), err)
		}
		if other := bytepool.Get(len(b.Data)); &other[0] == &b.Buffer[0] {
			t.Fatal("given back while it is in use")
		}
		if _, err := checked((*l.list.Load())[0].segment, 0, b.Data, anyBatch); err != nil {
			t.Fatal(err)
		}
		bytepool.Put(b.Buffer)
	}
}

// TestPassesUseBuffersAgain: neither an output nor a walk that ends early leaves its buffers to the garbage collector.
func TestPassesUseBuffersAgain(t *testing.T) {
	testkit.SkipRacing(t)
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection empties the pools
	dir := t.TempDir()
	l := mustOpen(t, Options{FS: vfs.Default, Dir: dir + "/p"})
	defer closeLog(t, l)
	for range 3 {
		for k := range 30 {
			mustAppend(t, l, build(t, 1, 100_000, int64(k)), 1)
		}
		l.Seal(l.NextOffset())
	}
	mustAppend(t, l, build(t, 1, 100, 1), 1)
	p, stop := l.Capture(), errors.New("stop")
	defer p.Release()
	count := int64(0)
	round := func() {
		count++
		_, err := p.Rewrite(t.Context(), Rewrite{
			Inputs: l.Segments()[:3],
			Dir:    dir,
			Term:   3,
			Count:  count,
			Whole:  -1,
			Keep:   func(r record.Record) bool { return r.Offset%2 == 0 },
		})
		if err != nil {
			t.Fatal(err)
		}
		err = p.EachBatch(t.Context(), 0, 90, nil, func(record.Batch, bool) error { return stop })
		if !errors.Is(err, stop) {
			t.Fatalf("the walk ended with %v", err)
		}
	}
	const rounds = 10
	for range rounds { // until the pools have enough
		round()
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range rounds {
		round()
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / rounds; each > chunkSize/2 {
		t.Errorf("each round allocates %d bytes", each)
	}
}
