package crc

import "math/bits"

// Join returns the CRC-32C of two pieces of data, one behind the other, from their checksums a and b and the size
// of the second piece. So the raftlog reads the bytes of a large entry only once.
func Join(a, b uint32, size uint32) uint32 {
	// A CRC is linear. So this is the sum of two CRCs: that of the first piece with size zero bytes behind it, and b.
	for k := 0; size != 0; k++ {
		if size&1 != 0 {
			t, sum := &zeroTables[k], uint32(0)
			for n := range t {
				sum ^= t[n][a>>(4*n)&15]
			}
			a = sum
		}
		size >>= 1
	}
	return a ^ b
}

// zeroTables[k][n][v] is the CRC-32C of 2^k zero bytes behind data whose CRC-32C has only the value v in its n-th
// lowest four bits. Other values are sums of these.
var zeroTables = makeZeroTables()

func makeZeroTables() (all [32][8][16]uint32) {
	var one [32]uint32 // by bit: its CRC-32C with one zero byte behind it; later with 2^k
	for bit := range one {
		v := uint32(1) << bit
		one[bit] = table[v&255] ^ v>>8
	}
	for k := range all {
		for n := range all[k] {
			for v := range all[k][n] {
				all[k][n][v] = times(&one, uint32(v)<<(4*n))
			}
		}
		var twice [32]uint32
		for bit := range twice {
			twice[bit] = times(&one, one[bit])
		}
		one = twice
	}
	return all
}

// times multiplies the vector v by the matrix m, over single bits.
func times(m *[32]uint32, v uint32) (sum uint32) {
	for ; v != 0; v &= v - 1 {
		sum ^= m[bits.TrailingZeros32(v)]
	}
	return sum
}
