package segment

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

func segmentFiles(t *testing.T, o Options) []string {
	t.Helper()
	names, err := vfs.List(o.FS, o.Dir)
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, segSuffix) })
}

// TestJump: a jump drops the written and the staged batches, and their files go with the next checkpoint.
func TestJump(t *testing.T) {
	for _, before := range []int{0, 3} {
		for _, after := range []int{0, 2} {
			o := memOptions()
			o.SegmentBytes = 100
			l := mustOpen(t, o)
			b := build(t, 2, 10, 1)
			for range before {
				mustAppend(t, l, b, 1)
			}
			checkpoint(t, l, o)
			l.Stage(b, 1, 0)
			l.StageJump(500)
			var want []byte
			for range after {
				want = append(want, stamped(b, l.Stage(b, 2, l.StagedOffset()), 2)...)
			}
			if l.StartOffset() != 0 || l.NextOffset() != int64(2*before) {
				t.Fatalf("before Flush the log has [%d,%d)", l.StartOffset(), l.NextOffset())
			}
			if err := l.Flush(); err != nil {
				t.Fatal(err)
			}
			if _, err := l.readBytes(499, 100, math.MaxInt64); !errors.Is(err, ErrOutOfRange) {
				t.Errorf("before the jump: %v", err)
			}
			o = checkpoint(t, l, o)
			if files := segmentFiles(t, o); len(files) != after {
				t.Errorf("%d batches, and the files %v", after, files)
			}
			closeLog(t, l)
			l = mustOpen(t, o)
			if l.StartOffset() != 500 || l.NextOffset() != int64(500+2*after) || !bytes.Equal(all(t, l), want) {
				t.Errorf("%d, then %d batches: the log has [%d,%d)", before, after, l.StartOffset(), l.NextOffset())
			}
			closeLog(t, l)
		}
	}
}

func TestDiscardedJump(t *testing.T) {
	l := mustOpen(t, memOptions())
	defer closeLog(t, l)
	b := build(t, 2, 10, 1)
	mustAppend(t, l, b, 1)
	l.StageJump(500)
	l.Discard()
	if base := mustAppend(t, l, b, 1); base != 2 || len(all(t, l)) != 2*len(b) {
		t.Errorf("the next batch has offset %d, the log starts at %d", base, l.StartOffset())
	}
}

// TestReadAcrossGaps: one read has the batches on both sides of empty ones, but not these.
func TestReadAcrossGaps(t *testing.T) {
	l := mustOpen(t, memOptions())
	defer closeLog(t, l)
	var want []byte
	var ends []int64
	for k := range 4 {
		for range k % 3 {
			mustAppend(t, l, record.AppendGap(nil, 0, 5, 1), 1)
		}
		b := build(t, 2, 10*k, 1)
		want = append(want, stamped(b, mustAppend(t, l, b, 1), 1)...)
		ends = append(ends, l.NextOffset())
	}
	mustAppend(t, l, record.AppendGap(nil, 0, 5, 1), 1)
	if got, err := l.readBytes(0, 1<<20, math.MaxInt64); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes, want %d: %v", len(got), len(want), err)
	}
	got, err := l.readBytes(ends[0], 1<<20, ends[2]-1)
	if end, _ := endOf(got); err != nil || end != ends[1] {
		t.Errorf("a read up to %d ends at %d: %v", ends[2]-1, end, err)
	}
}
