package partition

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"chronik/internal/base/replicastate"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
)

// corruption copies the files of a checkpoint into dir with one byte of the first changed.
func corruption(t *testing.T, src vfs.FS, from string, fs vfs.FS, dir string, files []raftgroup.CaptureFile, at int) {
	t.Helper()
	if err := vfs.MkdirAllSync(fs, dir); err != nil {
		t.Fatal(err)
	}
	for k, f := range files {
		b := content(t, src, from, f)
		if k == 0 && at >= 0 {
			b[at] ^= 1
		}
		if err := vfs.WriteFileSync(fs, dir+"/"+f.Name, b); err != nil {
			t.Fatal(err)
		}
	}
}

// someBytes has a byte of each field of a batch's header, and of its records.
var someBytes = []int{0, 7, 8, 11, 12, 15, 16, 17, 20, 21, 22, 23, 26, 30, 40, 50, 56, 60, 100}

// TestReadingCorruptionIsReported: a reader never gets corrupt bytes, and the engine gets a report.
func TestReadingCorruptionIsReported(t *testing.T) {
	fs := vfs.NewCrashableMem()
	whole := open(t, fs, "p", nil, nil)
	r := &fakeReplica{sm: whole, alive: 3}
	r.lead(1)
	for i := range 5 {
		mustAppend(t, New(r, whole), plain(t, 3, int64(i)))
	}
	blob, files := takeCheckpoint(t, whole)
	reads := map[string]int{}
	for name, read := range map[string]func(*Partition) error{
		"read":   func(p *Partition) error { _, err := p.Read(0, 1<<20); return err },
		"digest": func(p *Partition) error { _, err := p.Digest(t.Context(), -1, -1); return err },
		"scrub": func(p *Partition) error {
			return p.Scrub(t.Context(), func(context.Context, int) error { return nil })
		},
	} {
		for _, at := range someBytes {
			dir := fmt.Sprintf("corrupt-%s-%d", name, at)
			corruption(t, fs, "p", fs, dir, files, at)
			opened, err := Opener{}.Open(fs, dir, blob, files)
			if errors.Is(fromSegment(err), raftgroup.ErrCorrupt) {
				continue // found before a read
			}
			if err != nil {
				t.Fatal(err)
			}
			sm := opened.(*StateMachine)
			r := &fakeReplica{sm: sm, alive: 3}
			r.lead(1)
			reads[name]++
			if err := read(New(r, sm)); !errors.Is(err, ErrStorage) || !errors.Is(err, raftgroup.ErrCorrupt) {
				t.Errorf("%s, byte %d: %v", name, at, err)
			}
			if !errors.Is(r.corruption, raftgroup.ErrCorrupt) {
				t.Errorf("%s, byte %d: the engine heard %v", name, at, r.corruption)
			}
			if err := sm.Close(); err != nil {
				t.Error(err)
			}
		}
	}
	if reads["read"] < 5 || reads["digest"] < 5 || reads["scrub"] < 5 {
		t.Errorf("so few of %d corrupt bytes were left for readers: %v", len(someBytes), reads)
	}
	if err := whole.Close(); err != nil {
		t.Error(err)
	}
}

// TestLostSectorIsReported: the engine gets a report if the device cannot read a record any more.
func TestLostSectorIsReported(t *testing.T) {
	lost := false
	sm := open(t, testkit.Watch(vfs.NewCrashableMem(), func(op testkit.Op) error {
		if lost && op.Kind == testkit.OpReadAt {
			return syscall.EIO
		}
		return nil
	}), "p", nil, nil)
	r := &fakeReplica{sm: sm, alive: 3}
	r.lead(1)
	p := New(r, sm)
	mustAppend(t, p, plain(t, 3, 1))
	lost = true
	if _, err := p.Read(0, 1000); !errors.Is(err, ErrStorage) || r.corruption == nil {
		t.Errorf("%v, the engine heard %v", err, r.corruption)
	}
	if err := sm.Close(); err != nil {
		t.Error(err)
	}
}

// TestVerifyStaged: a received snapshot is refused if the sender's files were corrupt already.
func TestVerifyStaged(t *testing.T) {
	fs := vfs.NewCrashableMem()
	p, r := newPartition(t)
	for i := range 5 {
		mustAppend(t, p, plain(t, 3, int64(i)))
	}
	blob, files := takeCheckpoint(t, r.sm)
	for _, at := range append([]int{-1, int(files[0].Size) - 1}, someBytes...) {
		dir := fmt.Sprintf("staged%d", at)
		corruption(t, r.sm.fs, "p", fs, dir, files, at)
		err := VerifyStaged(t.Context(), fs, raftgroup.Staged{Dir: dir, Blob: blob, Files: files})
		if at < 0 && err != nil {
			t.Errorf("intact: %v", err)
		}
		if at >= 0 && !errors.Is(err, raftgroup.ErrCorrupt) {
			t.Errorf("byte %d changed: %v", at, err)
		}
	}
}

// A write that fails for an unreadable block waits for the repair. Any other failure halts the replica.
func TestApplyWaitsForAnUnreadableBlock(t *testing.T) {
	for _, readsFail := range []bool{true, false} {
		fails := false
		fs := testkit.Watch(vfs.NewCrashableMem(), func(op testkit.Op) error {
			if fails && (op.Kind == testkit.OpWriteAt || (readsFail && op.Kind == testkit.OpReadAt)) {
				return syscall.EIO
			}
			return nil
		})
		sm := open(t, fs, "p", nil, nil)
		entries := []raftgroup.Entry{{Index: 10, Term: 1, Data: encodeEntry(KindBatch, 1000, plain(t, 1, 1000))}}
		testkit.Must(sm.Apply(entries))

		fails = true
		if _, err := sm.Apply(entries); err == nil || errors.Is(err, replicastate.ErrAwaitsRepair) != readsFail {
			t.Errorf("reads fail: %t; %v", readsFail, err)
		}
	}
}
