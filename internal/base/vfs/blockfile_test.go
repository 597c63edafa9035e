package vfs

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// TestBlockFile: runs of blocks of all sizes, and the single blocks between them from another handle, make one file.
func TestBlockFile(t *testing.T) {
	for _, cached := range []bool{false, true} {
		name := filepath.Join(t.TempDir(), "0.seg")
		if _, err := OpenBlockFile(Default, name, cached); !errors.Is(err, os.ErrNotExist) {
			t.Fatalf("a missing file: %v", err)
		}
		other, err := os.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		f, err := OpenBlockFile(Default, name, cached)
		if err != nil {
			t.Fatal(err)
		}
		want := make([]byte, 1+4<<20)[1:] // not at an address for direct writes
		_, _ = rand.NewChaCha8([32]byte{}).Read(want)
		at := 0
		for _, size := range []int{BlockBytes, leastDirect, 2*directStep + BlockBytes} {
			blocks := at + BlockBytes
			parts := [][]byte{want[blocks : blocks+16], nil, want[blocks+16 : blocks+size-1], want[blocks+size-1:][:1]}
			if err := f.WriteBlocks(parts, int64(blocks)); err != nil {
				t.Fatal(err)
			}
			if _, err := other.WriteAt(want[at:blocks], int64(at)); err != nil {
				t.Fatal(err)
			}
			at = blocks + size
		}
		got, err := os.ReadFile(name)
		if err = errors.Join(err, f.SyncData(), f.Close(), other.Close()); err != nil || !bytes.Equal(got, want[:at]) {
			t.Errorf("cached %v: %d of %d bytes, or other ones: %v", cached, len(got), at, err)
		}
	}
}
