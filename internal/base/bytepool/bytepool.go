// Package bytepool reuses the byte buffers that carry records from a segment file to a socket. They are large
// and live for milliseconds. A new buffer of a megabyte must be cleared and later collected, and that takes
// as long as filling it.
//
// # Ownership
//
// The caller of Get owns the buffer, or passes it on with its bytes. The last owner may call Put, once. It
// may also leave the buffer to the garbage collector. It must not call Put while another goroutine may still
// read, because the next owner writes into the same memory. So a buffer is returned only where its last
// reader has certainly ended. After an error it is dropped.
package bytepool

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"unsafe"
)

const (
	minBits = 12 // 4 KiB: reuse of smaller ones is not worth it
	maxBits = 23 // 8 MiB: the memory of a huge response is not kept
	// steps is the number of sizes between two powers of two. So at most a quarter of a buffer is unused.
	steps = 4

	maxSize = 1 << maxBits
)

// pools have buffers by size, as pointers to their first byte. A slice header would need an allocation at every Put.
var pools [(maxBits-minBits)*steps + 1]sync.Pool

// poison makes Put overwrite buffers.
var poison atomic.Bool

// Poison makes Put overwrite each buffer until the returned function is called. So a test finds code that
// reads a returned buffer.
func Poison() func() {
	poison.Store(true)
	return func() { poison.Store(false) }
}

// Get returns a buffer of length n whose content is arbitrary.
func Get(n int) []byte {
	c, size := class(n)
	if size > maxSize {
		return make([]byte, n)
	}
	if p, ok := pools[c].Get().(*byte); ok {
		return unsafe.Slice(p, size)[:n]
	}
	return make([]byte, n, size)
}

// Put takes back a buffer of Get, or a slice that begins at the same byte. It ignores nil.
func Put(b []byte) {
	c, size := class(cap(b))
	if size > maxSize || cap(b) != size {
		return
	}
	b = b[:size]
	if poison.Load() {
		for i := range b {
			b[i] = 0xdb
		}
	}
	pools[c].Put(unsafe.SliceData(b))
}

// class returns the smallest size that is at least n, and its index in pools.
func class(n int) (place, size int) {
	if n <= 1<<minBits {
		return 0, 1 << minBits
	}
	shift := bits.Len(uint(n-1)) - 1 // 1<<shift < n, at most twice that
	step := 1 << shift / steps
	above := (n - 1<<shift + step - 1) / step // 1 to steps
	return (shift-minBits)*steps + above, 1<<shift + above*step
}
