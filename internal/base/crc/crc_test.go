package crc

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func TestCheckValue(t *testing.T) {
	if got := Sum([]byte("123456789")); got != 0xe3069283 {
		t.Errorf("the checksum is %08x, which is not that of CRC-32C", got)
	}
}

// TestPieces compares the sizes around the limits with hash/crc32, whole and in two parts.
func TestPieces(t *testing.T) {
	all := random(1<<20 + 8)
	for _, size := range []int{1, piece, leastCold, 9 * piece, 1 << 20} {
		for more := -1; more <= 1; more++ {
			for from := range 3 {
				b := all[from : from+size+more]
				want := crc32.Checksum(b, table)
				whole, parts := Sum(b), Update(Sum(b[:len(b)/3]), b[len(b)/3:])
				if whole != want || parts != want {
					t.Errorf("%d bytes from %d: %08x whole, %08x in parts, want %08x", len(b), from, whole, parts, want)
				}
			}
		}
	}
}

func TestJoin(t *testing.T) {
	b := random(300_000)
	for _, at := range []int{0, 1, 9, 4095, 65536, len(b) - 1, len(b)} {
		for _, end := range []int{at, at + 1, at + 255, at + 65536, len(b)} {
			end = min(end, len(b))
			if Join(Sum(b[:at]), Sum(b[at:end]), uint32(end-at)) != Sum(b[:end]) {
				t.Errorf("%d and %d bytes", at, end-at)
			}
		}
	}
}

// BenchmarkSum checks batches of 256 KiB: always the same one, and one after the other of 256 MiB.
func BenchmarkSum(b *testing.B) {
	const batch = 256 << 10
	all := random(256 << 20)
	plain := func(b []byte) uint32 { return crc32.Checksum(b, table) }
	for _, span := range []int{batch, len(all)} {
		for name, sum := range map[string]func([]byte) uint32{"crc": Sum, "crc32": plain} {
			b.Run(fmt.Sprintf("%d KiB/%s", span>>10, name), func(b *testing.B) {
				b.SetBytes(batch)
				for at := 0; b.Loop(); at = (at + batch) % span {
					sum(all[at : at+batch])
				}
			})
		}
	}
}
