package segment

import (
	"bytes"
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
			testkit.Must(l.StagePlaced(b, 1, 0, blocks))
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
		_, err := l.StagePlaced(b, 1, 0, blocks)
		testkit.WantErr(t, err, ErrMisplaced)
		l.Discard()
	}
	testkit.Must(l.StagePlaced(b, 1, 0, BlocksOf("/p/"+FileName(1), 0, size)))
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
