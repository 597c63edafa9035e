package segment

import (
	"bytes"
	"slices"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

func noiseBatch(seed uint64, size int) []byte {
	var b record.Builder
	b.Append(record.Record{Timestamp: 1, Value: testkit.Noise(seed, size)})
	return testkit.Must(b.Build())
}

// TestRuleO4OneWriterForEachBlock: wherever a batch begins, Flush writes to none of its blocks, and the file is the
// same as without them.
func TestRuleO4OneWriterForEachBlock(t *testing.T) {
	for lead := 3900; lead < 4100; lead++ {
		mem, placed := vfs.NewCrashableMem(), map[int64]bool{}
		fs := testkit.Watched{FS: mem, Before: func(op testkit.Op) error {
			for at := op.At; op.Kind == "write" && at < op.At+op.Size; at++ {
				if placed[at/vfs.BlockBytes] {
					t.Fatalf("after %d bytes: Flush writes byte %d", lead, at)
				}
			}
			return nil
		}}
		l := testkit.Must(Open(Options{FS: fs, Dir: "/once"}))
		twice := testkit.Must(Open(Options{FS: mem, Dir: "/twice"}))
		testkit.Must(l.Append(noiseBatch(0, lead), 1))
		testkit.Must(twice.Append(noiseBatch(0, lead), 1))
		forecast := l.End().Forecast()
		for i, size := range []int{8122, 10, 9000, 12218} {
			b := noiseBatch(uint64(i), size)
			file, at, _ := forecast.Add(GrowthOf(testkit.Must(record.Header(b))))
			blocks := BlocksOf(file, at, int64(len(b)))
			f := testkit.Must(mem.OpenReadWrite(file))
			for k := blocks.At; k < blocks.At+blocks.Size; k += vfs.BlockBytes {
				testkit.Must(f.WriteAt(b[k-at:][:vfs.BlockBytes], k))
				placed[k/vfs.BlockBytes] = true
			}
			testkit.Must(l.StagePlaced(b, 1, 0, Placed{Blocks: blocks}))
			twice.Stage(b, 1, 0)
		}
		testkit.NoErr(t, l.Flush())
		testkit.NoErr(t, twice.Flush())
		got := testkit.Must(vfs.ReadFile(mem, "/once/"+FileName(0), 1<<20))
		if len(placed) < 3 || !bytes.Equal(got, testkit.Must(vfs.ReadFile(mem, "/twice/"+FileName(0), 1<<20))) {
			t.Fatalf("after %d bytes: the files differ; %d blocks were placed", lead, len(placed))
		}
	}
}

// TestRuleO8OnlyTheRightPlace: blocks count only in the file and at the position of their batch.
func TestRuleO8OnlyTheRightPlace(t *testing.T) {
	l := testkit.Must(Open(Options{FS: vfs.NewCrashableMem(), Dir: "/p", SegmentBytes: 30000}))
	b := noiseBatch(1, 20000)
	size := int64(len(b))
	testkit.Must(l.Append(b, 1))
	for _, blocks := range []Blocks{
		BlocksOf("/p/"+FileName(0), size, size), // the segment rolls
		BlocksOf("/p/"+FileName(0), 0, size),
		BlocksOf("/p/"+FileName(1), 93, size), // the same blocks of the file, with other bytes of the batch
		BlocksOf("/p/"+FileName(1), vfs.BlockBytes, size),
	} {
		_, err := l.StagePlaced(b, 1, 0, Placed{Blocks: blocks})
		testkit.WantErr(t, err, ErrMisplaced)
		l.Discard()
	}
	testkit.Must(l.StagePlaced(b, 1, 0, Placed{Blocks: BlocksOf("/p/"+FileName(1), 0, size)}))
}

// TestForecastEndsAtMarkers: the segment may end after as many aborted transactions as it may have.
func TestForecastEndsAtMarkers(t *testing.T) {
	l := testkit.Must(Open(Options{FS: vfs.NewCrashableMem(), Dir: "/p"}))
	l.limits.aborted = 3
	testkit.Must(l.Append(noiseBatch(1, 10), 1))
	for markers, want := range []bool{true, true, true, false, false} {
		f := l.End().Forecast()
		f.Add(Growth{Markers: markers})
		if _, _, ok := f.Add(Growth{Bytes: 1}); ok != want {
			t.Errorf("after %d markers: %v", markers, ok)
		}
	}
}

// TestRuleO15EndsInPlace: Flush leaves out the ends that are in the file, unless the head has another stamp. A
// checkpoint also works if Flush had nothing to write.
func TestRuleO15EndsInPlace(t *testing.T) {
	first, b := noiseBatch(0, 100), noiseBatch(1, 20000)
	at, size := int64(len(first)), int64(len(b))
	blocks := BlocksOf("/p/"+FileName(0), at, size)
	head, tail := blocks.From, size-blocks.From-blocks.Size
	for name, c := range map[string]struct {
		placed Placed
		writes int64
	}{
		"both":           {Placed{blocks, StampOf(b, 1, 7), true}, 0},
		"only the head":  {Placed{blocks, StampOf(b, 1, 7), false}, tail},
		"only the tail":  {Placed{blocks, Stamp{}, true}, head},
		"another offset": {Placed{blocks, StampOf(b, 2, 7), true}, head},
		"another epoch":  {Placed{blocks, StampOf(b, 1, 6), true}, head},
	} {
		mem, written := vfs.NewCrashableMem(), int64(0)
		old := testkit.Must(Open(Options{FS: mem, Dir: "/p"}))
		testkit.Must(old.Append(first, 7))
		infos := old.Segments()
		testkit.NoErr(t, old.Close())
		l := testkit.Must(Open(Options{
			Dir: "/p", Segments: infos, NextOffset: 1, FS: testkit.Watched{FS: mem, Before: func(op testkit.Op) error {
				if op.Kind == "write" {
					written += op.Size
				}
				return nil
			}},
		}))
		there := slices.Concat(c.placed.Head[:], b[len(Stamp{}):])
		if !c.placed.Tail {
			there = there[:size-tail]
		}
		testkit.Must(testkit.Must(mem.OpenReadWrite(blocks.File)).WriteAt(there, at))
		testkit.Must(l.StagePlaced(b, 7, 0, c.placed))
		testkit.NoErr(t, l.Flush())
		want := slices.Clone(b)
		record.Stamp(want, 1, 7)
		got := testkit.Must(vfs.ReadFile(mem, blocks.File, 1<<20))
		if written != c.writes || !bytes.Equal(got[at:], want) {
			t.Errorf("%s: Flush wrote %d bytes, want %d; or the batch is wrong", name, written, c.writes)
		}
		testkit.NoErr(t, l.Capture().Sync())
	}
}
