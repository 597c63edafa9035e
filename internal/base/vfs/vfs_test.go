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

func TestHasName(t *testing.T) {
	for name, fs := range map[string]FS{t.TempDir() + "/f": Default, "f": NewCrashableMem()} {
		f, data := randomFile(t, fs, name, 10)
		want := func(err error, want bool) {
			t.Helper()
			if has, statErr := HasName(fs, f, name); has != want || err != nil || statErr != nil {
				t.Errorf("%s: %t, %v, %v", name, has, err, statErr)
			}
		}
		want(nil, true)
		want(fs.Remove(name), false)
		want(WriteFileSync(fs, name, data), false)
	}
}
