//go:build race

package bytepool

// racing: under the race detector sync.Pool drops some buffers.
const racing = true
