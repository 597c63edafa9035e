// Package crc computes CRC-32C, the checksum of Kafka's batches and of all of Chronik's own formats.
package crc

import (
	"hash/crc32"
	"runtime"
)

var table = crc32.MakeTable(crc32.Castagnoli)

const (
	// piece is the number of bytes that hash/crc32 takes in one step on amd64: three runs of 1,344.
	piece = 3 * 1344
	// line is the size of a line of the processor's cache.
	line = 64
	// leastCold is the size from which a buffer is probably not in that cache.
	leastCold = 32 << 10
)

// Sum returns the checksum of b.
func Sum(b []byte) uint32 { return Update(0, b) }

// Update returns the checksum of the bytes that gave sum, followed by b.
//
// The processor does not read ahead for the three runs of hash/crc32, so each of them waits for the memory. Update
// therefore reads each piece of a large buffer in order first. BenchmarkSum shows the gain.
func Update(sum uint32, b []byte) uint32 {
	if len(b) >= leastCold {
		for ; len(b) >= piece; b = b[piece:] {
			load((*[piece]byte)(b))
			sum = crc32.Update(sum, table, b[:piece])
		}
	}
	return crc32.Update(sum, table, b)
}

// load brings b into the processor's cache.
func load(b *[piece]byte) {
	var all byte
	for i := 0; i < piece; i += line {
		all |= b[i]
	}
	runtime.KeepAlive(all) // otherwise the compiler removes the loop
}
