package segment

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// withCopies returns the options of a repair that has these copies of one file.
func withCopies(files ...[]byte) RepairOptions {
	var copies []Copy
	for _, file := range files {
		copies = append(copies, func(_ string, p []byte, off int64) error {
			if off+int64(len(p)) > int64(len(file)) {
				return io.EOF
			}
			copy(p, file[off:])
			return nil
		})
	}
	return RepairOptions{Copies: slices.Values(copies), Check: func(b record.Batch) error {
		if b.NumRecords() > 0 && b.PartitionLeaderEpoch() != 1 {
			return ErrCorrupt
		}
		return nil
	}}
}

// batchAround returns the boundaries of the batch that has a byte of a file.
func batchAround(file []byte, pos int64) (from, to boundary) {
	for to.pos <= pos {
		h := newScanned(file[to.pos:])
		from = boundary{to.pos, h.BaseOffset()}
		to = boundary{to.pos + int64(h.Size()), h.NextOffset()}
	}
	return from, to
}

// Rule 34: each byte of a batch is repaired, also if the first copy is wrong in the same batch.
func TestRepairEachByte(t *testing.T) {
	o := filled(t)
	s := o.Segments[1]
	want := content(t, o, s.Name())
	from, to := batchAround(want, 20_000)
	l := mustOpen(t, o)
	defer closeLog(t, l)
	for at := from.pos; at < to.pos; at++ {
		patch(t, o, s.Name(), at, []byte{want[at] ^ 1})
		if got, err := l.Read(Query{
			From: s.BaseOffset, Limit: math.MaxInt64, MaxBytes: 1 << 20, Check: withCopies().Check,
		}); err != nil || !bytes.Equal(got.Data, want[:from.pos]) || got.Next != from.offset {
			t.Fatalf("byte %d: a read has %d of the %d bytes before the corruption: %v", at, got.Len(), from.pos, err)
		}
		done, err := l.Repair(t.Context(), withCopies(content(t, o, s.Name()), nil, want))
		if err != nil || done.Batches != 1 || !bytes.Equal(content(t, o, s.Name()), want) {
			t.Fatalf("byte %d: %+v, %v", at, done, err)
		}
	}
}

func TestRepairMissingFile(t *testing.T) {
	o := filled(t)
	name := o.Segments[1].Name()
	want := content(t, o, name)
	l := mustOpen(t, o)
	defer closeLog(t, l)
	testkit.NoErr(t, o.FS.Remove(o.FS.PathJoin(o.Dir, name)))
	testkit.Must(l.Repair(t.Context(), withCopies(want)))
	o.FS = o.FS.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
	if !bytes.Equal(content(t, o, name), want) {
		t.Error("the file has other bytes")
	}
}

// Without an intact copy, a repair names exactly the offsets that readers cannot get, and goes on behind them.
func TestRepairWithoutACopy(t *testing.T) {
	for name, field := range map[string]int64{"a record": 70, "the length": 11, "the offset": 7} {
		t.Run(name, func(t *testing.T) {
			o := filled(t)
			s := o.Segments[1]
			other := content(t, o, s.Name())
			from, _ := batchAround(other, 10_000)
			other[from.pos+field] ^= 1
			patch(t, o, s.Name(), 0, other)
			patch(t, o, s.Name(), 30_000, []byte{other[30_000] ^ 1})
			l := mustOpen(t, o)
			defer closeLog(t, l)
			done := testkit.Must(l.Repair(t.Context(), withCopies(other)))
			if done.Batches != 1 || len(done.Unreadable) != 1 {
				t.Fatalf("%+v", done)
			}
			lost := done.Unreadable[0]
			for offset := s.BaseOffset; offset < s.NextOffset; offset++ {
				_, err := l.readBytes(offset, 1<<20, math.MaxInt64)
				if (err != nil) != (lost.From <= offset && offset < lost.To) {
					t.Errorf("%+v is named, and offset %d gives %v", lost, offset, err)
				}
			}
			again := withCopies()
			again.OnlyKnown = true
			for _, start := range []int64{lost.To - 1, lost.To} {
				l.DropBefore(start)
				done = testkit.Must(l.Repair(t.Context(), again))
				if (len(done.Unreadable) == 0) != (start == lost.To) {
					t.Errorf("the log starts at %d: %+v", start, done)
				}
			}
			testkit.NoErr(t, l.Verify(t.Context(), nil, nil))
			testkit.Must(l.readBytes(lost.To, 1, math.MaxInt64))
		})
	}
}

// TestRepairPowerCut cuts the power before each step of a repair, and after the last. The corruption spans several
// blocks, and has also spoiled the index: that was built from a timestamp which is too low.
func TestRepairPowerCut(t *testing.T) {
	o := filled(t)
	disk, s := o.FS.(*vfs.MemFS), o.Segments[1]
	want := content(t, o, s.Name())
	entries := testkit.Must(readIndexFile(disk, disk.PathJoin(o.Dir, idxName(s.Name())), s.BaseOffset)).entries
	early, _ := batchAround(want, entries[1].pos-1)
	corrupt := bytes.Clone(want)
	const maxTimestampField = 35
	clear(corrupt[early.pos+maxTimestampField:][:8])
	replace(t, o, s.Name(), corrupt)
	testkit.NoErr(t, disk.Remove(disk.PathJoin(o.Dir, idxName(s.Name()))))
	l := mustOpen(t, o)
	testkit.Must(l.readBytes(s.BaseOffset, 1, math.MaxInt64))
	closeLog(t, l)
	replace(t, o, idxName(s.Name()), content(t, o, idxName(s.Name())))
	clear(corrupt[20_000:21_000])
	replace(t, o, s.Name(), corrupt)

	var cuts []*vfs.MemFS
	rng := rand.New(rand.NewPCG(1, 2))
	o.FS = testkit.Watch(disk, func(op testkit.Op) error {
		if op.Writes() {
			for _, percent := range []int{0, 50, 100} {
				cuts = append(cuts, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng}))
			}
		}
		return nil
	})
	l = mustOpen(t, o)
	testkit.Must(l.Repair(t.Context(), withCopies(want)))
	closeLog(t, l)
	cuts = append(cuts, disk.CrashClone(vfs.CrashCloneCfg{}))
	for i, cut := range cuts {
		o.FS = cut
		for at, b := range content(t, o, s.Name()) {
			if b != want[at] && (b != corrupt[at] || i == len(cuts)-1) {
				t.Fatalf("cut %d of %d: byte %d is wrong", i+1, len(cuts), at)
			}
		}
		l := mustOpen(t, o)
		testkit.Must(l.Repair(t.Context(), withCopies(want)))
		x, _ := l.indexOf((*l.list.Load())[1].segment)
		if !bytes.Equal(content(t, o, s.Name()), want) || !slices.Equal(x.entries, entries) {
			t.Fatalf("cut %d of %d: the file or its index stays wrong", i+1, len(cuts))
		}
		closeLog(t, l)
	}
}

// A sync that has failed is not repeated, although the page cache has the right bytes.
func TestRepairWithAFailedSync(t *testing.T) {
	o := filled(t)
	name := o.Segments[1].Name()
	want := content(t, o, name)
	patch(t, o, name, 20_000, []byte{want[20_000] ^ 1})
	fails := false
	o.FS = testkit.Watch(o.FS, func(op testkit.Op) error {
		if fails && op.Kind == testkit.OpSyncData {
			return syscall.EIO
		}
		return nil
	})
	l := mustOpen(t, o)
	defer closeLog(t, l)
	for _, fails = range []bool{true, false} {
		if _, err := l.Repair(t.Context(), withCopies(want)); !errors.Is(err, syscall.EIO) {
			t.Errorf("the disk fails: %v; the error is %v", fails, err)
		}
	}
}

// A corrupt header in the active segment may be that of a marker. Without it, aborted records would count.
func TestOpenWithACorruptHeader(t *testing.T) {
	o := filled(t)
	s := o.Segments[len(o.Segments)-1]
	want := content(t, o, s.Name())
	from, _ := batchAround(want, s.Size/2)
	patch(t, o, s.Name(), from.pos, []byte{1})
	loseIndex(t, o, s)
	o.Repairs = true
	o.Transactional = true
	_, err := Open(o)
	testkit.WantErr(t, err, ErrCorrupt)
	o.Transactional = false
	l := mustOpen(t, o)
	defer closeLog(t, l)
	testkit.WantErr(t, l.CorruptionAtOpen(), ErrCorrupt)
	mustAppend(t, l, build(t, 1, 50, 1), 1)
	testkit.Must(l.Repair(t.Context(), withCopies(want)))
	for offset := s.BaseOffset; offset < l.NextOffset(); offset++ {
		h := newScanned(testkit.Must(l.readBytes(offset, 1, math.MaxInt64)))
		if h.BaseOffset() > offset || h.NextOffset() <= offset {
			t.Fatalf("offset %d gives the batch at %d", offset, h.BaseOffset())
		}
	}
}

// A start cannot follow the headers past a corrupt one, so it needs a saved index for the later batches.
func TestCorruptHeaderHidesNoLaterAppendAfterARestart(t *testing.T) {
	for _, isFoundAtOpen := range []bool{true, false} {
		o := filled(t)
		o.Repairs = true
		s := o.Segments[len(o.Segments)-1]
		from, _ := batchAround(content(t, o, s.Name()), s.Size/2)
		spoil := func() { patch(t, o, s.Name(), from.pos, make([]byte, 20)) }
		if isFoundAtOpen {
			spoil()
		}
		l := mustOpen(t, o)
		l.SetLimits(1<<20, 0)
		if !isFoundAtOpen {
			spoil()
			testkit.Must(l.Repair(t.Context(), withCopies()))
		}
		mustAppend(t, l, build(t, 1, 5000, 1), 1)
		last := l.NextOffset()
		mustAppend(t, l, build(t, 1, 50, 1), 1)
		o = checkpoint(t, l, o)
		closeLog(t, l)

		l = mustOpen(t, o)
		if _, err := l.readBytes(last, 1, math.MaxInt64); err != nil {
			t.Errorf("found at the open %t: %v", isFoundAtOpen, err)
		}
		closeLog(t, l)
	}
}
