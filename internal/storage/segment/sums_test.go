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

// twins returns two logs whose batches differ only in their values. Four batches fill a block.
func twins(t *testing.T, fs vfs.FS, dir string, sealed bool) (own, other Options) {
	pad := 900 + 1024 - len(build(t, 1, 900, 1))
	own, other = topicLog(t, fs, dir+"/own", pad, 1000), topicLog(t, fs, dir+"/other", pad, 1000)
	if !sealed {
		own.Sealed, own.Segments[0].LastStable = false, 0
	}
	return own, other
}

func readFrom(l *Log, offset int64, maxBytes int) (next int64, err error) {
	b, err := l.Read(Query{From: offset, Limit: math.MaxInt64, MaxBytes: maxBytes, InFile: true})
	defer b.Release()
	return b.Next, err
}

func wantReadUpTo(t *testing.T, l *Log, offset int64, maxBytes int, want int64) {
	t.Helper()
	if next, err := readFrom(l, offset, maxBytes); err != nil || next != want {
		t.Errorf("a read from %d ends at %d, want %d: %v", offset, next, want, err)
	}
}

func TestBlockOfAnotherPartitionIsNeverRead(t *testing.T) {
	for name, c := range map[string]struct {
		fs     vfs.FS
		sealed bool
	}{
		"sealed": {vfs.NewCrashableMem(), true}, "active": {vfs.NewCrashableMem(), false}, "extents": {vfs.Default, true},
	} {
		t.Run(name, func(t *testing.T) {
			o, other := twins(t, c.fs, t.TempDir(), c.sealed)
			s := o.Segments[0]
			want := content(t, o, s.Name())
			const at = 30 * vfs.BlockBytes // the offsets 120 to 123
			patch(t, o, s.Name(), at+1024, content(t, other, s.Name())[at+1024:][:2048])
			spoiled := content(t, o, s.Name())
			l := mustOpen(t, o)
			defer closeLog(t, l)

			for _, maxBytes := range []int{1, 1 << 20} {
				for offset := int64(120); offset < 124; offset++ {
					_, err := readFrom(l, offset, maxBytes)
					testkit.WantErr(t, err, ErrCorrupt)
				}
			}
			for _, maxBytes := range []int{122 << 10, 1 << 20} {
				wantReadUpTo(t, l, 0, maxBytes, 120)
			}
			wantReadUpTo(t, l, 124, 1<<20, 200)
			testkit.WantErr(t, l.Verify(t.Context(), noLimit, nil), ErrCorrupt)

			// Nor is it compacted, backed up, tiered or sent to a peer.
			pin := l.Capture()
			testkit.WantErr(t, pin.EachBatch(t.Context(), 0, 200, nil, func(record.Batch, bool) error { return nil }), ErrCorrupt)
			pin.Release()
			for _, from := range []int64{0, at + 1024} {
				checked := NewCheckedFile(bytes.NewReader(spoiled), s, anyBatch, l)
				testkit.WantErr(t, checked.Fill(make([]byte, at+2048-from), from), ErrCorrupt)
			}
			if r, ok := l.Tiers().NewReader(s, anyBatch); ok {
				_, err := io.ReadAll(r)
				testkit.WantErr(t, err, ErrCorrupt)
			}
			sent, cleared := make([]byte, len(want)), slices.Clone(want)
			clear(cleared[at:][:vfs.BlockBytes])
			_, err := l.ReadFile(s.Name(), sent, 0)
			testkit.WantErr(t, err, ErrCorrupt)
			if !bytes.Equal(sent, cleared) {
				t.Error("a peer gets foreign batches, or lacks intact ones")
			}

			if alone := testkit.Must(l.Repair(t.Context(), withCopies())); !slices.Equal(alone.Unreadable, []Offsets{{120, 124}}) {
				t.Errorf("without a copy: %+v", alone)
			}
			mustRepair(t, l, o, s.Name(), want, want)
			wantReadUpTo(t, l, 0, 1<<20, 200)
		})
	}
}

// The index file is the misdirected write. A copy confirms the batches.
func TestIndexOfAnotherPartitionIsRemoved(t *testing.T) {
	for _, sealed := range []bool{true, false} {
		o, other := twins(t, vfs.NewCrashableMem(), "d", sealed)
		name := o.Segments[0].Name()
		want := content(t, o, name)
		patch(t, o, idxName(name), 0, content(t, other, idxName(name)))
		l := mustOpen(t, o)
		_, err := readFrom(l, 50, 1<<20)
		testkit.WantErr(t, err, ErrCorrupt)

		mustRepair(t, l, o, name, want, want)
		for range 2 {
			wantReadUpTo(t, l, 0, 1<<20, 200)
			o = checkpoint(t, l, o)
			closeLog(t, l)
			l = mustOpen(t, o)
		}
		closeLog(t, l)
	}
}

// A segment of release 0.10 has an index without sums. The batches that are appended to it get them.
func TestSumsBeginBehindAnOlderIndex(t *testing.T) {
	o, other := twins(t, vfs.NewCrashableMem(), "d", false)
	name := o.Segments[0].Name()
	foreign := content(t, other, name)
	l := mustOpen(t, o)
	old := *l.active().pub.Load()
	old.index.sums = sums{}
	l.saveIndex(l.active(), &old)
	closeLog(t, l)
	if !bytes.HasPrefix(content(t, o, idxName(name)), []byte(idxMagic)) {
		t.Fatal("the index has a newer version")
	}

	l = mustOpen(t, o)
	for range 8 {
		mustAppend(t, l, content(t, o, name)[:1024], 1)
	}
	o = checkpoint(t, l, o)
	closeLog(t, l)
	patch(t, o, name, 205<<10, stamped(foreign[:1024], 205, 1))

	l = mustOpen(t, o)
	defer closeLog(t, l)
	wantReadUpTo(t, l, 0, 1<<20, 204)
	_, err := readFrom(l, 205, 1<<20)
	testkit.WantErr(t, err, ErrCorrupt)
}
