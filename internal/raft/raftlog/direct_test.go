package raftlog

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// Frames are written in whole blocks, and a write changes no byte that was durable.
func TestWholeBlocksKeepWhatIsDurable(t *testing.T) {
	fs := &writesFS{FS: vfs.NewCrashableMem()}
	o := testOptions(fs)
	o.FileBytes, o.MaxBytes = 4<<20+100, 16<<20+400 // no whole blocks
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(5)}))
	fill := vfs.BlockBytes - frameHeaderBytes - 24 - entryHeaderBytes // a frame of one block
	var want []Entry
	for i, bytes := range []int{1, 3000, 5000, fill, fill, 100_000, 300_000, 1, 600_000, 1, 200} {
		before := readFile(t, fs, logPath(1))[:l.w.active.end]
		fs.mu.Lock()
		fs.writes = nil
		fs.mu.Unlock()
		want = append(want, run(5, ident.Index(2+i), 1, 1, bytes)...)
		check(t, add(l, 5, HardState{Term: 1, Commit: 1}, want[i:]))
		for _, w := range fs.writes {
			if w.from%vfs.BlockBytes != 0 || w.n%vfs.BlockBytes != 0 || w.from+w.n > l.w.active.size {
				t.Fatalf("entry of %d bytes: %d bytes written at %d", bytes, w.n, w.from)
			}
		}
		if !hasPrefix(readFile(t, fs, logPath(1)), before) {
			t.Fatalf("entry of %d bytes: bytes before it have changed", bytes)
		}
	}
	closeLog(t, l)
	l = openWith(t, o)
	wantEntries(t, l, 5, want)
	closeLog(t, l)
}

func hasPrefix(b, prefix []byte) bool {
	return len(b) >= len(prefix) && bytes.Equal(b[:len(prefix)], prefix)
}

// On a real disk writes bypass the page cache. Reads return the appended entries while the log is
// written and after a start, with and without a seal.
func TestDirectWritesOnARealDisk(t *testing.T) {
	o := testOptions(vfs.Default)
	o.Dir = filepath.Join(t.TempDir(), "log")
	o.FileBytes, o.MaxBytes, o.CacheBytes = 256<<10, 64<<20, 1 // reads come from the files
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(5)}))
	if l.w.active.direct == nil {
		t.Log("no direct writes in the directory of temporary files: the other way is tested")
	}
	var want []Entry
	for start := range 4 {
		for range 100 {
			size := rand.IntN(300)
			if rand.IntN(5) == 0 {
				size = rand.IntN(40_000)
			}
			n := len(want)
			want = append(want, run(5, ident.Index(2+n), 1+rand.IntN(3), 1, size)...)
			check(t, add(l, 5, HardState{Term: 1, Commit: 1}, want[n:]))
			lo := rand.IntN(len(want))
			got, err := l.Replica(5).Entries(ident.Index(2+lo), ident.Index(2+len(want)), 10_000)
			check(t, err)
			check(t, sameEntries(got, want[lo:lo+len(got)]))
		}
		if start%2 == 0 {
			closeLog(t, l)
		} else { // as a crash leaves it: not sealed
			old := l
			defer func() { _ = old.Close() }()
		}
		l = openWith(t, o)
		wantEntries(t, l, 5, want)
	}
	closeLog(t, l)
}

// A file that takes no direct writes is written through the page cache.
func TestDirectWritesRefused(t *testing.T) {
	o := testOptions(vfs.Default)
	o.Dir = filepath.Join(t.TempDir(), "log")
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(5)}))
	f := l.w.active
	odd := vfs.Blocks(2 * vfs.BlockBytes)[1 : 1+vfs.BlockBytes] // not at a block's address
	copy(odd, "odd")
	at := (f.end + (8 << 10)) &^ (vfs.BlockBytes - 1)
	if f.direct == nil {
		t.Skip("this file system takes no direct writes")
	}
	if _, err := f.direct.WriteAt(odd, at); err == nil {
		t.Skip("this file system, as tmpfs, takes direct writes from any address")
	}
	check(t, f.writeBlocks(odd, at))
	if f.direct != nil {
		t.Fatal("direct writes go on after one was refused")
	}
	want := run(5, 2, 3, 1, 2000)
	check(t, add(l, 5, HardState{Term: 1, Commit: 1}, want))
	wantEntries(t, l, 5, want)
	closeLog(t, l)
}

// writesFS records the writes to log files.
type writesFS struct {
	vfs.FS
	mu     sync.Mutex
	writes []write
}

type write struct {
	path    string
	from, n int64
	zero    bool
}

type writesFile struct {
	vfs.File
	fs   *writesFS
	path string
}

func (w *writesFS) OpenReadWrite(name string) (vfs.File, error) {
	f, err := w.FS.OpenReadWrite(name)
	return &writesFile{f, w, name}, err
}

func (f *writesFile) WriteAt(p []byte, off int64) (int, error) {
	f.fs.mu.Lock()
	f.fs.writes = append(f.fs.writes, write{f.path, off, int64(len(p)), len(bytes.TrimRight(p, "\x00")) == 0})
	f.fs.mu.Unlock()
	return f.File.WriteAt(p, off)
}

func (w *writesFS) zeroed() (n int, to int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range w.writes {
		if o.zero {
			n++
			to = max(to, o.from+o.n)
		}
	}
	return n, to
}

// Small batches write into blocks that were zeroed a step ahead, large ones do
// not. Nothing is zeroed behind the file's size or in a file that is used again.
func TestZeroAhead(t *testing.T) {
	fs := &writesFS{FS: vfs.NewCrashableMem()}
	o := testOptions(fs)
	o.FileBytes, o.MaxBytes = 4<<20, 16<<20
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(5)}))
	next := ident.Index(2)
	put := func(bytes int) {
		t.Helper()
		check(t, add(l, 5, HardState{Term: 1, Commit: 1}, run(5, next, 1, 1, bytes)))
		next++
	}
	n, to := fs.zeroed()
	if n != 1 || to < zeroStep || to > zeroStep+64<<10 {
		t.Fatalf("%d writes of zeros up to %d for the first batch", n, to)
	}
	for range 100 {
		put(1000) // 100 kB: within the step
	}
	if again, _ := fs.zeroed(); again != n {
		t.Fatalf("%d writes of zeros for a hundred small batches", again)
	}
	for range 15 {
		put(zeroBelow) // the batch is larger than that: 1 MB, beyond the step
	}
	if again, _ := fs.zeroed(); again != n {
		t.Fatalf("%d writes of zeros for large batches", again)
	}
	put(1000)
	if again, _ := fs.zeroed(); again != n+1 {
		t.Fatalf("%d writes of zeros for a small batch after large ones", again)
	}
	for l.Stats().Rolls < 2 {
		put(50_000)
	}
	if _, to := fs.zeroed(); to > o.FileBytes {
		t.Fatalf("zeros up to %d in a file of %d", to, o.FileBytes)
	}
	for l.Stats().Recycled == 0 {
		fs.mu.Lock()
		fs.writes = nil
		fs.mu.Unlock()
		l.Trim(5, next-2)
		put(50_000)
	}
	if n, _ := fs.zeroed(); n != 0 {
		t.Fatal("zeros in a file that was written before")
	}
	closeLog(t, l)
	l = openWith(t, o)
	if got := l.Replica(5).LastIndex(); got != next-1 {
		t.Fatalf("after opening again the log ends at %d, want %d", got, next-1)
	}
	closeLog(t, l)
}
