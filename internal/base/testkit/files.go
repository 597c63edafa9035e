package testkit

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path"
	"testing"

	"chronik/internal/base/vfs"
)

// Must returns v, and panics on an error: for calls whose failure is no part of the test.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// NoErr ends the test on an error.
func NoErr(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WantErr ends the test unless err wraps target.
func WantErr(t testing.TB, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got error %v, want %v", err, target)
	}
}

// Noise returns n random bytes that depend on seed only.
func Noise(seed uint64, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)}).Read(b)
	return b
}

// Flip returns b with one bit of byte at changed.
func Flip(b []byte, at int) []byte {
	b = bytes.Clone(b)
	b[at] ^= 1
	return b
}

// Blob returns a function that writes b, as checkpoint.Write wants it.
func Blob(b []byte) func(io.Writer) (int64, error) {
	return func(w io.Writer) (int64, error) {
		n, err := w.Write(b)
		return int64(n), err
	}
}

// Mkdirs makes directories whose names are durable.
func Mkdirs(t testing.TB, fs vfs.FS, dirs ...string) {
	t.Helper()
	for _, d := range dirs {
		NoErr(t, vfs.MkdirAllSync(fs, d))
	}
}

// Tree is a set of files by name.
type Tree map[string][]byte

// Write writes the files into dir, synced.
func (tr Tree) Write(t testing.TB, fs vfs.FS, dir string) {
	t.Helper()
	NoErr(t, vfs.MkdirAllSync(fs, dir))
	for name, b := range tr {
		f := Must(fs.Create(path.Join(dir, name)))
		Must(f.WriteAt(b, 0))
		NoErr(t, errors.Join(f.Sync(), f.Close()))
	}
	NoErr(t, vfs.SyncDir(fs, dir))
}
