package vfs

import (
	"errors"
	"os"
	"unsafe"
)

// BlockBytes is the unit of direct writes. On the rare devices with larger sectors, writes go through the page cache.
const BlockBytes = 4096

// ErrNotDirect reports that a file does not support direct writes.
var ErrNotDirect = errors.New("no direct writes here")

// Direct is a handle for writes past the page cache. See OpenDirect.
type Direct struct {
	f     *os.File
	guard *Guard // may be nil
}

// Close closes the handle.
func (d *Direct) Close() error { return d.f.Close() }

// Blocks returns an empty slice for n bytes. Its capacity is a multiple of BlockBytes, and so is its address in memory.
func Blocks(n int) []byte {
	n = (n + BlockBytes - 1) &^ (BlockBytes - 1)
	b := make([]byte, n+BlockBytes)
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (BlockBytes - 1)
	return b[skip : skip : skip+n]
}
