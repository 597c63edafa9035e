package segment

import (
	"bytes"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
)

// oneSegment is a Store with one segment.
type oneSegment struct {
	bytes, index []byte
	checks       Checks
	loans        int
}

func (s *oneSegment) Lend(_ Info, off, n int64) (*Loan, error) {
	s.loans++
	return &Loan{Data: s.bytes[off:][:n], Checks: &s.checks, Release: func() { s.loans-- }}, nil
}

func (s *oneSegment) Index(i Info, _ bool) (*Index, error) { return DecodeIndex(s.index, i) }
func (s *oneSegment) ReportCorruption(Info, error)         {}

func (s *oneSegment) ReadAt(_ Info, p []byte, off int64, _ bool) error {
	copy(p, s.bytes[off:])
	return nil
}

// offloadAll seals the only segment of l, and makes it remote. It returns the sizes of its parts.
func offloadAll(t *testing.T, l *Log, to *oneSegment) (parts []int) {
	t.Helper()
	l.Seal(l.NextOffset())
	err := l.Flush()
	i := l.Segments()[0]
	r, ok := l.Tiers().NewReader(i, func(record.Batch) error { return nil })
	if !ok || err != nil {
		t.Fatalf("no reader: %v", err)
	}
	to.index, err = Split(r, i, func(_ int, b []byte) error {
		to.bytes, parts = append(to.bytes, b...), append(parts, len(b))
		return nil
	})
	i.Folder = Folder{Term: 1, Count: 1}
	if err != nil || len(parts) != i.Parts() || !l.Tiers().Offload(i) {
		t.Fatalf("not offloaded in %d parts: %v", len(parts), err)
	}
	return parts
}

// TestParts: a batch may be larger than a part, and a remote read is smaller than the cache.
func TestParts(t *testing.T) {
	o, store := memOptions(), &oneSegment{}
	o.Store = store
	l := mustOpen(t, o)
	defer closeLog(t, l)
	for range 600 {
		mustAppend(t, l, build(t, 1, 10_000, 1), 1)
	}
	mustAppend(t, l, build(t, 2, PartBytes, 1), 1)
	want := all(t, l)
	if parts := offloadAll(t, l, store); len(parts) != 3 || parts[0] != PartBytes || parts[1] != PartBytes {
		t.Errorf("parts of %v bytes", parts)
	}
	if !bytes.Equal(all(t, l), want) {
		t.Error("the cold segment has other batches")
	}
	if b, err := l.readBytes(0, 50<<20, math.MaxInt64); err != nil || len(b) > remoteReadBytes ||
		len(b) < remoteReadBytes/2 {
		t.Errorf("a read has %d bytes: %v", len(b), err)
	}
	if x, err := store.Index(l.Segments()[0], true); err != nil || len(x.index.entries) != 86 {
		t.Errorf("want an entry for each 64 KiB: %+v, %v", x, err)
	}
}

// TestLoans: a large read of a remote segment is no copy. Its batches are checked once in 10 s, and corruption is found.
func TestLoans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, store := memOptions(), &oneSegment{}
		o.Store = store
		l := mustOpen(t, o)
		defer closeLog(t, l)
		for range 100 {
			mustAppend(t, l, build(t, 1, 10_000, 1), 1)
		}
		want := all(t, l)
		size := len(want) / 100
		offloadAll(t, l, store)
		read := func(from, n, wantChecks int) error {
			checks := 0
			b, err := l.Read(Query{
				From: int64(from), Limit: 100, MaxBytes: n * size, InFile: true,
				Check: func(record.Batch) error { checks++; return nil },
			})
			defer b.Release()
			if err != nil {
				return err
			}
			if !bytes.Equal(b.Data, want[from*size:][:n*size]) || &b.Data[0] != &store.bytes[from*size] {
				t.Errorf("%d batches from %d are a copy, or have other bytes", n, from)
			}
			if b.Next != int64(from+n) || checks != wantChecks {
				t.Errorf("%d batches from %d: next offset %d; %d checks, want %d", n, from, b.Next, checks, wantChecks)
			}
			return nil
		}
		testkit.NoErr(t, errors.Join(read(10, 20, 20), read(15, 10, 0), read(20, 20, 10), read(0, 15, 15)))
		store.bytes[51*size-1] ^= 1
		before := testkit.Must(l.Read(Query{From: 35, Limit: 100, MaxBytes: 20 * size, InFile: true}))
		if !bytes.Equal(before.Data, want[35*size:50*size]) {
			t.Errorf("a read before a flipped bit ends at offset %d", before.Next)
		}
		before.Release()
		flipped := read(50, 20, 0)
		testkit.WantErr(t, flipped, ErrStore)
		testkit.GoldenErr(t, "a flipped bit", flipped)

		store.bytes[21*size-1] ^= 1
		time.Sleep(checkedFor + time.Second)
		testkit.WantErr(t, read(20, 10, 0), ErrStore)
		if store.loans != 0 {
			t.Errorf("%d loans were not released", store.loans)
		}
	})
}

// TestReaderOfAnOffloadedFile: rule S28. The reader has taken the list before the file went.
func TestReaderOfAnOffloadedFile(t *testing.T) {
	o, store := memOptions(), &oneSegment{}
	o.Store = store
	l := mustOpen(t, o)
	defer closeLog(t, l)
	mustAppend(t, l, build(t, 3, 10, 1), 1)
	var got Batches
	err := l.withList(func(list []listed) (err error) {
		if store.index == nil {
			offloadAll(t, l, store)
			checkpoint(t, l, o)
		}
		got, err = l.read(list, Query{MaxBytes: 1000, Limit: 3}, false)
		return err
	})
	if err != nil || !bytes.Equal(got.Data, store.bytes) {
		t.Errorf("%d bytes: %v", len(got.Data), err)
	}
}

func TestOpenRefusesARemoteSegmentBehindAFile(t *testing.T) {
	local, remote := Info{NextOffset: 1, Size: 1}, Info{BaseOffset: 1, NextOffset: 2, Size: 1, Folder: Folder{Term: 1}}
	for name, o := range map[string]Options{
		"behind a file": {Segments: []Info{local, remote}, NextOffset: 2, Sealed: true},
		"active":        {Segments: []Info{remote}, StartOffset: 1, NextOffset: 2},
	} {
		if err := checkInfos(&o); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// FuzzSplit: the parts of a segment are its bytes, and its index can be read.
func FuzzSplit(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(append(stamped(build(f, 2, 5, 1), 0, 1), stamped(build(f, 1, 5, 9), 2, 1)...), int64(3))
	f.Fuzz(func(t *testing.T, b []byte, next int64) {
		i := Info{Size: int64(len(b)), NextOffset: next}
		if _, err := DecodeIndex(b, i); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Error(err)
		}
		var parts []byte
		index, err := Split(bytes.NewReader(b), i, func(_ int, b []byte) error {
			parts = append(parts, b...)
			return nil
		})
		if err != nil || len(b) == 0 {
			return
		}
		if _, err := DecodeIndex(index, i); err != nil || !bytes.Equal(parts, b) {
			t.Errorf("%d of %d bytes: %v", len(parts), len(b), err)
		}
	})
}
