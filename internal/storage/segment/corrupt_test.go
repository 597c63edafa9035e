package segment

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

func newScanned(b []byte) record.Batch {
	h, err := record.Header(b)
	if err != nil {
		panic(err)
	}
	return h
}

// filled is a checkpointed log of several segments with many small batches.
func filled(t testing.TB) Options {
	t.Helper()
	o := memOptions()
	o.SegmentBytes = 40_000
	l := mustOpen(t, o)
	for k := range 600 {
		mustAppend(t, l, build(t, 1+k%3, 50, int64(k*10), int64(k*10+5)), 1)
	}
	o = checkpoint(t, l, o)
	if len(o.Segments) < 3 {
		t.Fatalf("%d segments", len(o.Segments))
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return o
}

func patch(t testing.TB, o Options, name string, at int64, data []byte) {
	t.Helper()
	f, err := o.FS.OpenReadWrite(o.FS.PathJoin(o.Dir, name))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if _, err := f.WriteAt(data, at); err != nil {
		t.Fatal(err)
	}
}

func replace(t testing.TB, o Options, name string, data []byte) {
	t.Helper()
	path := o.FS.PathJoin(o.Dir, name)
	if err := vfs.WriteFileSync(o.FS, path, data); err != nil {
		t.Fatal(err)
	}
}

func content(t testing.TB, o Options, name string) []byte {
	t.Helper()
	b, err := vfs.ReadFile(o.FS, o.FS.PathJoin(o.Dir, name), math.MaxInt32)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestOpenCorrupt: Open names the file and the byte, and removes nothing.
func TestOpenCorrupt(t *testing.T) {
	tests := []struct {
		name       string
		corruption func(t *testing.T, o *Options)
		file       int // which segment is named; -1 the checkpoint
	}{
		{"short sealed file", func(t *testing.T, o *Options) {
			n := o.Segments[0].Name()
			replace(t, *o, n, content(t, *o, n)[:1234])
		}, 0},
		{"missing file", func(t *testing.T, o *Options) {
			if err := o.FS.Remove(o.FS.PathJoin(o.Dir, o.Segments[1].Name())); err != nil {
				t.Fatal(err)
			}
		}, 1},
		{"short active file", func(t *testing.T, o *Options) {
			last := o.Segments[len(o.Segments)-1]
			replace(t, *o, last.Name(), content(t, *o, last.Name())[:last.Size-1])
		}, 99},
		{"flipped bit in the last batch", func(t *testing.T, o *Options) {
			last := o.Segments[len(o.Segments)-1]
			patch(t, *o, last.Name(), last.Size-1, []byte{0xee})
		}, 99},
		{"other bytes at the end", func(t *testing.T, o *Options) {
			last := o.Segments[len(o.Segments)-1]
			patch(t, *o, last.Name(), last.Size-300, make([]byte, 300))
		}, 99},
		{"length not at a batch's end", func(t *testing.T, o *Options) {
			o.Segments[len(o.Segments)-1].Size -= 3
		}, 99},
		{"offset of the end wrong", func(t *testing.T, o *Options) {
			o.Segments[len(o.Segments)-1].NextOffset++
			o.NextOffset++
		}, 99},
		{"gap between segments", func(t *testing.T, o *Options) {
			o.Segments = append(o.Segments[:1:1], o.Segments[2:]...)
		}, -1},
		{
			"start beyond the end", func(t *testing.T, o *Options) { o.StartOffset = o.NextOffset + 1 }, -1,
		},
		{"end elsewhere", func(t *testing.T, o *Options) { o.NextOffset++ }, -1},
		{"empty segment", func(t *testing.T, o *Options) { o.Segments[0].Size = 0 }, -1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			o := filled(t)
			o.Segments = append([]Info(nil), o.Segments...)
			tt.corruption(t, &o)
			before, _ := vfs.List(o.FS, o.Dir)
			_, err := Open(o)
			testkit.WantErr(t, err, ErrCorrupt)
			testkit.GoldenErr(t, "", err, testkit.MaskPattern(`FirstTimestamp:.*}`, "<other fields>}"))
			if tt.file >= 0 {
				name := o.Segments[min(tt.file, len(o.Segments)-1)].Name()
				if !strings.Contains(err.Error(), name) {
					t.Fatalf("%v does not name %s", err, name)
				}
			}
			if after, _ := vfs.List(o.FS, o.Dir); fmt.Sprint(after) != fmt.Sprint(before) {
				t.Fatalf("files %v, before %v", after, before)
			}
		})
	}
}

// TestReadAfterAFailedIndex: a device that fails while a sealed segment's index is built fails that read, and none that
// comes after a repair has found it well again.
func TestReadAfterAFailedIndex(t *testing.T) {
	fails := false
	o := filled(t)
	o.FS = testkit.Watch(o.FS, func(op testkit.Op) error {
		if fails && op.Kind == testkit.OpReadAt {
			return syscall.EIO
		}
		return nil
	})
	if err := o.FS.Remove(o.FS.PathJoin(o.Dir, idxName(o.Segments[0].Name()))); err != nil { // as after an install
		t.Fatal(err)
	}
	l := mustOpen(t, o)
	defer closeLog(t, l)
	fails = true
	if _, err := l.readBytes(0, 1000, math.MaxInt64); !errors.Is(err, syscall.EIO) || !errors.Is(err, ErrUnreadable) ||
		errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	fails = false
	testkit.Must(l.Repair(t.Context(), withCopies()))
	if _, err := l.readBytes(0, 1000, math.MaxInt64); err != nil {
		t.Fatal(err)
	}
}

// TestReadCorrupt: a flipped bit in the middle is found by the read that meets
// it and by Verify, and by no other read.
func TestReadCorrupt(t *testing.T) {
	o := filled(t)
	s := o.Segments[1]
	raw := content(t, o, s.Name())
	patch(t, o, s.Name(), 20_000, []byte{raw[20_000] ^ 1})
	l := mustOpen(t, o)
	defer closeLog(t, l)
	bad := 0
	for from := s.BaseOffset; from < s.NextOffset; from++ {
		b, err := l.readBytes(from, 1, math.MaxInt64)
		switch {
		case errors.Is(err, ErrCorrupt) && strings.Contains(err.Error(), s.Name()):
			bad++
		case err != nil:
			t.Fatal(err)
		case newScanned(b).BaseOffset() > from || newScanned(b).NextOffset() <= from:
			t.Fatalf("read %d: wrong batch", from)
		}
	}
	if bad == 0 || bad > 3 {
		t.Fatalf("%d offsets unreadable", bad)
	}
	if err := l.Verify(t.Context(), nil, nil); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), s.Name()) {
		t.Fatalf("verify: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.Verify(ctx, nil, nil); !errors.Is(err, context.Canceled) {
		t.Fatalf("verify, ended: %v", err)
	}
}

// TestEachFlippedBit: with any flipped bit, a reader gets the right bytes or an error, and never too few records. So do
// searches by time. Only the leader epoch has no checksum: partitions check it.
func TestEachFlippedBit(t *testing.T) {
	o := memOptions()
	o.SegmentBytes = 400
	l := mustOpen(t, o)
	for k := range int64(9) {
		mustAppend(t, l, build(t, 1+int(k%3), 5, k*10, k*10+5), 1)
	}
	o = checkpoint(t, l, o)
	end, times := l.NextOffset(), map[int64]int64{}
	for ts := range int64(90) {
		r, _, err := l.OffsetForTimestamp(ts, end)
		if err != nil {
			t.Fatal(err)
		}
		times[ts] = r.Offset
	}
	closeLog(t, l)
	s := o.Segments[0]
	raw := content(t, o, s.Name())[:s.Size]
	wrong := 0
	for bit := range len(raw) * 8 {
		at := int64(bit / 8)
		patch(t, o, s.Name(), at, []byte{raw[at] ^ 1<<(bit%8)})
		l := mustOpen(t, o)
		var got []byte
		var err error
		for next := int64(0); next < s.NextOffset && err == nil; {
			var b []byte
			if b, err = l.readBytes(next, 100, end); err == nil && len(b) == 0 {
				break // as at the end of the log
			} else if err == nil {
				got = append(got, b...)
				next, err = endOf(b)
			}
		}
		if err == nil {
			leaderEpoch(t, got, raw)
		}
		if !errors.Is(err, ErrCorrupt) && !bytes.Equal(got, raw) {
			wrong++
			t.Errorf("byte %d, bit %d: %d of %d bytes, %v", at, bit%8, len(got), len(raw), err)
		}
		for ts, want := range times {
			if got, _, err := l.OffsetForTimestamp(ts, end); err == nil && got.Offset != want {
				t.Errorf("byte %d, bit %d: offset %d for time %d, want %d", at, bit%8, got.Offset, ts, want)
			}
		}
		closeLog(t, l)
		patch(t, o, s.Name(), at, raw[at:at+1])
		if wrong > 5 {
			t.FailNow()
		}
	}
}

// leaderEpoch copies the leader epochs of want to got.
func leaderEpoch(t *testing.T, got, want []byte) {
	t.Helper()
	for at := 0; at < min(len(got), len(want)); {
		h, err := record.Header(want[at:])
		if err != nil {
			t.Fatal(err)
		}
		copy(got[at+12:at+16], want[at+12:])
		at += h.Size()
	}
}

// TestVerifyWithLimit: a regular check asks before each read, ends with the limit's error, and finds a flipped bit on a
// real disk.
func TestVerifyWithLimit(t *testing.T) {
	o := filled(t)
	dir := t.TempDir()
	var want int64
	for _, s := range o.Segments {
		if err := os.WriteFile(filepath.Join(dir, s.Name()), content(t, o, s.Name()), 0o644); err != nil {
			t.Fatal(err)
		}
		want += s.Size
	}
	o.FS, o.Dir = vfs.Default, dir
	l := mustOpen(t, o)
	defer closeLog(t, l)
	var n int64
	limit := func(_ context.Context, more int) error { n += int64(more); return nil }
	if err := l.Verify(t.Context(), limit, nil); err != nil || n < want || n > 2*want {
		t.Errorf("%v, %d bytes for files of %d", err, n, want)
	}
	full := errors.New("full")
	if err := l.Verify(t.Context(), func(context.Context, int) error { return full }, nil); !errors.Is(err, full) ||
		errors.Is(err, ErrCorrupt) {
		t.Errorf("the limit has ended it: %v", err)
	}
	s := o.Segments[1]
	patch(t, o, s.Name(), 20_000, []byte{content(t, o, s.Name())[20_000] ^ 1})
	if err := l.Verify(t.Context(), limit, nil); !errors.Is(err, ErrCorrupt) ||
		!strings.Contains(err.Error(), s.Name()) {
		t.Errorf("a flipped bit: %v", err)
	}
}

// TestIndexRebuilt: with any corruption of index files, every read gives the same result,
// and the index is repaired.
func TestIndexRebuilt(t *testing.T) {
	good := filled(t)
	pristine := make(map[string][]byte)
	for _, s := range good.Segments {
		if s.Size == 0 {
			continue
		}
		path := good.FS.PathJoin(good.Dir, idxName(s.Name()))
		if _, err := good.FS.Stat(path); err == nil {
			pristine[idxName(s.Name())] = content(t, good, idxName(s.Name()))
		}
	}
	if len(pristine) < 2 {
		t.Fatalf("%d index files", len(pristine))
	}
	breaks := map[string]func(b []byte) []byte{
		"missing":    func([]byte) []byte { return nil },
		"empty":      func([]byte) []byte { return []byte{} },
		"short":      func(b []byte) []byte { return b[:len(b)-9] },
		"bit":        func(b []byte) []byte { b[50] ^= 4; return b },
		"zeros":      func(b []byte) []byte { return make([]byte, len(b)) },
		"other base": func(b []byte) []byte { b[15]++; return recrc(b) },
		"other size": func(b []byte) []byte { b[23]++; return recrc(b) },
		"wrong place": func(b []byte) []byte { // the entries' positions are off
			for k := 1; k < int(binary.BigEndian.Uint32(b[32:])); k++ {
				at := idxHeaderSize + k*idxEntrySize
				binary.BigEndian.PutUint64(b[at+8:], binary.BigEndian.Uint64(b[at+8:])+1)
			}
			return recrc(b)
		},
	}
	for name, brk := range breaks {
		t.Run(name, func(t *testing.T) {
			o := filled(t)
			for file, b := range pristine {
				if b = brk(bytes.Clone(b)); b == nil {
					if err := o.FS.Remove(o.FS.PathJoin(o.Dir, file)); err != nil {
						t.Fatal(err)
					}
				} else {
					replace(t, o, file, b)
				}
			}
			l := mustOpen(t, o)
			defer closeLog(t, l)
			for from := int64(0); from < l.NextOffset(); from++ {
				b, err := l.readBytes(from, 1, math.MaxInt64)
				if err != nil {
					t.Fatal(err)
				}
				if h := newScanned(b); h.BaseOffset() > from || h.NextOffset() <= from {
					t.Fatalf("read %d: batch [%d,%d)", from, h.BaseOffset(), h.NextOffset())
				}
			}
			checkpoint(t, l, o) // it writes the index of the active segment
			for file, want := range pristine {
				if got := content(t, o, file); !bytes.Equal(got, want) {
					t.Errorf("%s not as it was", file)
				}
			}
		})
	}
}

func recrc(b []byte) []byte {
	body := b[:len(b)-idxCRCSize]
	return binary.BigEndian.AppendUint32(bytes.Clone(body), checksum(body))
}

// TestActiveIndexReused: Open walks only the part of the active segment that its index lacks,
// and an index that is ahead of the checkpoint does no harm.
func TestActiveIndexReused(t *testing.T) {
	o := memOptions()
	l := mustOpen(t, o)
	early := checkpoint(t, l, o)
	for range 40 {
		mustAppend(t, l, build(t, 1, 40_000, 1), 1)
	}
	mid := checkpoint(t, l, o)
	idx := idxName(FileName(0))
	if len(content(t, o, idx)) == 0 {
		t.Fatal("no index of the active segment")
	}
	for range 40 {
		mustAppend(t, l, build(t, 1, 40_000, 1), 1)
	}
	checkpoint(t, l, o) // writes the index again
	want := all(t, l)
	closeLog(t, l)

	l = mustOpen(t, mid)
	for range 40 {
		mustAppend(t, l, build(t, 1, 40_000, 1), 1)
	}
	if got := all(t, l); !bytes.Equal(got, want) {
		t.Fatal("content differs after an index that ran ahead")
	}
	for from := int64(0); from < 80; from++ {
		if b, err := l.readBytes(from, 1, 80); err != nil || newScanned(b).BaseOffset() != from {
			t.Fatalf("read %d: %v", from, err)
		}
	}
	closeLog(t, l)

	l = mustOpen(t, early)
	defer closeLog(t, l)
	names, _ := vfs.List(o.FS, o.Dir)
	if !slices.Equal(names, []string{FileName(0)}) || l.NextOffset() != 0 {
		t.Fatalf("an empty checkpoint left %v", names)
	}
}

// TestConcurrentReads reads, looks up and syncs beside an applier that appends,
// rolls and drops: for the race detector, and for reads that must never see half a batch.
func TestConcurrentReads(t *testing.T) {
	o := memOptions()
	o.SegmentBytes, o.Handles = 8_000, NewHandles(2)
	l := mustOpen(t, o)
	batch := build(t, 3, 100, 5, 6, 7)
	var wg sync.WaitGroup
	done := make(chan struct{})
	for range 3 {
		wg.Go(func() { readUntil(t, l, done) })
	}
	wg.Go(func() {
		for {
			p := l.Capture() // Capture is the applier's, but safe beside appends
			if err := p.Sync(); err != nil {
				t.Error(err)
			}
			p.Published()
			p.Release()
			select {
			case <-done:
				return
			default:
			}
		}
	})
	for k := range 400 {
		for range k % 4 {
			l.Stage(batch, 1, l.StagedOffset())
		}
		if err := l.Flush(); err != nil {
			t.Error(err)
		}
		if k%50 == 49 {
			l.DropBefore(l.NextOffset() - 20)
		}
	}
	close(done)
	wg.Wait()
	closeLog(t, l)
	if n := o.Handles.Len(); n != 0 {
		t.Fatalf("%d files still open", n)
	}
}

// readUntil follows the log from its start, and looks up timestamps at its end,
// until done is closed there.
func readUntil(t *testing.T, l *Log, done <-chan struct{}) {
	for from := int64(0); ; {
		b, err := l.readBytes(from, 2000, math.MaxInt64)
		switch {
		case errors.Is(err, ErrOutOfRange):
			from = l.StartOffset()
		case err != nil:
			t.Error(err)
			return
		case len(b) == 0:
			if _, _, err := l.OffsetForTimestamp(7, math.MaxInt64); err != nil {
				t.Error(err)
				return
			}
			select {
			case <-done:
				return
			default:
			}
		}
		for len(b) > 0 {
			h := newScanned(b)
			if from > h.LastOffset() || from < h.BaseOffset() {
				t.Errorf("read %d: batch [%d,%d)", from, h.BaseOffset(), h.NextOffset())
				return
			}
			from, b = h.NextOffset(), b[h.Size():]
		}
	}
}

// TestDump prints both kinds of file and stops at the first wrong byte.
func TestDump(t *testing.T) {
	o := filled(t)
	s := o.Segments[0]
	var w strings.Builder
	path := o.FS.PathJoin(o.Dir, s.Name())
	if err := Dump(o.FS, path, &w); err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("offsets [%d,%d)\n", s.BaseOffset, s.NextOffset); !strings.HasSuffix(w.String(), want) {
		t.Fatalf("dump ends %q", w.String()[max(0, w.Len()-200):])
	}
	w.Reset()
	if err := Dump(o.FS, o.FS.PathJoin(o.Dir, idxName(s.Name())), &w); err != nil ||
		!strings.Contains(w.String(), "offset 0 byte 0 ") {
		t.Fatalf("index: %v\n%s", err, w.String())
	}
	patch(t, o, s.Name(), s.Size, []byte("torn"))
	if err := Dump(o.FS, path, &w); !errors.Is(err, ErrCorrupt) ||
		!strings.Contains(err.Error(), fmt.Sprintf("byte %d", s.Size)) {
		t.Fatalf("torn: %v", err)
	}
	if err := Dump(o.FS, "d/checkpoint", &w); err == nil {
		t.Fatal("dumped a file that is no segment")
	}
}
