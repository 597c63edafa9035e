package record

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"chronik/internal/base/testkit"
)

// sparse returns a batch of producer 7 for the offsets 100 to 109, with records at these offsets. The time of a record
// is 1000 less its offset, and its sequence is 50 at offset 100.
func sparse(t testing.TB, codec Codec, attributes uint16, offsets ...int64) Batch {
	t.Helper()
	var records []byte
	for _, o := range offsets {
		records = appendRecord(records, 100-o, o-100, []byte{2, byte(o), 2, 'v', 2, 2, 'h', 1})
	}
	if codec != None {
		var err error
		if records, err = Compress(nil, records, codec); err != nil {
			t.Fatal(err)
		}
	}
	return Batch{header{
		baseOffset: 100, leaderEpoch: 3, attributes: attributes | uint16(codec), lastOffsetDelta: 9, firstTime: 900,
		maxTime: 900, producerID: 7, producerEpoch: 1, baseSequence: 50, records: int32(len(offsets)),
	}.append(nil, records)}
}

// described lists the batches in b: offsets, producer, sequences, and the offsets of the records.
func described(t *testing.T, b []byte) (out []string) {
	t.Helper()
	for len(b) > 0 {
		h, n, err := ParseBatch(b)
		if err != nil {
			t.Fatal(err)
		}
		var offsets []int64
		latest := int64(math.MinInt64)
		err = h.ForEach(func(r Record) error {
			if r.Key[0] != byte(r.Offset) || r.Timestamp != 1000-r.Offset || len(r.Headers) != 1 {
				t.Errorf("record %+v", r)
			}
			offsets, latest = append(offsets, r.Offset), max(latest, r.Timestamp)
			return nil
		})
		if err != nil || h.MaxTimestamp() != latest || h.PartitionLeaderEpoch() != 3 {
			t.Errorf("time %d, want %d; epoch %d: %v", h.MaxTimestamp(), latest, h.PartitionLeaderEpoch(), err)
		}
		out = append(out, fmt.Sprintf("%d-%d p%d s%d-%d %v", h.BaseOffset(), h.LastOffset(), h.ProducerID(),
			h.BaseSequence(), h.LastSequence(), offsets))
		b = b[n:]
	}
	return out
}

func TestAppendCopy(t *testing.T) {
	for name, c := range map[string]struct {
		attributes uint16
		offsets    []int64
		from       int64
		want       []string
	}{
		"the last record is there": {0, []int64{100, 109}, 90, []string{"100-109 p7 s50-59 [100 109]"}},
		"the last records are missing": {
			0, []int64{101, 104}, 100, []string{"100-104 p7 s50-54 [101 104]", "105-109 p7 s55-59 []"},
		},
		"of a transaction": {
			attrTransactional, []int64{104}, 0, []string{"100-104 p7 s50-54 [104]", "105-109 p-1 s-1--1 []"},
		},
		"no record":           {0, nil, 0, []string{"100-109 p7 s50-59 []"}},
		"the first are there": {0, []int64{100, 103, 109}, 102, []string{"102-109 p7 s52-59 [103 109]"}},
		"all are there":       {0, []int64{100, 101}, 102, []string{"102-109 p7 s52-59 []"}},
		"both ends": {
			0, []int64{100, 105, 107}, 105, []string{"105-107 p7 s55-57 [105 107]", "108-109 p7 s58-59 []"},
		},
	} {
		for _, codec := range []Codec{None, Gzip, Snappy, Lz4, Zstd} {
			out, err := AppendCopy([]byte("x"), sparse(t, codec, c.attributes, c.offsets...), c.from)
			if err != nil {
				t.Fatalf("%s, %v: %v", name, codec, err)
			}
			if got := described(t, out[1:]); !slices.Equal(got, c.want) {
				t.Errorf("%s, %v: %q, want %q", name, codec, got, c.want)
			}
		}
	}
}

func TestWholeBatchIsCopiedAsItIs(t *testing.T) {
	b := sparse(t, Zstd, 0, 100, 101, 102, 103, 104, 105, 106, 107, 108, 109)
	if out, err := AppendCopy(nil, b, 100); err != nil || !bytes.Equal(out, b.Bytes()) {
		t.Errorf("%x: %v", out, err)
	}
}

func TestCopyOfMalformedRecords(t *testing.T) {
	for _, offsets := range [][]int64{{104, 103}, {104, 104}, {110}} {
		if _, err := AppendCopy(nil, sparse(t, None, 0, offsets...), 0); !errors.Is(err, ErrInvalidRecord) {
			t.Errorf("offsets %v: %v", offsets, err)
		}
	}
}

func TestAppendGap(t *testing.T) {
	got := described(t, AppendGap(nil, 5, 1<<31+7, 3))
	want := []string{"5-2147483652 p-1 s-1--1 []", "2147483653-2147483654 p-1 s-1--1 []"}
	if !slices.Equal(got, want) || len(AppendGap(nil, 5, 5, 3)) > 0 {
		t.Errorf("%q, want %q", got, want)
	}
}

// FuzzAppendCopy copies arbitrary batches. The result covers the offsets without a gap.
func FuzzAppendCopy(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(sparse(f, None, 0, 101, 104).Bytes(), uint8(2))
	f.Add(sparse(f, Snappy, attrTransactional, 100, 109).Bytes(), uint8(0))
	f.Fuzz(func(t *testing.T, data []byte, skip uint8) {
		defer testkit.Bound(t, len(data))()
		b, err := Header(data)
		if err != nil || b.Size() > len(data) || int32(skip) > b.LastOffsetDelta() {
			return
		}
		b = Batch{bytes.Clone(b.b)}
		Stamp(b.b, 100, 3)
		next := 100 + int64(skip)
		out, err := AppendCopy(nil, b, next)
		if err != nil {
			return
		}
		for len(out) > 0 {
			h, err := Header(out)
			if err != nil || h.BaseOffset() != next {
				t.Fatalf("the batch for offset %d: %v", next, err)
			}
			out, next = out[h.Size():], h.NextOffset()
		}
		if next != b.NextOffset() {
			t.Fatalf("the copy ends at %d, the batch at %d", next, b.NextOffset())
		}
	})
}
