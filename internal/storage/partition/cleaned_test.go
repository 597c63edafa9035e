package partition

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

func cleanedEntry(ms int64, c cleaned) []byte { return encodeEntry(KindCleaned, ms, c.encode()) }

func sweptEntry(ms, offset int64) []byte {
	return encodeEntry(KindSwept, ms, binary.BigEndian.AppendUint64(nil, uint64(offset)))
}

// TestCleanedEntry: an entry decodes to its values, and a shorter or longer one is ErrCorrupt.
func TestCleanedEntry(t *testing.T) {
	c := cleaned{
		clean: 90, retention: 1000, inputs: []segment.Info{{BaseOffset: 5}, {BaseOffset: 50, Term: 3, Count: 2}},
	}
	for _, out := range []*segment.Output{nil, {
		Info: segment.Info{
			BaseOffset:     5,
			Term:           4,
			Count:          9,
			NextOffset:     99,
			Size:           2 << 20,
			FirstTimestamp: -1,
			MaxTimestamp:   7,
			LastStable:     99,
			Clean:          90,
		},
		Chunks: [][32]byte{{1}, {2}},
	}} {
		c.out = out
		b := c.encode()
		if got, err := decodeCleaned(b); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v, %v: want %+v", got, err, c)
		}
		for n := range len(b) {
			if _, err := decodeCleaned(b[:n]); !errors.Is(err, ErrCorrupt) {
				t.Errorf("cut at byte %d: %v", n, err)
			}
		}
		if _, err := decodeCleaned(append(slices.Clip(b), 0)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("one byte more: %v", err)
		}
	}
}

// TestBlobVersion: a state has the lowest version that can hold it, so that the release before can open it.
func TestBlobVersion(t *testing.T) {
	sm := open(t, vfs.NewCrashableMem(), "g1", nil, nil)
	apply := func(data ...[]byte) {
		t.Helper()
		for _, d := range data {
			if res, err := sm.Apply([]raftgroup.Entry{{Index: 2, Term: 1, Data: d}}); err != nil ||
				res[0].(*outcome).err != nil {
				t.Fatal(res, err)
			}
		}
	}
	version := func() byte {
		blob, files := takeCheckpoint(t, sm)
		again := open(t, sm.fs, "g1", blob, files)
		if blob2, _ := takeCheckpoint(t, again); !bytes.Equal(blob, blob2) {
			t.Fatalf("the blob changed when it was opened:\n%x\n%x", blob, blob2)
		}
		must(t, sm.Close())
		sm = again
		return blob[0]
	}
	apply(encodeEntry(KindBatch, 5, plain(t, 2, 1)))
	if v := version(); v != blobPlain {
		t.Errorf("a new partition has version %d", v)
	}
	apply(encodeEntry(KindSealed, 5, nil))
	if v := version(); v != blobCompacted {
		t.Errorf("a sealed log has version %d", v)
	}
	apply(encodeEntry(KindBatch, 5, plain(t, 2, 1)))
	if v := version(); v != blobPlain || len(sm.log.Segments()) != 2 {
		t.Errorf("with a batch behind the seal, the version is %d, and there are %d segments", v,
			len(sm.log.Segments()))
	}
	apply(cleanedEntry(6, cleaned{clean: 2, inputs: []segment.Info{{}}}))
	if v := version(); v != blobCompacted || sm.log.Segments()[0].Clean != 2 ||
		!slices.Equal(sm.marks, cleanMarks{{2, 6}}) {
		t.Errorf("after a pass the version is %d, the segments %+v, the marks %v", v, sm.log.Segments(), sm.marks)
	}
}

// TestCleanedNeedsItsSegments: an entry that names other segments than the log has changes nothing (rule S5).
func TestCleanedNeedsItsSegments(t *testing.T) {
	p, _ := newPartition(t)
	for range 3 {
		mustAppend(t, p, plain(t, 2, 1))
		must(t, p.Seal(background()))
	}
	mustAppend(t, p, plain(t, 2, 1))
	before := p.sm.log.Segments()
	for name, inputs := range map[string][]segment.Info{
		"the active segment": {{BaseOffset: 4}, {BaseOffset: 6}},
		"not neighbours":     {{BaseOffset: 0}, {BaseOffset: 4}},
		"unknown":            {{BaseOffset: 0}, {BaseOffset: 1}},
		"replaced":           {{BaseOffset: 0, Term: 1, Count: 1}},
		"beyond the end":     {{BaseOffset: 6}, {BaseOffset: 8}},
	} {
		c := cleaned{clean: 4, inputs: inputs}
		for _, c.out = range []*segment.Output{
			nil, {Info: segment.Info{NextOffset: 6, Size: 100, Term: 1, Count: 5}, Chunks: make([][32]byte, 1)},
		} {
			if err := p.command(background(), KindCleaned, c.encode()); !errors.Is(err, ErrSegmentsChanged) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if now := p.sm.log.Segments(); !slices.Equal(now, before) {
			t.Fatalf("%s: %+v became %+v", name, before, now)
		}
	}
}

// TestCleanedWaitsForItsFile: without the prepared file, apply names it and changes nothing. It goes on as soon as the
// file is there (rule S3).
func TestCleanedWaitsForItsFile(t *testing.T) {
	p, _ := newPartition(t)
	mustAppend(t, p, batchOf(t, "a=1", "a=2"))
	must(t, p.Seal(t.Context()))
	mustAppend(t, p, batchOf(t, "b=1"))
	fs, dir := p.sm.fs, p.sm.preparedDir()
	must(t, vfs.MkdirAllSync(fs, dir))
	pin := p.sm.log.Capture()
	in := pin.SealedFiles()
	out, err := pin.Rewrite(t.Context(), segment.Rewrite{
		Inputs: in,
		Dir:    dir,
		Term:   1,
		Count:  1,
		Clean:  2,
		Whole:  -1,
		Keep:   func(r record.Record) bool { return r.Offset == 1 },
	})
	must(t, err)
	pin.Release()
	name := fs.PathJoin(dir, out.Info.Name())
	must(t, fs.Rename(name, "elsewhere"))
	entry := []raftgroup.Entry{{Index: 9, Term: 1, Data: cleanedEntry(7, cleaned{clean: 2, inputs: in, out: &out})}}
	_, err = p.sm.Apply(entry)
	var missing *raftgroup.MissingFile
	if !errors.As(err, &missing) || missing.File.Name != out.Info.Name() ||
		!slices.Equal(missing.File.Chunks, out.Chunks) {
		t.Fatalf("error %v", err)
	}
	if now := p.sm.log.Segments(); !slices.Equal(now[:1], in) || len(p.sm.marks) > 0 {
		t.Fatalf("%+v became %+v, marks %v", in, now, p.sm.marks)
	}
	must(t, fs.Rename("elsewhere", name))
	res, err := p.sm.Apply(entry)
	if err != nil || res[0].(*outcome).err != nil {
		t.Fatal(res, err)
	}
	wantRecords(t, p, map[int64]string{1: "a=2", 2: "b=1"})
}

// TestCleanTo: a tombstone needs a clean offset above it in each segment up to its own (rule S7).
func TestCleanTo(t *testing.T) {
	seg := func(base, next, clean int64) segment.Info {
		return segment.Info{BaseOffset: base, NextOffset: next, Clean: clean}
	}
	for _, c := range []struct {
		segments []segment.Info
		want     int64
	}{
		{nil, 0},
		{[]segment.Info{seg(0, 10, 0)}, 0},
		{[]segment.Info{seg(5, 10, 0)}, 5},
		{[]segment.Info{seg(0, 10, 10), seg(10, 20, 0)}, 10},
		{[]segment.Info{seg(0, 10, 20), seg(10, 20, 20)}, 20},
		{[]segment.Info{seg(0, 10, 15), seg(10, 20, 20)}, 15},
		{[]segment.Info{seg(0, 10, 7), seg(10, 20, 20)}, 7},
		{[]segment.Info{seg(0, 10, 30), seg(10, 20, 0), seg(20, 30, 30)}, 10}, // the second was skipped
	} {
		if got := cleanTo(c.segments); got != c.want {
			t.Errorf("%+v: %d, want %d", c.segments, got, c.want)
		}
	}
}

// TestMarks: tombstones go after the retention, at most one step later, and the number of marks is limited.
func TestMarks(t *testing.T) {
	const retention = 3200
	var ms cleanMarks
	since := map[int64]int64{} // offset: time
	most := 0
	for now := int64(0); now < 10*retention; now += 7 {
		offset := now/7 + 1
		since[offset] = now
		ms = ms.add(cleanMark{offset, now}, retention)
		most = max(most, len(ms))
		got := ms.removable(now, retention)
		if got > 0 && since[got] > now-retention {
			t.Fatalf("at %d, tombstones below %d go, which were clean only at %d", now, got, since[got])
		}
		if late := now - retention - retention/markSteps - 7; late > 0 && got < late/7 {
			t.Fatalf("at %d, only tombstones below %d go, want %d", now, got, late/7)
		}
	}
	if most > markSteps+3 {
		t.Errorf("%d marks", most)
	}
	for k := range int64(1000) { // a retention that changes with each pass
		ms = ms.add(cleanMark{math.MaxInt32 + k, 1e6 + 1000*k}, []int64{1, math.MaxInt64, 100}[k%3]*100)
		if len(ms) > maxMarks {
			t.Fatalf("%d marks", len(ms))
		}
	}
}

// TestSweep: no pass is due for tombstones that are gone, but for those above them.
func TestSweep(t *testing.T) {
	ms := cleanMarks{{10, 100}, {20, 200}, {30, 300}}.sweep(20)
	if ms.swept() != 20 || ms.removable(399, 100) != 20 || ms.removable(400, 100) != 30 {
		t.Errorf("%v", ms)
	}
	if got := ms.sweep(5); !slices.Equal(got, ms) {
		t.Errorf("an older pass changes %v to %v", ms, got)
	}
	if got, want := ms.add(cleanMark{40, 305}, 100),
		append(slices.Clip(ms), cleanMark{40, 305}); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
