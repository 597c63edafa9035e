// Package testkit has helpers for tests: limits for the memory that decoders allocate, files, and addresses that no
// other process uses. Only tests import it.
package testkit

import (
	"runtime/metrics"
	"strings"
	"testing"
)

const (
	// MaxInput is the largest input, in bytes, that Bound holds to MaxAlloc.
	MaxInput = 1 << 20
	// MaxAlloc bounds the bytes allocated in total, kept or not, for one such input. Limits for single allocations were
	// not enough: 54 bytes could ask for 75,520 partitions, and 7 KB of zstd could allocate 400 MB in many steps. Two
	// inputs may exceed it: a batch that decompresses to its own limit, and numbers where a command has arrays.
	MaxAlloc = 64 << 20
)

// Bound fails tb if, until the function that it returns is called, the process
// allocates more than MaxAlloc bytes. The goroutines that a decoder starts count, too.
// size is the size of the input in bytes. For an input above MaxInput there is no limit.
//
//	defer testkit.Bound(t, len(b))()
//
// The figure may miss some MiB of small objects in the allocator's caches. It needs no
// pause of the world, so that each fuzz target can use it. Under the race detector there
// is no limit.
func Bound(tb testing.TB, size int) func() {
	tb.Helper()
	if size > MaxInput || Racing {
		return func() {}
	}
	before := allocated()
	return func() {
		tb.Helper()
		if n := allocated() - before; n > MaxAlloc {
			tb.Errorf("%d bytes allocated for an input of %d, at most %d are allowed", n, size, MaxAlloc)
		}
	}
}

// allocated returns how many bytes the process has allocated since its start.
func allocated() uint64 {
	s := [...]metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(s[:])
	return s[0].Value.Uint64()
}

// Worst gives each of decoders each input, by itself under Bound.
func Worst(t *testing.T, inputs map[string][]byte, decoders ...func(b []byte)) {
	t.Helper()
	if Racing {
		t.Skip("what is allocated under the race detector says nothing; the plain run counts it")
	}
	for name, b := range inputs {
		t.Run(name, func(t *testing.T) {
			if len(b) > MaxInput {
				t.Fatalf("%d bytes, at most %d are bounded", len(b), MaxInput)
			}
			for _, decode := range decoders {
				end := Bound(t, len(b))
				decode(b)
				end()
			}
		})
	}
}

// Fill repeats element between head and tail up to MaxInput.
func Fill(head, element, tail string) []byte {
	n := (MaxInput - len(head) - len(tail)) / len(element)
	return []byte(head + strings.Repeat(element, n) + tail)
}

// SkipRacing skips a test that copies or computes much. The race detector checks each access to memory, and smaller
// tests run the same code with as many goroutines.
func SkipRacing(t testing.TB) {
	t.Helper()
	if Racing {
		t.Skip("too much work for the race detector")
	}
}
