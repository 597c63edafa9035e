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
func TestUncached(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	want := make([]byte, 2*uncachedStep+BlockBytes+17)
	for i := range want {
		want[i] = byte(rand.Uint32())
	}
	if err := WriteFileSync(Default, name, want); err != nil {
		t.Fatal(err)
	}
	w, err := Default.OpenReadWrite(name)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = w.Close() }()
	u := OpenUncached(Default, name)
	if u == nil {
		t.Skip("the file system of temporary files has no such reads")
	}
	defer func() { _ = u.Close() }()
	for range 300 {
		at := rand.IntN(len(want))
		if rand.IntN(3) == 0 {
			want[at]++
			if _, err := w.WriteAt(want[at:at+1], int64(at)); err != nil {
				t.Fatal(err)
			}
			u.buf = u.buf[:0] // it keeps up to 1 MiB that it has read
		}
		b := make([]byte, rand.IntN(uncachedStep+BlockBytes))
		n, err := u.ReadAt(b, int64(at))
		if left := len(want) - at; n != min(len(b), left) || (err != nil) != (len(b) > left) ||
			(err != nil && !errors.Is(err, io.EOF)) {
			t.Fatalf("%d bytes at %d: %d, %v", len(b), at, n, err)
		}
		if !bytes.Equal(b[:n], want[at:at+n]) {
			t.Fatalf("other bytes at %d", at)
		}
	}
	if OpenUncached(NewCrashableMem(), name) != nil || OpenUncached(Default, name+"x") != nil {
		t.Error("a file that is not there was opened")
	}
}
