package vfs

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// badFile fails a whole folio in ReadAt, and only the reads that touch a bad block in ReadDirect.
type badFile struct {
	File
	bad      []int64
	failures int
}

func (f *badFile) read(b []byte, off, unit int64) (int, error) {
	for _, at := range f.bad {
		if at &^= unit - 1; at < off+int64(len(b)) && off < at+unit {
			f.failures++
			n, _ := f.File.ReadAt(b[:max(0, at-off)], off)
			return n, syscall.EIO
		}
	}
	return f.File.ReadAt(b, off)
}

func (f *badFile) ReadAt(b []byte, off int64) (int, error)     { return f.read(b, off, 512<<10) }
func (f *badFile) ReadDirect(b []byte, off int64) (int, error) { return f.read(b, off, BlockBytes) }

func randomFile(t *testing.T, fs FS, name string, size int) (File, []byte) {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	f, err := fs.Create(name)
	if err == nil {
		_, err = f.WriteAt(data, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f, data
}

func TestBadBlockCostsOneBlockAndFewReads(t *testing.T) {
	const size = 3<<20 + 100
	file, data := randomFile(t, NewCrashableMem(), "f", size)
	for _, at := range []int64{0, BlockBytes, 1<<20 - BlockBytes, 2 << 20, 3 << 20} {
		want := slices.Clone(data)
		clear(want[at:min(size, at+BlockBytes)])
		f := &badFile{File: file, bad: []int64{at}}
		var k BadBlocks
		for range 100 {
			off, b := rand.Int64N(size), make([]byte, 1+rand.IntN(1<<rand.IntN(23)))
			end := min(size, off+int64(len(b)))
			hit := at < end && off < at+BlockBytes
			n, bad, err := k.ReadAround(f, b, off)
			if !bytes.Equal(b[:n], want[off:end]) || slices.Equal(bad, f.bad) != hit || (n < len(b)) != (err != nil) {
				t.Fatalf("block %d, %d bytes at %d: got %d, bad %v, %v", at, len(b), off, n, bad, err)
			}
			if _, err := k.ReadAt(f, b, off); IsUnreadable(err) != hit {
				t.Fatalf("block %d, %d bytes at %d: %v", at, len(b), off, err)
			}
		}
		if f.failures > 3 {
			t.Errorf("block %d: %d reads have failed", at, f.failures)
		}
	}
}

func TestBadBlockIsReadAgainAfterForget(t *testing.T) {
	file, data := randomFile(t, NewCrashableMem(), "f", 4*BlockBytes)
	f, b := &badFile{File: file, bad: []int64{BlockBytes}}, make([]byte, len(data))
	var k BadBlocks
	if n, err := k.ReadAt(f, b, 0); n != BlockBytes || !IsUnreadable(err) || f.failures != 2 {
		t.Fatalf("%d bytes after %d failures: %v", n, f.failures, err)
	}
	f.bad = nil
	k.Forget(BlockBytes+1, 1)
	if _, err := k.ReadAt(f, b, 0); err != nil || !bytes.Equal(b, data) {
		t.Fatal(err)
	}
}

func TestFailedDeviceEndsTheRead(t *testing.T) {
	file, data := randomFile(t, NewCrashableMem(), "f", 1<<20)
	f := &badFile{File: file}
	for at := 0; at < len(data); at += BlockBytes {
		f.bad = append(f.bad, int64(at))
	}
	if _, _, err := new(BadBlocks).ReadAround(f, data, 0); !IsUnreadable(err) || f.failures > MaxBadBlocks+2 {
		t.Fatalf("%d failures: %v", f.failures, err)
	}
	f.failures = 0
	if _, err := new(BadBlocks).ReadAt(f, data, 0); !IsUnreadable(err) || f.failures != 2 {
		t.Fatalf("ReadAt has %d failures: %v", f.failures, err)
	}
}

// Reads past the cache see bytes that are not synced, at any position, also in a file that has lost its name.
func TestReadsPastTheCache(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	f, data := randomFile(t, Default, name, directStep+5000)
	if err := Default.Remove(name); err != nil {
		t.Fatal(err)
	}
	var k BadBlocks
	k.cacheFailed.Store(true)
	b := make([]byte, len(data))
	if n, err := k.ReadAt(f, b, 7); !errors.Is(err, io.EOF) || !bytes.Equal(b[:n], data[7:]) {
		t.Fatalf("%d bytes: %v", n, err)
	}
}
