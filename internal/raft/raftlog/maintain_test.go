package raftlog

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

func isCompacted(err error) bool { return errors.Is(err, ErrCompacted) }

// Correctness rule 7: everything live of a quiet replica survives the files it was first
// written to: creation, hard state, base by trim, install, entries, node record.
func TestQuietReplicasAreRelocated(t *testing.T) {
	mem := vfs.NewCrashableMem()
	o := testOptions(mem)
	o.MaxBytes = 4 * testFile
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(1), voter(2), voter(3), {Replica: 4, Group: 8}, voter(5)}))
	trimmed := run(2, 2, 20, 3, 50)
	check(t, add(l, 2, HardState{3, 2, 15}, trimmed))
	l.Trim(2, 11)
	in := &Install{Index: 90, Term: 4, Generation: 7, Info: []byte("cs")}
	installed := run(3, 91, 2, 4, 50)
	check(t, appendWait(l, &Append{Replica: 3, HardState: HardState{4, 3, 90}, Install: in, Entries: installed}))
	done := make(chan error, 1)
	l.PutNode([]byte("node"), func(err error) { done <- err })
	check(t, <-done)
	fill(t, l, 5, 10)
	s := settled(t, l)
	if s.TotalBytes > o.MaxBytes || s.RelocatedFrames == 0 || s.Recycled == 0 {
		t.Fatalf("%+v", s)
	}
	if _, err := mem.Stat(logPath(1)); err == nil {
		t.Fatal("file 1 is still there")
	}
	for i := range 2 {
		if i == 1 {
			o.FS = crash(mem, 0, 1)
			l = openWith(t, o)
		}
		if q := l.Recovery().Quarantined; len(q) > 0 {
			t.Fatalf("%+v", q)
		}
		if string(l.NodeBlob()) != "node" || len(l.Creations()) != 5 {
			t.Fatal("node record or creations lost")
		}
		if v := l.Replica(1); v.FirstIndex() != 2 || v.HardState() != (HardState{1, 0, 1}) ||
			string(v.Creation().Info) != "info 1" {
			t.Fatal("replica 1", v.FirstIndex(), v.HardState())
		}
		if v := l.Replica(2); v.FirstIndex() != 12 || v.HardState() != (HardState{3, 2, 15}) {
			t.Fatal("replica 2", v.FirstIndex(), v.HardState())
		}
		wantEntries(t, l, 2, trimmed[10:])
		if v := l.Replica(3); v.FirstIndex() != 91 || v.Install() == nil || v.Install().Generation != 7 ||
			v.HardState() != (HardState{4, 3, 90}) {
			t.Fatal("replica 3", v.FirstIndex(), v.Install(), v.HardState())
		}
		wantEntries(t, l, 3, installed)
		if v := l.Replica(4); v.FirstIndex() != 1 || v.HardState() != (HardState{}) {
			t.Fatal("replica 4", v.FirstIndex(), v.HardState())
		}
	}
	// They are replicas like any other.
	check(t, add(l, 2, HardState{5, 2, 15}, run(2, 18, 3, 5, 50)))
	wantEntries(t, l, 2, append(trimmed[10:16:16], run(2, 18, 3, 5, 50)...))
}

// The log asks for trims when much of the oldest file is live. It names the replicas that hold the file,
// and shrinks as soon as they trim, without any further append. Correctness rule 11.
func TestPressure(t *testing.T) {
	mem := vfs.NewCrashableMem()
	o := testOptions(mem)
	l := openWith(t, o)
	asked := make(chan []Holder, 100)
	l.OnPressure(func(rs []Holder, _ bool) { asked <- slices.Clone(rs) })
	check(t, l.Create([]Creation{voter(4), voter(5), voter(6)}))
	for i := ident.Index(0); len(asked) == 0; i++ {
		if s := settled(t, l); s.TotalBytes > o.MaxBytes/2+testFile {
			t.Fatalf("not asked: %+v", s)
		}
		check(t, add(l, 5, HardState{1, 0, 1 + i}, run(5, 2+i, 1, 1, 2000)))
		check(t, add(l, 6, HardState{1, 0, 1 + i}, run(6, 2+i, 1, 1, 1000)))
	}
	got := <-asked
	if len(got) != 3 || got[0] != (Holder{Replica: 4}) || got[1].Replica != 5 || got[2].Replica != 6 {
		t.Fatalf("asked %v", got)
	}
	if upTo := got[1].UpTo; upTo < 5 || upTo > l.Replica(5).LastIndex() {
		t.Fatalf("asked %v", got)
	}
	before := l.Stats()
	freed := make(chan struct{}, 100)
	invariant.SetPointHook(func(p string) {
		if p == "raftlog/free-durable" {
			freed <- struct{}{}
		}
	})
	defer invariant.SetPointHook(nil)
	l.Trim(5, l.Replica(5).HardState().Commit)
	l.Trim(6, l.Replica(6).HardState().Commit)
	<-freed // the trims wake the log; it then relocates replica 4 and frees files
	check(t, l.Close())
	if s := l.Stats(); s.Files >= before.Files || s.LiveBytes > before.LiveBytes/4 || s.Spare == 0 {
		t.Fatalf("before %+v, now %+v", before, s)
	}
	l = openWith(t, o)
	if v := l.Replica(4); v == nil || v.FirstIndex() != 2 {
		t.Fatal("replica 4 lost")
	}
}

// The relocation of entries of nearly half a file frees nothing, so it must not take the place of the trims.
func TestLargeEntriesAreNotRelocatedForEver(t *testing.T) {
	l := open(t, vfs.NewCrashableMem())
	check(t, l.Create([]Creation{voter(5)}))
	var isUrgent atomic.Bool
	l.OnPressure(func(_ []Holder, urgent bool) { isUrgent.CompareAndSwap(false, urgent) })
	for i := ident.Index(0); !isUrgent.Load(); i++ {
		if s := settled(t, l); s.TotalBytes > testMaxBytes+2*testFile {
			t.Fatalf("no urgent trim was asked for: %+v", s)
		}
		check(t, add(l, 5, HardState{1, 0, 1 + i}, run(5, 2+i, 1, 1, testFile/2-3000)))
	}
	l.Trim(5, l.Replica(5).LastIndex())
}

// A replica that never trims, idle or quarantined, and fills the oldest file keeps
// the files behind it from being freed only until the log nears its limit.
func TestDenseOldestFileIsRelocated(t *testing.T) {
	l := open(t, vfs.NewCrashableMem())
	check(t, l.Create([]Creation{voter(1), voter(2)}))
	kept := run(1, 2, 40, 1, 1000) // 40 KB of the first file
	check(t, add(l, 1, HardState{1, 0, 1}, kept))
	next := ident.Index(2)
	for range 2000 {
		check(t, add(l, 2, HardState{1, 0, next - 1}, run(2, next, 1, 1, 1000)))
		l.Trim(2, next-2)
		next++
	}
	if s := settled(t, l); s.TotalBytes > testMaxBytes {
		t.Fatalf("the log takes %d bytes of at most %d, live are %d", s.TotalBytes, testMaxBytes, s.LiveBytes)
	}
	wantEntries(t, l, 1, kept)
}

// Many short runs of the process leave many short files; they are freed again
// when they are too many, though nothing is appended.
func TestRestartsDoNotPileUpFiles(t *testing.T) {
	mem := vfs.NewCrashableMem()
	o := testOptions(mem)
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(5)}))
	want := run(5, 2, 60, 1, 100)
	for i := range want {
		check(t, add(l, 5, HardState{1, 0, 1}, want[i:i+1]))
		if i%3 == 0 {
			closeLog(t, l)
		} else {
			o.FS = crash(o.FS.(*vfs.MemFS), 0, 1)
		}
		l = openWith(t, o)
		if s := l.Stats(); s.TotalBytes > o.MaxBytes {
			t.Fatalf("restart %d: %+v", i, s)
		}
		wantEntries(t, l, 5, want[:i+1])
	}
	for range 20 { // restarts without a write leave nothing
		closeLog(t, l)
		l = openWith(t, o)
	}
	if s := l.Stats(); s.TotalBytes > o.MaxBytes {
		t.Fatalf("%+v", s)
	}
}

// Corruption found in an open log is reported at once, and does not lower the last index,
// because raft has acknowledged the entries up to it.
func TestCorruptionFoundKeepsTheLastIndex(t *testing.T) {
	for _, entry := range []int{1, 2, 5} { // the first one of five, one between, the last
		mem := vfs.NewCrashableMem()
		o := testOptions(mem)
		o.MaxBytes = 4 * testFile
		l := openWith(t, o)
		told := make(chan ident.ReplicaID, 10)
		l.OnCorruption(func(id ident.ReplicaID, _ error) { told <- id })
		check(t, l.Create([]Creation{voter(5), voter(6)}))
		for i := range ident.Index(5) {
			check(t, add(l, 6, HardState{1, 0, 1}, run(6, 2+i, 1, 1, 2*vfs.BlockBytes)))
		}
		check(t, add(l, 5, HardState{1, 0, 1}, run(5, 2, 1, 1, vfs.BlockBytes)))
		flip(t, mem, logPath(1), frameOffsets(t, readFile(t, mem, logPath(1)))[1+entry]+150)
		fill(t, l, 5, 8)
		if id := <-told; id != 6 || len(told) > 0 || !errors.Is(l.Corruption(6), ErrCorrupt) || l.Corruption(5) != nil {
			t.Fatalf("told of %d, corruption %v", id, l.Corruption(6))
		}
		v := l.Replica(6)
		if got := v.LastIndex(); got != 6 {
			t.Fatalf("entry %d: the last index is %d", entry, got)
		}
		if _, err := v.Term(1 + ident.Index(entry)); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("entry %d: %v", entry, err)
		}
		if err := add(l, 6, HardState{1, 0, 1}, run(6, 7, 1, 1, 10)); !errors.Is(err, ErrQuarantined) {
			t.Fatal(err)
		}
		closeLog(t, l)
	}
}

// flip changes a byte on the disk.
func flip(t testing.TB, fs vfs.FS, name string, at int64) {
	t.Helper()
	b := readFile(t, fs, name)
	f, err := fs.OpenReadWrite(name)
	check(t, err)
	_, err = f.WriteAt([]byte{b[at] ^ 1}, at)
	check(t, err)
	check(t, f.Sync())
	check(t, f.Close())
}

// An entry that has become unreadable does not pin its file for ever: its replica is
// quarantined, durably, and the others go on.
func TestUnreadableEntryIsQuarantinedByRelocation(t *testing.T) {
	mem := vfs.NewCrashableMem()
	o := testOptions(mem)
	o.MaxBytes = 4 * testFile
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(5), voter(6)}))
	for i := range ident.Index(5) {
		check(t, add(l, 6, HardState{1, 0, 1}, run(6, 2+i, 1, 1, 100)))
	}
	// The block of the entry is finished: while it is not, it is written again from memory.
	check(t, add(l, 5, HardState{1, 0, 1}, run(5, 2, 1, 1, 2*vfs.BlockBytes)))
	off := frameOffsets(t, readFile(t, mem, logPath(1)))[4]
	flip(t, mem, logPath(1), off+150)
	fill(t, l, 5, 8)
	if err := add(l, 6, HardState{1, 0, 1}, nil); !errors.Is(err, ErrQuarantined) {
		t.Fatal(err)
	}
	o.FS = crash(mem, 0, 1)
	l = openWith(t, o)
	if q := l.Recovery().Quarantined; len(q) != 1 || q[0].Replica != 6 {
		t.Fatalf("%+v", q)
	}
	if s := l.Stats(); s.TotalBytes > o.MaxBytes {
		t.Fatalf("%+v", s)
	}
	// The readable entries are still there and can be saved.
	es, err := l.Replica(6).Entries(5, 7, 1000)
	check(t, err)
	check(t, sameEntries(es, run(6, 5, 2, 1, 100)))
	if _, err := l.Replica(6).Entries(4, 5, 1000); !errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	check(t, l.Remove(6))
}

// TestFreeSpace: if the disk is full, the log shrinks to one file and one for reuse, although it is far from its limit.
// Without that, each restart would take another file from the disk.
func TestFreeSpace(t *testing.T) {
	mem := vfs.NewCrashableMem()
	o := testOptions(mem)
	o.MaxBytes = 1 << 30
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(5)}))
	want := run(5, 2, 3, 1, 1000)
	for i := range want {
		check(t, add(l, 5, HardState{1, 0, 1}, want[i:i+1]))
		closeLog(t, l)
		l = openWith(t, o)
	}
	check(t, l.Create([]Creation{voter(6)})) // begins another file
	if s := settled(t, l); s.Files != len(want)+1 {
		t.Fatalf("%+v: this proves nothing", s)
	}
	l.FreeSpace()
	for range 2 * len(want) { // each pass frees the oldest file at most
		settled(t, l)
	}
	if s := settled(t, l); s.Files != 1 || s.Spare != 1 || s.TotalBytes != 2*testFile {
		t.Errorf("%+v", s)
	}
	names, err := vfs.List(mem, testDir)
	if err != nil || len(names) != 2+len(progressNames) {
		t.Errorf("%v, %v", names, err)
	}
	closeLog(t, l)
	wantEntries(t, openWith(t, o), 5, want)
}

// slowReads is a disk on which each read takes the time of a step.
type slowReads struct{ vfs.FS }

type slowReadsFile struct{ vfs.File }

func (fs slowReads) OpenReadWrite(name string) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name)
	return slowReadsFile{f}, err
}

func (f slowReadsFile) ReadAt(b []byte, off int64) (int, error) {
	time.Sleep(relocateTime)
	return f.File.ReadAt(b, off)
}

// An append waits for one read of a relocation. Only a log that is nearly full takes longer steps.
func TestRelocationYieldsToAppends(t *testing.T) {
	const frames = 50
	for size, yields := range map[int]bool{500: true, 20_000: false} {
		synctest.Test(t, func(t *testing.T) {
			l := open(t, slowReads{vfs.NewCrashableMem()})
			check(t, l.Create([]Creation{voter(5), voter(6)}))
			quiet := run(5, 2, frames, 2, 20)
			for i := range quiet {
				check(t, add(l, 5, HardState{2, 0, 1}, quiet[i:i+1]))
			}

			var longest time.Duration
			var most int64
			for i := ident.Index(2); int(i)*size < 2*testMaxBytes; i++ {
				began := time.Now()
				check(t, add(l, 6, HardState{2, 0, i}, run(6, i, 1, 2, size)))
				longest, most = max(longest, time.Since(began)), max(most, l.Stats().TotalBytes)
				l.Trim(6, i)
			}
			if longest == 0 || (longest <= 2*relocateTime) != yields || most > testMaxBytes {
				t.Errorf("entries of %d bytes: an append has waited for %v, and the log had %d bytes", size, longest, most)
			}
			wantEntries(t, l, 5, quiet)
		})
	}
}

// A high limit costs no space while little of the log is live, and no replica has to trim for that.
func TestSparseLogStaysShort(t *testing.T) {
	o := testOptions(vfs.NewCrashableMem())
	o.MaxBytes, o.shortBytes = 1000*testFile, 6*testFile
	l := openWith(t, o)
	l.OnPressure(func([]Holder, bool) { t.Error("the log asks for trims") })
	check(t, l.Create([]Creation{voter(1), voter(2)}))
	idle := run(1, 2, 10, 1, 2000)
	check(t, add(l, 1, HardState{1, 0, 1}, idle))

	fill(t, l, 2, 40)
	if s := settled(t, l); s.TotalBytes > 8*testFile {
		t.Errorf("the log has %d files and %d spare ones", s.Files, s.Spare)
	}

	// Each start begins a file.
	for range 20 {
		closeLog(t, l)
		l = openWith(t, o)
		check(t, add(l, 1, HardState{1, 0, 1}, nil))
	}
	if s := settled(t, l); s.TotalBytes > 8*testFile {
		t.Errorf("after restarts, the log has %d files and %d spare ones", s.Files, s.Spare)
	}
	wantEntries(t, l, 1, idle)
}

func TestLongLogOfLiveEntriesIsNotRelocated(t *testing.T) {
	o := testOptions(vfs.NewCrashableMem())
	o.MaxBytes, o.shortBytes = 1000*testFile, 6*testFile
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(1), voter(2)}))
	for i := range ident.Index(20) {
		check(t, add(l, 1, HardState{1, 0, 1}, run(1, 2+i, 1, 1, testFile/4)))
		fill(t, l, 2, 1)
	}
	if s := settled(t, l); s.RelocatedFrames > 0 || s.Files < 20 {
		t.Errorf("%d frames were relocated, and %d files are left", s.RelocatedFrames, s.Files)
	}
}

// After an upgrade or a downgrade, the limit differs from the one with which the log was written.
func TestLogOpensWithAnotherLimit(t *testing.T) {
	o := testOptions(vfs.NewCrashableMem())
	var want []Entry
	for round, files := range []int64{8, 100, 8} {
		o.MaxBytes = files * testFile
		l := openWith(t, o)
		if round == 0 {
			check(t, l.Create([]Creation{voter(1)}))
		}
		wantEntries(t, l, 1, want)

		for range files {
			more := run(1, ident.Index(2+len(want)), 1, 1, testFile/3)
			check(t, add(l, 1, HardState{1, 0, 1}, more))
			want = append(want, more...)
		}
		if round == 2 {
			l.Trim(1, ident.Index(1+len(want)))
			fill(t, l, 1, 2)
			if s := settled(t, l); s.TotalBytes > o.MaxBytes {
				t.Errorf("the log has %d files and %d spare ones", s.Files, s.Spare)
			}
		}
		closeLog(t, l)
	}
}
