package vfs

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// WriteAt behind the end leaves zeros between, and does not move the place of Read and Write.
func TestMemoryFileGrows(t *testing.T) {
	fs := NewCrashableMem()
	f, err := fs.Create("f")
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
	g, err := fs.OpenReadWrite("f")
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
	f, err := NewCrashableMem().Create("f")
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

// model is the simplest disk that can lose power: it copies whole files. Its directories are / and /d.
type model struct {
	names, synced map[string]*modelFile
	rootSynced    bool // the name of /d is durable
}

type modelFile struct{ now, synced []byte }

// link reports whether it was possible.
func (m *model) link(from, to string, replace bool) bool {
	if m.names[from] == nil || (m.names[to] != nil && !replace) {
		return false
	}
	f := m.names[from]
	if replace {
		delete(m.names, from)
	}
	m.names[to] = f
	return true
}

func (m *model) write(name string, data []byte, at int, sync bool) {
	if m.names[name] == nil {
		m.names[name] = &modelFile{}
	}
	f := m.names[name]
	f.now = append(f.now, make([]byte, max(0, at+len(data)-len(f.now)))...)
	copy(f.now[at:], data)
	if sync {
		f.synced = bytes.Clone(f.now)
	}
}

func (m *model) syncDir(dir string) {
	m.rootSynced = m.rootSynced || dir == "/"
	for _, name := range modelNames {
		if path.Dir(name) == dir {
			m.synced[name] = m.names[name]
		}
	}
}

var modelNames = []string{"/a", "/b", "/d/a", "/d/b"}

// The states of a model: as readers see it, and after a power loss in which all or no unsynced data survives.
const running, allSurvives, nothingSurvives = -1, 100, 0

// contents has the form of the function contents.
func (m *model) contents(state int) (all string) {
	for _, name := range modelNames {
		f := m.names[name]
		switch {
		case state == nothingSurvives && path.Dir(name) == "/d" && !m.rootSynced:
			f = nil
		case state == nothingSurvives, state == allSurvives && f == nil: // a removal that is not synced is always lost
			f = m.synced[name]
		}
		var b []byte
		if f != nil {
			b = f.now
		}
		if f != nil && state == nothingSurvives {
			b = f.synced
		}
		all += fmt.Sprintf("%s %v %d %s\n", name, f != nil, len(b), b)
	}
	return all
}

// TestMemoryAgainstModel makes random changes in a MemFS and in a model. Readers must get the same bytes from both,
// also after power losses. Clones keep their bytes when the file system that they come from changes.
func TestMemoryAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fs, m := NewCrashableMem(), &model{names: map[string]*modelFile{}, synced: map[string]*modelFile{}}
		type clone struct {
			fs   *MemFS
			want string
		}
		var clones []clone
		expect := func(err error, possible bool) {
			if (err == nil) != possible {
				t.Fatalf("got %v, but the model says %v", err, possible)
			}
		}
		name := rapid.SampledFrom(modelNames)
		expect(fs.MkdirAll("/d", 0o700), true)
		for range rapid.IntRange(1, 60).Draw(t, "changes") {
			from, to := name.Draw(t, "name"), name.Draw(t, "other name")
			switch rapid.IntRange(0, 9).Draw(t, "change") {
			case 0:
				expect(fs.Rename(from, to), m.link(from, to, true))
			case 1:
				expect(fs.Link(from, to), m.link(from, to, false))
			case 2:
				expect(fs.Remove(from), m.names[from] != nil)
				delete(m.names, from)
			case 3:
				expect(SyncDir(fs, path.Dir(from)), true)
				m.syncDir(path.Dir(from))
			case 4:
				percent := rapid.SampledFrom([]int{nothingSurvives, allSurvives}).Draw(t, "percent")
				cfg := CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(1, 2))}
				clones = append(clones, clone{fs.CrashClone(cfg), m.contents(percent)})
			default:
				data := bytes.Repeat([]byte{rapid.Byte().Draw(t, "byte")},
					rapid.IntRange(0, 3*memBlockBytes).Draw(t, "length"))
				at, sync := rapid.IntRange(0, 4*memBlockBytes).Draw(t, "at"), rapid.Bool().Draw(t, "sync")
				expect(write(fs, from, data, int64(at), sync), true)
				m.write(from, data, at, sync)
			}
		}
		clones = append(clones, clone{fs.CrashClone(CrashCloneCfg{}), m.contents(nothingSurvives)})
		clones = append(clones, clone{fs, m.contents(running)})
		for i, c := range clones {
			if got := contents(t, c.fs, modelNames); got != c.want {
				t.Fatalf("clone %d of %d has %.200q, want %.200q", i, len(clones)-1, got, c.want)
			}
		}
	})
}

// A power loss leaves some of the names that were not synced. The same random numbers leave the same names and blocks.
func TestSomeNamesSurvive(t *testing.T) {
	fs := NewCrashableMem()
	for i := range 100 {
		if err := write(fs, fmt.Sprint(i), bytes.Repeat([]byte{1}, 4*memBlockBytes), 0, false); err != nil {
			t.Fatal(err)
		}
	}
	var sums [2][]byte
	for i := range sums {
		left := fs.CrashClone(CrashCloneCfg{UnsyncedDataPercent: 30, RNG: rand.New(rand.NewPCG(1, 2))})
		if names, err := left.List("/"); err != nil || len(names) < 15 || len(names) > 45 {
			t.Fatalf("%d of 100 names are left: %v", len(names), err)
		}
		h := sha256.New()
		left.HashTo(h)
		sums[i] = h.Sum(nil)
	}
	if !bytes.Equal(sums[0], sums[1]) {
		t.Error("two power losses with the same random numbers differ")
	}
}

func write(fs FS, name string, data []byte, at int64, sync bool) error {
	f, err := fs.OpenReadWrite(name)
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
