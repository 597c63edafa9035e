package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"
)

// WriteAt behind the end leaves zeros between, and does not move the place of Read and Write.
func TestMemoryFileGrows(t *testing.T) {
	fs := NewCrashableMem()
	f, err := fs.Create("f", CategoryNode)
	if err != nil {
		t.Fatal(err)
	}
	write := func(n int, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(n, err)
		}
	}
	write(f.Write([]byte("ab")))
	write(f.WriteAt([]byte("xy"), 6))
	write(f.Write([]byte("cd")))
	write(f.WriteAt([]byte("B"), 1)) // within the file
	g, err := fs.OpenReadWrite("f", CategoryNode)
	if err != nil {
		t.Fatal(err)
	}
	write(g.WriteAt([]byte("z"), 9))
	got, err := io.ReadAll(g)
	if want := []byte("aBcd\x00\x00xy\x00z"); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("got %q, %v, want %q", got, err, want)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
}

// The file grows in one step, not byte by byte.
func TestMemoryFileGrowsAtOnce(t *testing.T) {
	f, err := NewCrashableMem().Create("f", CategoryNode)
	if err != nil {
		t.Fatal(err)
	}
	const step = 16 << 20
	end := int64(0)
	allocs := testing.AllocsPerRun(1, func() {
		end += step
		if _, err := f.WriteAt([]byte{1}, end); err != nil {
			t.Fatal(err)
		}
	})
	if allocs > 20 {
		t.Fatalf("%v allocations to grow by %d bytes", allocs, step)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestMemoryAgainstPebble makes random changes in this file system and in pebble's, which copies whole files. Readers
// must get the same bytes from both, also after power losses. Clones keep their bytes when the file system that they
// come from changes.
func TestMemoryAgainstPebble(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ours, theirs := NewCrashableMem(), vfs.NewCrashableMem()
		type clone struct {
			fs   *MemFS
			want string
		}
		var clones []clone
		both := func(do func(fs FS) error) {
			if got, want := do(ours), do(theirs); (got == nil) != (want == nil) {
				t.Fatalf("got %v, want %v", got, want)
			}
		}
		names := []string{"/a", "/b", "/d/a", "/d/b"}
		name := rapid.SampledFrom(names)
		both(func(fs FS) error { return fs.MkdirAll("/d", 0o700) })
		for range rapid.IntRange(1, 30).Draw(t, "changes") {
			from, to := name.Draw(t, "name"), name.Draw(t, "other name")
			switch rapid.IntRange(0, 9).Draw(t, "change") {
			case 0:
				both(func(fs FS) error { return fs.Rename(from, to) })
			case 1:
				both(func(fs FS) error { return fs.Link(from, to) })
			case 2:
				both(func(fs FS) error { return fs.Remove(from) })
			case 3:
				both(func(fs FS) error { return SyncDir(fs, path.Dir(from)) })
			case 4:
				percent := rapid.SampledFrom([]int{0, 100}).Draw(t, "percent")
				cfg := CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(1, 2))}
				clones = append(clones, clone{ours.CrashClone(cfg), contents(t, theirs.CrashClone(cfg), names)})
			default:
				data := bytes.Repeat([]byte{rapid.Byte().Draw(t, "byte")},
					rapid.IntRange(0, 3*memBlockBytes).Draw(t, "length"))
				at, sync := rapid.Int64Range(0, 4*memBlockBytes).Draw(t, "at"), rapid.Bool().Draw(t, "sync")
				both(func(fs FS) error { return write(fs, from, data, at, sync) })
			}
		}
		clones = append(clones, clone{ours, contents(t, theirs, names)})
		for i, c := range clones {
			if got := contents(t, c.fs, names); got != c.want {
				t.Fatalf("clone %d of %d has %.200q, want %.200q", i, len(clones)-1, got, c.want)
			}
		}
	})
}

func write(fs FS, name string, data []byte, at int64, sync bool) error {
	f, err := fs.OpenReadWrite(name, CategoryNode)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(bytes.Clone(data), at)
	if sync {
		err = errors.Join(err, f.Sync())
	}
	return errors.Join(err, f.Close())
}

// contents returns the bytes of the files that exist.
func contents(t *rapid.T, fs FS, names []string) string {
	all := ""
	for _, name := range names {
		b, err := ReadFile(fs, name, 1<<20)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		all += fmt.Sprintf("%s %v %d %s\n", name, err == nil, len(b), b)
	}
	return all
}

// TestHalfSurvives: of the blocks that were not synced, a power loss leaves some as they were at the last sync, and
// some as they are.
func TestHalfSurvives(t *testing.T) {
	const blocks = 100
	fs := NewCrashableMem()
	if err := errors.Join(write(fs, "f", bytes.Repeat([]byte("old "), blocks*memBlockBytes/4), 0, true),
		SyncDir(fs, "/")); err != nil {
		t.Fatal(err)
	}
	if err := write(fs, "f", bytes.Repeat([]byte("new "), blocks*memBlockBytes/4), 0, false); err != nil {
		t.Fatal(err)
	}
	b, err := ReadFile(fs.CrashClone(CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(1, 2))}), "f",
		1<<20)
	if err != nil || len(b) != blocks*memBlockBytes {
		t.Fatal(len(b), err)
	}
	count := map[string]int{}
	for block := range slices.Chunk(b, memBlockBytes) {
		if !bytes.Equal(block, bytes.Repeat(block[:4], memBlockBytes/4)) {
			t.Fatal("a block is torn")
		}
		count[string(block[:4])]++
	}
	if count["old "] < 20 || count["new "] < 20 || len(count) != 2 {
		t.Errorf("%v", count)
	}
}
