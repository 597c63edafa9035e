package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// These tests lose writes that were not synced.

// Without fdatasync a power loss loses an acknowledged append. The
// other tests would fail like this if the sync were missing.
func TestSyncIsWhatMakesAppendsDurable(t *testing.T) {
	for _, lie := range []bool{false, true} {
		mem := vfs.NewCrashableMem()
		fs := &syncFS{FS: mem}
		l := open(t, fs)
		check(t, l.Create([]Creation{voter(5)}))
		fs.set(func() { fs.lie = lie })
		want := run(5, 2, 3, 1, 100)
		before := fs.syncs
		check(t, add(l, 5, HardState{2, 3, 2}, want))
		if fs.syncs != before+1 {
			t.Fatalf("%d syncs for one append", fs.syncs-before)
		}
		v := open(t, crash(mem, 0, 1)).Replica(5)
		if lost := v.LastIndex() == 1 && v.HardState().Term == 1; lost != lie {
			t.Fatalf("sync swallowed: %v, append lost: %v", lie, lost)
		}
	}
}

// Correctness rules 5 and 6: whichever blocks of an unsynced batch reach the disk, entries
// and hard state of a frame appear together, a prefix of the frames appears, and nothing is
// quarantined, also where valid frames follow a torn one. Correctness rule 6.
func TestAnySubsetOfBlocksIsTorn(t *testing.T) {
	mem := vfs.NewCrashableMem()
	fs := &syncFS{FS: mem}
	l := open(t, fs)
	check(t, l.Create([]Creation{voter(5), voter(6)}))
	check(t, add(l, 5, HardState{2, 0, 1}, run(5, 2, 2, 2, 1500)))
	done := make(chan error, 4)
	// While one sync is held, three appends gather: they are one batch.
	gate, entered := make(chan struct{}), make(chan struct{})
	fs.set(func() { fs.gate, fs.entered = gate, entered })
	l.Append(&Append{Replica: 6, HardState: HardState{1, 0, 1}, Done: func(err error) { done <- err }})
	<-entered
	base := bytes.TrimRight(readFile(t, mem, logPath(1)), "\x00") // durable before the three are written
	fs.set(func() { fs.gate, fs.entered = nil, nil })
	for i := range 3 {
		id := ident.ReplicaID(5 + i%2)
		first := ident.Index(4)
		if id == 6 {
			first = 2
		}
		if i == 2 {
			first = 6
		}
		l.Append(&Append{
			Replica: id, HardState: HardState{Term: 3, Commit: ident.Index(i)},
			Entries: run(id, first, 2, 3, 3500), Done: func(err error) { done <- err },
		})
	}
	gate <- struct{}{}
	for range 4 {
		check(t, <-done)
	}
	full := readWritten(t, mem, logPath(1))
	const block = 4096
	firstBlock := len(base) / block
	blocks := (len(full)+block-1)/block - firstBlock
	if blocks < 5 {
		t.Fatalf("only %d blocks", blocks)
	}
	states := make(map[string]int)
	for set := range 1 << blocks {
		b := make([]byte, len(full))
		copy(b, base)
		for i := range blocks {
			if set&(1<<i) != 0 {
				from := (firstBlock + i) * block
				copy(b[from:min(from+block, len(b))], full[from:])
			}
		}
		l := open(t, disk(t, map[string][]byte{logPath(1): b}))
		if q := l.Recovery().Quarantined; len(q) > 0 {
			t.Fatalf("blocks %b: quarantined %+v", set, q)
		}
		a, c := l.Replica(5), l.Replica(6)
		states[fmt.Sprint(a.LastIndex(), a.HardState(), c.LastIndex(), c.HardState())]++
		closeLog(t, l)
	}
	want := []string{
		"3 {2 0 1} 1 {1 0 1}",
		"5 {3 0 0} 1 {1 0 1}",
		"5 {3 0 0} 3 {3 0 1}",
		"7 {3 0 2} 3 {3 0 1}",
	}
	if len(states) != len(want) {
		t.Fatalf("states %v", states)
	}
	for _, s := range want {
		if states[s] == 0 {
			t.Errorf("state %s missing in %v", s, states)
		}
	}
}

// After a torn end was dropped, the log continues in a new file. The dropped frames do
// not come back, neither as data nor as corruption, however often that happens. Correctness rule 6.
func TestDroppedStaysDropped(t *testing.T) {
	mem := vfs.NewCrashableMem()
	o := testOptions(mem)
	o.MaxBytes *= 4 // all files stay
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(5)}))
	var want []Entry
	for round := range 6 {
		next := ident.Index(2 + len(want))
		es := run(5, next, 2, ident.Term(round+2), 500)
		want = append(want, es...)
		check(t, add(l, 5, HardState{Term: ident.Term(round + 2), Commit: 1}, es))
		// A batch of two frames, the first of which does not reach the disk.
		b := bytes.TrimRight(readFile(t, mem, logPath(uint64(round+1))), "\x00")
		lsn := l.DurableLSN()
		check(t, add(l, 5, HardState{Term: 50, Commit: 1}, run(5, next+2, 1, 50, 5000)))
		check(t, add(l, 5, HardState{Term: 60, Commit: 1}, run(5, next+3, 1, 60, 300)))
		full := readWritten(t, mem, logPath(uint64(round+1)))
		offs := frameOffsets(t, full)
		last, lost := offs[len(offs)-2], offs[len(offs)-3]
		copy(full[lost:last], make([]byte, last-lost))
		// The last frame, as if written in the same batch: it vouches for no more than lsn.
		setDurable(full[last:], lsn)
		copy(full[:len(b)], b)
		files := map[string][]byte{logPath(uint64(round + 1)): full}
		for i := range uint64(round) {
			files[logPath(i+1)] = readFile(t, mem, logPath(i+1))
		}
		mem = disk(t, files)
		o.FS = mem
		l = openWith(t, o)
		r := l.Recovery()
		if r.TornFile != logPath(uint64(round+1)) || r.TornAt != lost || r.TornFrames != 1 || r.LastLSN != lsn {
			t.Fatalf("round %d: recovery %+v, want torn at %d, LSN %d", round, r, lost, lsn)
		}
		wantEntries(t, l, 5, want)
	}
	check(t, add(l, 5, HardState{Term: 70, Commit: 1}, nil))
	if got := l.DurableLSN(); got <= l.Recovery().LastLSN+1 {
		t.Fatalf("LSN %d must lie above all that was seen", got)
	}
}

// A killed process leaves a batch in the page cache. The next one reads it and builds on it; so
// it must be durable before anything that follows.
func TestWhatRecoveryReadIsSynced(t *testing.T) {
	mem := vfs.NewCrashableMem()
	gate, entered := make(chan struct{}), make(chan struct{})
	fs := &syncFS{FS: mem}
	killed := open(t, fs)
	check(t, killed.Create([]Creation{voter(5)}))
	fs.set(func() { fs.gate, fs.entered = gate, entered })
	defer func() {
		fs.set(func() { fs.gate = nil })
		gate <- struct{}{}
	}()
	want := run(5, 2, 2, 1, 100)
	killed.Append(&Append{Replica: 5, HardState: HardState{1, 0, 1}, Entries: want})
	<-entered // written, not synced
	l := open(t, mem)
	wantEntries(t, l, 5, want)
	check(t, add(l, 5, HardState{2, 0, 1}, run(5, 4, 1, 2, 100)))
	l = open(t, crash(mem, 0, 1))
	if q := l.Recovery().Quarantined; len(q) > 0 {
		t.Fatalf("%+v", q)
	}
	wantEntries(t, l, 5, append(want, run(5, 4, 1, 2, 100)...))
}

// A file that was about to be freed and is back under both names after a crash is the log's.
func TestFreedFileUnderBothNames(t *testing.T) {
	file, _ := corruptLog(t)
	fs := disk(t, map[string][]byte{logPath(1): file, testDir + "/00000001.free": file, testDir + "/00000007.new": nil})
	l := open(t, fs)
	if q := l.Recovery().Quarantined; len(q) > 0 || l.Replica(5).LastIndex() != 4 {
		t.Fatalf("%+v", q)
	}
	if s := l.Stats(); s.Spare != 0 {
		t.Fatalf("%+v", s)
	}
	names, err := vfs.List(fs, testDir)
	check(t, err)
	if len(names) != 1+len(progressNames) {
		t.Fatal(names)
	}
}

// A process that ends between the rename of an emptied file and the sync of the directory leaves a
// name that the disk does not have: the next one may use the file only once it does.
func TestSpareIsDurableBeforeItIsUsed(t *testing.T) {
	mem := vfs.NewCrashableMem()
	fs := &syncFS{FS: mem}
	var left *vfs.MemFS
	invariant.SetPointHook(func(p string) {
		switch p {
		case "raftlog/free-renamed": // the first process ends here
			fs.set(func() { fs.dirErr = errors.New("killed") })
		case "raftlog/file-header-synced": // the power goes here, under the second
			left = crash(mem, 0, 1)
		}
	})
	defer invariant.SetPointHook(nil)
	l := open(t, fs)
	check(t, l.Create([]Creation{voter(1)}))
	for next := ident.Index(2); l.Stats().Files < 5; next++ {
		check(t, add(l, 1, HardState{1, 0, 1}, run(1, next, 1, 1, 4000)))
	}
	l.Trim(1, 20)                           // empties the first file alone
	_ = add(l, 1, HardState{1, 0, 20}, nil) // the trim goes with it, if it was not seen before
	<-l.Failed()
	_ = l.Close()
	l = open(t, mem)
	check(t, add(l, 1, HardState{1, 0, 20}, nil))
	closeLog(t, l)
	if s := l.Stats(); s.Recycled != 1 {
		t.Fatalf("the emptied file was not used again: %+v", s)
	}
	closeLog(t, open(t, left))
}
