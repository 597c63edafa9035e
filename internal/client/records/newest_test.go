package records

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
)

// storedLog is a partition whose offsets have gaps.
type storedLog struct {
	batches []record.Batch
	offsets []int64
	end     int64
	bytes   int
}

func (l *storedLog) add(batches, records, size int) {
	var b record.Builder
	for range records {
		b.Append(record.Record{Value: make([]byte, size)})
	}
	built := testkit.Must(b.Build())
	for range batches {
		stored := slices.Clone(built)
		record.Stamp(stored, l.end, 0)
		l.batches, l.bytes = append(l.batches, testkit.Must(record.Header(stored))), l.bytes+len(stored)
		for range records {
			l.offsets, l.end = append(l.offsets, l.end), l.end+1
		}
	}
}

// fetch answers as a leader does: the first batch comes whole, and the last one may be cut.
func (l *storedLog) fetch(from int64) (out []byte) {
	for _, b := range l.batches {
		if b.NextOffset() <= from {
			continue
		}
		if len(out) > 0 && len(out)+b.Size() > fetchPartitionBytes {
			return append(out, b.Bytes()[:fetchPartitionBytes-min(fetchPartitionBytes, len(out))]...)
		}
		out = append(out, b.Bytes()...)
	}
	return out
}

// TestTail reads partitions backwards. Each record comes once, and the work does not grow with the size of a gap.
func TestTail(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 30 {
		var l storedLog
		gaps := 1 + random.IntN(3)
		for range gaps {
			l.end += []int64{0, 200, 1e12}[random.IntN(3)]
			shapes := [][3]int{{1, 1, 10}, {40, 1, 10}, {30, 100, 1000}, {4, 3, 200_000}, {2, 1, 1_200_000}}
			shape := shapes[random.IntN(len(shapes))]
			l.add(shape[0], shape[1], shape[2])
		}
		first, end := l.offsets[random.IntN(len(l.offsets))/4], l.end-random.Int64N(2)
		p := &cursor{end: end, tail: &tail{first: first, step: 3, dense: math.MaxInt64, most: 1e6}}
		s, reads := &scan{Query: &Query{Limit: 1e6}}, 0
		for ; p.unfinished() && reads < 1000; reads++ {
			p.next = max(first, p.end-p.tail.step)
			if err := s.keepOlder(t.Context(), p, l.fetch(p.next)); err != nil {
				t.Fatal(err)
			}
		}
		var got []int64
		for _, r := range slices.Backward(p.found) {
			got = append(got, r.Offset)
		}
		want := slices.DeleteFunc(l.offsets, func(offset int64) bool { return offset < first || offset >= end })
		if !slices.Equal(got, want) || reads > 2*l.bytes/fetchPartitionBytes+60*gaps {
			t.Fatalf("%d of %d records after %d reads of %d bytes", len(got), len(want), reads, l.bytes)
		}
	}
}

func TestRefusedSearchNamesTheRight(t *testing.T) {
	err := allRefused([]*cursor{{err: kerr.TopicAuthorizationFailed}})
	testkit.WantErr(t, err, kerr.TopicAuthorizationFailed)
	testkit.GoldenErr(t, "", err)
}

// TestCutResponse: Kafka ends a response at its limit of bytes, which may be within the header of a batch.
func TestCutResponse(t *testing.T) {
	var l storedLog
	l.add(2, 1, 10)
	whole := l.fetch(0)
	for n := len(whole) / 2; n < len(whole); n++ {
		p, s := &cursor{end: l.end}, &scan{Query: &Query{}}
		if err := s.keep(t.Context(), p, whole[:n], 10); err != nil || len(p.found) != 1 || p.next != 1 {
			t.Fatalf("%d bytes: %d records, next offset %d, %v", n, len(p.found), p.next, err)
		}
	}
}
