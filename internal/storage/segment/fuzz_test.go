package segment

import (
	"errors"
	"io"
	"math"
	"testing"

	"chronik/internal/base/crc"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

func checksum(b []byte) uint32 { return crc.Sum(b) }

// FuzzIndex decodes any bytes, with a correct CRC. Decoding never panics, and an accepted
// index encodes to the same bytes.
func FuzzIndex(f *testing.F) {
	testkit.AddCorpus(f)
	o := filled(f)
	f.Add(content(f, o, idxName(FileName(0))))
	f.Add([]byte(idxMagic))
	f.Add(encodeIndex(0, &published{
		size: 200, next: 9,
		index: index{entries: []entry{{maxBefore: math.MinInt64}}, aborted: []Aborted{{7, 1, 2}, {8, 0, 5}}},
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if len(b) < idxCRCSize {
			return
		}
		b = recrc(b)
		x, err := decodeIndex(b, 0)
		if err != nil {
			if !errors.Is(err, errIndex) {
				t.Fatal(err)
			}
			return
		}
		if got := encodeIndex(0, &published{size: x.size, next: x.next, index: x.index}); string(got) != string(b) {
			t.Fatal("decodes to something else")
		}
	})
}

// FuzzSegment walks, opens and reads any bytes as a segment: an error of the
// documented kind or batches in order, never a panic.
func FuzzSegment(f *testing.F) {
	testkit.AddCorpus(f)
	o := filled(f)
	f.Add(content(f, o, FileName(0))[:2000], int64(20))
	f.Add([]byte{}, int64(1))
	f.Add(record.EndMarker(record.Marker{}), int64(1))
	f.Fuzz(func(t *testing.T, b []byte, next int64) {
		defer testkit.Bound(t, len(b))()
		fs := vfs.NewCrashableMem()
		if err := vfs.WriteFileSync(fs, FileName(0), b); err != nil {
			t.Fatal(err)
		}
		if err := Dump(fs, FileName(0), io.Discard); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
		o := Options{
			FS:         fs,
			Segments:   []Info{{NextOffset: next, Size: int64(len(b)), MaxTimestamp: math.MaxInt64}},
			NextOffset: next,
		}
		l, err := Open(o)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		defer func() { _ = l.Close() }()
		last := int64(0)
		err = l.EachBatch(0, math.MaxInt64, func(b record.Batch) error {
			if b.BaseOffset() != last {
				t.Fatalf("offset %d after %d", b.BaseOffset(), last)
			}
			last = b.NextOffset()
			return nil
		})
		if err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
		if _, err := l.Aborted(0, next); err != nil {
			t.Fatal(err)
		}
		if _, _, err := l.OffsetForTimestamp(5, math.MaxInt64); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
	})
}
