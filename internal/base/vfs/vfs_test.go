package vfs

import (
	"bytes"
	"testing"
)

// The kernel may write only a part of the bytes.
func TestSkip(t *testing.T) {
	for n := range 7 {
		var left []byte
		for _, b := range Skip([][]byte{{1, 2}, {}, {3}, {4, 5, 6}}, n) {
			left = append(left, b...)
		}
		if want := []byte{1, 2, 3, 4, 5, 6}[n:]; !bytes.Equal(left, want) {
			t.Errorf("behind %d bytes: %v, want %v", n, left, want)
		}
	}
}
