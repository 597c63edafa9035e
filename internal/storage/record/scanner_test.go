package record

import (
	"bytes"
	"fmt"
	"testing"

	"chronik/internal/base/testkit"
)

func events(codec Codec, n int) []byte {
	b := Builder{Codec: codec}
	for i := range n {
		b.Append(Record{
			Timestamp: int64(100 * i), Key: fmt.Append(nil, "user-", i), Headers: []HeaderField{{Key: "trace"}},
			Value: fmt.Appendf(nil, `{"type":"click","page":"/orders/%d","id":"%x"}`, i, testkit.Noise(uint64(i), 16)),
		})
	}
	return testkit.Must(b.Build())
}

// wantSameWalks compares the walk of records that lie within the window with that of records in pieces.
func wantSameWalks(t *testing.T, records []byte) {
	t.Helper()
	for _, limit := range []int64{DefaultMaxDecompressed, int64(len(records) - 1)} {
		whole := scanner{window: make([]byte, len(records)+1), r: bytes.NewReader(records), limit: limit}
		pieces := scanner{window: make([]byte, 1), r: bytes.NewReader(records), limit: limit}
		for more := whole.fill(); more; {
			got, ok := whole.record()
			want, wantOK := pieces.recordInPieces()
			if ok != wantOK || (ok && (got != want || whole.read != pieces.read)) {
				t.Fatalf("%x, limit %d: got %+v, %v; want %+v, %v", records, limit, got, ok, want, wantOK)
			}
			more = ok
		}
	}
}

func TestWindowDoesNotChangeTheWalk(t *testing.T) {
	records := events(None, 2)[HeaderSize:]
	for at := range records {
		for _, value := range []byte{records[at], 0, 1, 2, 0x7f, 0x80, 0xff} {
			changed := bytes.Clone(records)
			changed[at] = value
			wantSameWalks(t, changed)
		}
	}
}

func BenchmarkValidate(b *testing.B) {
	for codec := None; codec <= Zstd; codec++ {
		batch := events(codec, 75)
		b.Run(codec.String(), func(b *testing.B) {
			for b.Loop() {
				testkit.Must(Validate(batch, ValidateOptions{}))
			}
		})
	}
}
