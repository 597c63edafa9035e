package vfs

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"testing"
)

// Reads past the page cache return the same bytes as others, also right after a write, and end where the file ends.
func TestReadUncached(t *testing.T) {
	for name, fs := range map[string]FS{filepath.Join(t.TempDir(), "f"): Default, "f": NewCrashableMem()} {
		f, want := randomFile(t, fs, name, 2*directStep+BlockBytes+17)
		var k BadBlocks
		for range 100 {
			at := rand.IntN(len(want))
			want[at]++
			if _, err := f.WriteAt([]byte{want[at]}, int64(at)); err != nil {
				t.Fatal(err)
			}
			b := make([]byte, rand.IntN(directStep+BlockBytes))
			n, err := k.ReadUncached(f, b, int64(at))
			if left := len(want) - at; n != min(len(b), left) || (err != nil) != (len(b) > left) ||
				(err != nil && !errors.Is(err, io.EOF)) {
				t.Fatalf("%d bytes at %d: %d, %v", len(b), at, n, err)
			}
			if !bytes.Equal(b[:n], want[at:at+n]) {
				t.Fatalf("other bytes at %d", at)
			}
		}
	}
}

func TestReadUncachedEndsAtABadBlock(t *testing.T) {
	file, data := randomFile(t, NewCrashableMem(), "f", directStep)
	f := &badFile{File: file, bad: []int64{100 * BlockBytes}}
	var k BadBlocks
	for range 3 {
		if n, err := k.ReadUncached(f, data, 0); n != 100*BlockBytes || !IsUnreadable(err) || f.failures != 2 {
			t.Fatalf("%d bytes after %d failures: %v", n, f.failures, err)
		}
	}
}
