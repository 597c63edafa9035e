package raftlog

import (
	"bytes"
	"math"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

const (
	// An entry of a run has runBegin bytes that do not belong into the file, and then runBytes that do.
	runBegin, runBytes = 9, 3*block + 77
	runStart           = 500
)

// runner appends entries to replica 1. Three of them are the smallest run that the log uses.
type runner struct {
	*placer
	entries []Entry
	dones   []<-chan error
	// file has the bytes that apply would write.
	file []byte
}

func withRunner(t *testing.T, test func(r *runner)) {
	t.Helper()
	withPlacer(t, func(o *Options) { o.LeastRun = 3 * runBytes }, func(p *placer) {
		test(&runner{placer: p, file: make([]byte, runStart)})
	})
}

// send appends n entries that follow each other in the file. It does not wait for them.
func (r *runner) send(n int) {
	for range n {
		index, at := ident.Index(2+len(r.entries)), len(r.file)
		data := testkit.Noise(uint64(index), runBegin+runBytes)
		e := Entry{Index: index, Term: 2, Data: data, Summed: runBytes - 21, Sum: crc.Sum(data[runBegin+21:])}
		from, to := (at+61+block-1)/block*block, (at+runBytes)/block*block
		p := Place{
			Index: index, File: fileOf(1), At: int64(from), From: uint32(runBegin + from - at), Size: uint32(to - from),
			Ends: Ends{Begin: runBegin, Stamp: Stamp{1, byte(index)}},
		}
		done := make(chan error, 1)
		r.Append(&Append{
			Replica: 1, HardState: HardState{Term: 2}, Entries: []Entry{e}, Places: []Place{p},
			Done: func(err error) { done <- err }, SyncFailed: func(err error) { r.t.Error(err) },
		})
		r.entries, r.dones = append(r.entries, e), append(r.dones, done)
		r.file = slices.Concat(r.file, p.Ends.Stamp[:], data[runBegin+len(Stamp{}):])
	}
}

// hugeEntry returns an entry that is a run by itself.
func hugeEntry(index ident.Index) Entry {
	data := testkit.Noise(1, 4*runBytes)
	return Entry{Index: index, Term: 2, Data: data, Summed: 4 * runBytes, Sum: crc.Sum(data)}
}

// blockSyncLoop keeps the sync loop busy with another replica.
func (r *runner) blockSyncLoop() (release func()) {
	release = r.hold("sync", "")
	done := false
	r.Append(&Append{Replica: 2, HardState: HardState{Term: 2}, Done: func(error) { done = true }})
	synctest.Wait()
	if done {
		r.t.Fatal("the sync loop does not wait")
	}
	return release
}

func (r *runner) wait() {
	r.t.Helper()
	for _, done := range r.dones {
		check(r.t, <-done)
	}
	r.dones = nil
	r.wantDurable(1, r.entries...)
}

func (r *runner) writes() (n int) {
	for _, op := range r.ops {
		if op.Kind == "write" {
			n++
		}
	}
	return n
}

// wantEnds checks which ends the places promise, with "<" for a head and ">" for a tail, and that a power loss leaves
// these bytes in the file.
func (r *runner) wantEnds(want ...string) {
	r.t.Helper()
	file := testkit.Must(vfs.ReadFile(crash(r.mem, 0, 0), fileOf(1), 1<<30))
	var got []string
	for _, p := range r.Replica(1).Places(0, math.MaxUint64) {
		from, to, ends := p.At, p.end(), ""
		begin := p.At - int64(p.From-runBegin)
		if p.Ends.Head {
			from, ends = begin, "<"
		}
		if p.Ends.Tail {
			to, ends = begin+runBytes, ends+">"
		}
		if int64(len(file)) < to || !bytes.Equal(file[from:to], r.file[from:to]) {
			r.t.Fatalf("the file lacks the bytes %d to %d of entry %d", from, to, p.Index)
		}
		got = append(got, ends)
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("the ends are %q, want %q", got, want)
	}
}

// TestSmallEntriesAloneAreWhole: entries that do not wait together cost no second sync, however many they are.
func TestSmallEntriesAloneAreWhole(t *testing.T) {
	withRunner(t, func(r *runner) {
		releaseBlocks := r.hold("sync", ".seg")
		defer releaseBlocks()
		r.start(2, hugeEntry(2), 1) // they do not wait for this one either
		for range 5 {
			r.send(1)
			r.wait()
		}
		r.wantPlaced(1)
	})
}

// TestRuleO15RunIsOneWrite: entries that wait for the sync loop go to the data loop, which also writes the blocks
// between them. The log does not remember that after a restart.
func TestRuleO15RunIsOneWrite(t *testing.T) {
	withRunner(t, func(r *runner) {
		release := r.blockSyncLoop()
		r.send(3)
		synctest.Wait()
		release()
		r.wait()
		r.wantEnds(">", "<>", "<")
		if n := r.writes(); n != 1 {
			r.t.Errorf("%d writes for one run", n)
		}
		for _, p := range openWith(r.t, placeOptions(crash(r.mem, 0, 0))).Replica(1).Places(0, math.MaxUint64) {
			if p.Ends != (Ends{}) {
				r.t.Errorf("entry %d has the ends %+v after a restart", p.Index, p.Ends)
			}
		}
	})
}

// TestRunsOfOneRound: a gap ends a run, a short run is stored whole, and a long one is written in steps.
func TestRunsOfOneRound(t *testing.T) {
	withRunner(t, func(r *runner) {
		releaseFrames := r.blockSyncLoop()
		release := r.hold("sync", ".seg")
		r.send(3)
		synctest.Wait()
		for _, n := range []int{2, 3, 60} {
			r.file = append(r.file, 0) // a byte of an entry without a place
			r.send(n)
		}
		release()
		releaseFrames()
		r.wait()
		three := []string{">", "<>", "<"}
		r.wantEnds(slices.Concat(three, three, three[:1], slices.Repeat(three[1:2], 58), three[2:])...)
		if n := r.writes(); n != 4 {
			r.t.Errorf("%d writes, want 4", n)
		}
	})
}

// TestRuleO9RunsKeepTheirOrder: the data loop takes back all waiting appends of the replica, but none that it has
// handed on.
func TestRuleO9RunsKeepTheirOrder(t *testing.T) {
	withRunner(t, func(r *runner) {
		release := r.blockSyncLoop()
		r.send(3)
		synctest.Wait()
		r.send(1)
		voted := ident.Index(0)
		r.Append(&Append{
			Replica: 1, HardState: HardState{Term: 2, Vote: 1}, Done: func(error) { voted = r.Replica(1).LastIndex() },
		})
		releaseBlocks := r.hold("sync", ".seg")
		r.send(2)
		synctest.Wait()
		release()
		synctest.Wait()
		if r.Replica(1).LastIndex() != 4 || voted != 0 {
			r.t.Errorf("the log ends at %d, and the vote was done at %d", r.Replica(1).LastIndex(), voted)
		}
		releaseBlocks()
		r.wait()
		r.wantEnds(">", "<>", "<", ">", "<>", "<")
	})
}

// TestRuleO9EarlierAppendStays: an append that waits in front of one that has passed the data loop is not taken back.
func TestRuleO9EarlierAppendStays(t *testing.T) {
	withRunner(t, func(r *runner) {
		release := r.blockSyncLoop()
		r.entries = append(r.entries, large(2, 2), hugeEntry(3))
		r.Append(&Append{Replica: 1, HardState: HardState{Term: 2}, Entries: r.entries[:1]})
		r.start(1, r.entries[1], 1)
		synctest.Wait()
		r.file = make([]byte, 5*block)
		r.send(3)
		synctest.Wait()
		release()
		r.wait()
		r.wantPlaced(1, 3, 4, 5, 6)
	})
}

// TestFailedWriteOfARun: all its entries are stored whole.
func TestFailedWriteOfARun(t *testing.T) {
	withRunner(t, func(r *runner) {
		release := r.blockSyncLoop()
		r.on("write", ".seg", func() error { return syscall.ENOSPC })
		r.send(3)
		synctest.Wait()
		release()
		r.wait()
		r.wantPlaced(1)
	})
}
