package partition

import (
	"bytes"
	"testing"

	"chronik/internal/base/testkit"
)

// An entry of any size is built in the buffer of a released one. The only allocation is the
// pointer to the buffer.
func TestEntryBuffersAreReused(t *testing.T) {
	sizes := []int{256 << 10, 10, 100_000}
	var payloads [][]byte
	for i, n := range sizes {
		payloads = append(payloads, bytes.Repeat([]byte{byte(i + 1)}, n))
	}
	for range 3 {
		for i, p := range payloads {
			b := encodeEntry(KindBatch, int64(i), p)
			e, err := decodeEntry(b)
			if e.kind != KindBatch || e.ms != int64(i) || !bytes.Equal(e.payload, p) || err != nil {
				t.Fatalf("%d bytes: kind %d, time %d, %d bytes, %v", len(p), e.kind, e.ms, len(e.payload), err)
			}
			releaseEntry(b)
		}
	}
	if testkit.Racing {
		return // sync.Pool then loses some on purpose
	}
	k := 0
	allocs := testing.AllocsPerRun(100, func() {
		releaseEntry(encodeEntry(KindBatch, 1, payloads[k%len(payloads)]))
		k++
	})
	if allocs > 1 {
		t.Errorf("%v allocations an entry", allocs)
	}
}
