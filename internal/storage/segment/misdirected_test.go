package segment

import (
	"bytes"
	"io"
	"math"
	"slices"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// topicLog returns a sealed segment of 200 batches. Each has a value of pad bytes, which depend on dir.
func topicLog(t *testing.T, fs vfs.FS, dir string, pad int, timestamp int64) Options {
	o := Options{FS: fs, Dir: dir}
	l := mustOpen(t, o)
	defer closeLog(t, l)
	for range 200 {
		var b record.Builder
		value := bytes.Repeat([]byte(dir[len(dir)-1:]), pad)
		b.Append(record.Record{Timestamp: timestamp, Key: []byte("k0"), Value: value})
		mustAppend(t, l, testkit.Must(b.Build()), 1)
	}
	l.Seal(200)
	testkit.NoErr(t, l.Flush())
	return checkpoint(t, l, o)
}

// Offsets, sizes, epochs and CRCs all fit.
func TestFirstBlockOfAnotherPartitionIsNeverRead(t *testing.T) {
	for _, fs := range []vfs.FS{vfs.NewCrashableMem(), vfs.Default} {
		dir := "d"
		if fs == vfs.Default { // only its reads have extents
			dir = t.TempDir()
		}
		pad := 900 + 1024 - len(build(t, 1, 900, 1)) // four batches fill the block
		o := topicLog(t, fs, dir+"/own", pad, 1000)
		other := topicLog(t, fs, dir+"/other", pad, 999)
		s := o.Segments[0]
		want := content(t, o, s.Name())
		patch(t, o, s.Name(), 0, content(t, other, s.Name())[:vfs.BlockBytes])
		spoiled := content(t, o, s.Name())
		l := mustOpen(t, o)

		for offset := range int64(4) {
			_, err := l.Read(Query{From: offset, Limit: math.MaxInt64, MaxBytes: 1 << 20, InFile: true})
			testkit.WantErr(t, err, ErrCorrupt)
		}
		testkit.WantErr(t, l.Verify(t.Context(), noLimit, nil), ErrCorrupt)

		// Nor is it compacted, backed up, tiered or taken from a peer.
		pin := l.Capture()
		ignore := func(record.Batch, bool) error { return nil }
		testkit.WantErr(t, pin.EachBatch(t.Context(), 0, 200, nil, ignore), ErrCorrupt)
		pin.Release()
		checked := NewCheckedFile(bytes.NewReader(spoiled), s, anyBatch, nil)
		testkit.WantErr(t, checked.Fill(make([]byte, 1), 0), ErrCorrupt)
		r, _ := l.Tiers().NewReader(s, anyBatch)
		_, err := io.ReadAll(r)
		testkit.WantErr(t, err, ErrCorrupt)
		_, err = BuildIndex(bytes.NewReader(spoiled), s)
		testkit.WantErr(t, err, ErrCorrupt)

		mustRepair(t, l, o, s.Name(), want, want)
		closeLog(t, l)
	}
}

// The foreign batches pass all checks, and lead to a position at which no copy has a batch.
func TestRepairGoesBackToTheFirstForeignBatch(t *testing.T) {
	fs := vfs.NewCrashableMem()
	o := topicLog(t, fs, "own", 300, 1000)
	other := topicLog(t, fs, "other", 250, 1000)
	name := o.Segments[0].Name()
	want := content(t, o, name)
	patch(t, o, name, 0, content(t, other, name)[:vfs.BlockBytes])
	l := mustOpen(t, o)
	defer closeLog(t, l)
	mustRepair(t, l, o, name, want, want)
}

// Only a batch that reaches over an end of the foreign block fails its checks. The copies decide about the others.
func TestRepairReplacesAllOfAForeignBlock(t *testing.T) {
	fs := vfs.NewCrashableMem()
	o := topicLog(t, fs, "own", 310, 1000)
	other := topicLog(t, fs, "other", 310, 999)
	name := o.Segments[0].Name()
	want := content(t, o, name)
	spoiled := slices.Clone(want)
	copy(spoiled[2*vfs.BlockBytes:], content(t, other, name)[2*vfs.BlockBytes:][:vfs.BlockBytes])
	l := mustOpen(t, o)
	defer closeLog(t, l)

	// The second copy agrees with the neighbours of a flipped bit, so the first one's block does not spread.
	first, _ := batchAround(want, 2*vfs.BlockBytes)
	patch(t, o, name, first.pos-10, []byte{0xff})
	mustRepair(t, l, o, name, want, spoiled, want)

	for at := 0; at+vfs.BlockBytes < len(want); at += vfs.BlockBytes {
		patch(t, o, name, int64(at), content(t, other, name)[at:][:vfs.BlockBytes])
		mustRepair(t, l, o, name, want, want)
	}
}
