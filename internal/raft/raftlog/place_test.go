package raftlog

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

const (
	block = vfs.BlockBytes
	// largeBytes is the size of a large entry: 100 bytes, two blocks, and 200 bytes.
	largeBytes = 100 + 2*block + 200
)

// placer is a log with the replicas 1 to 20. Each has an empty file, of which not even the name is durable.
type placer struct {
	*Log
	t   *testing.T
	mem *vfs.MemFS

	mu     sync.Mutex
	before func(testkit.Op) error
	ops    []testkit.Op // on the files of replicas
	failed []error      // of SyncFailed
}

func fileOf(id ident.ReplicaID) string { return fmt.Sprintf("/replicas/%d/g1/0.seg", id) }

func placeOptions(fs vfs.FS) Options {
	o := testOptions(fs)
	o.WriteOnce, o.CacheBytes = true, 1
	return o
}

func withPlacer(t *testing.T, tune func(*Options), test func(p *placer)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := &placer{t: t, mem: vfs.NewCrashableMem()}
		o := placeOptions(testkit.Watched{FS: p.mem, Before: p.see})
		if tune != nil {
			tune(&o)
		}
		p.Log = openWith(t, o)
		var cs []Creation
		for id := ident.ReplicaID(1); id <= 20; id++ {
			cs = append(cs, voter(id))
			check(t, p.mem.MkdirAll(p.mem.PathDir(fileOf(id)), 0o755))
			check(t, testkit.Must(p.mem.Create(fileOf(id))).Close())
		}
		check(t, p.Create(cs))
		test(p)
	})
}

func (p *placer) see(op testkit.Op) error {
	p.mu.Lock()
	if strings.HasSuffix(op.Path, ".seg") && op.Kind != testkit.OpStat {
		p.ops = append(p.ops, op)
	}
	before := p.before
	p.mu.Unlock()
	if before == nil {
		return nil
	}
	return before(op)
}

// on has fn decide about the next call of a kind for a file with the suffix.
func (p *placer) on(kind, suffix string, fn func() error) {
	var used atomic.Bool
	p.mu.Lock()
	defer p.mu.Unlock()
	p.before = func(op testkit.Op) error {
		if op.Kind != kind || !strings.HasSuffix(op.Path, suffix) || used.Swap(true) {
			return nil
		}
		return fn()
	}
}

// hold stops the next call of a kind until release.
func (p *placer) hold(kind, suffix string) (release func()) {
	gate := make(chan struct{})
	p.on(kind, suffix, func() error { <-gate; return nil })
	return sync.OnceFunc(func() { close(gate) })
}

func large(index ident.Index, term ident.Term) Entry {
	data := testkit.Noise(uint64(index)<<8+uint64(term), largeBytes)
	return Entry{Index: index, Term: term, Data: data, Summed: largeBytes - 50, Sum: crc.Sum(data[50:])}
}

// start appends a large entry whose place is at a block of the replica's file.
func (p *placer) start(id ident.ReplicaID, e Entry, at int64) <-chan error {
	done := make(chan error, 1)
	p.Append(&Append{
		Replica: id, HardState: HardState{Term: e.Term}, Entries: []Entry{e}, Done: func(err error) { done <- err },
		Places: []Place{{Index: e.Index, File: fileOf(id), At: at * block, From: 100, Size: 2 * block}},
		SyncFailed: func(err error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.failed = append(p.failed, err)
		},
	})
	return done
}

// place appends n large entries of term 2 to replica 1, from index 2 on.
func (p *placer) place(n int) (es []Entry) {
	p.t.Helper()
	for i := range n {
		es = append(es, large(ident.Index(2+i), 2))
		check(p.t, <-p.start(1, es[i], int64(1+3*i)))
	}
	return es
}

func (p *placer) wantPlaced(id ident.ReplicaID, want ...ident.Index) {
	p.t.Helper()
	var got []ident.Index
	for _, place := range p.Replica(id).Places(0, math.MaxUint64) {
		got = append(got, place.Index)
	}
	if !slices.Equal(got, want) {
		p.t.Fatalf("replica %d: the entries %v have places, want %v", id, got, want)
	}
}

// wantDurable checks the entries in the log, and after a power loss.
func (p *placer) wantDurable(id ident.ReplicaID, want ...Entry) {
	p.t.Helper()
	wantEntries(p.t, p.Log, id, want)
	wantEntries(p.t, openWith(p.t, placeOptions(crash(p.mem, 0, 0))), id, want)
}

func (p *placer) overwrite(id ident.ReplicaID, at int64) {
	f := testkit.Must(p.mem.OpenReadWrite(fileOf(id)))
	testkit.Must(f.WriteAt([]byte("other bytes"), at*block))
	check(p.t, errors.Join(f.Sync(), f.Close()))
}

func (p *placer) makeWhole(id ident.ReplicaID, from ident.Index) error {
	done := make(chan error, 1)
	p.Replica(id).MakeWhole(from, func(err error) { done <- err })
	return <-done
}

// TestRuleO1BlocksBeforeTheFrame: while the blocks are not durable, no frame refers to them, also if the log syncs for
// another replica.
func TestRuleO1BlocksBeforeTheFrame(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		release := p.hold("sync", ".seg")
		defer release()
		done := p.start(1, large(2, 2), 1)
		check(p.t, add(p.Log, 2, HardState{Term: 2}, run(2, 2, 1, 2, 10)))
		synctest.Wait()
		if len(done) > 0 {
			p.t.Fatal("the append is done before the sync of its blocks")
		}
		p.wantDurable(1)
		release()
		check(p.t, <-done)
		p.wantPlaced(1, 2)
		p.wantDurable(1, large(2, 2))
		if s := settled(p.t, p.Log); s.PlacedBytes != 2*block || s.PlacedSyncs != 1 || s.Bytes > block {
			p.t.Errorf("the blocks were not written once: %+v", s)
		}
	})
}

// TestRuleO2MakeWhole: afterwards the places may be overwritten, also that of an append that was in flight.
func TestRuleO2MakeWhole(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		es := append(p.place(4), large(6, 2))
		release := p.hold("sync", ".seg")
		p.start(1, es[4], 13)
		go func() { synctest.Wait(); release() }()
		check(p.t, p.makeWhole(1, 3))
		p.wantPlaced(1, 2)
		for at := int64(4); at <= 13; at += 3 {
			p.overwrite(1, at)
		}
		p.wantDurable(1, es...)
		if n := p.Stats().MisplacedBytes; n != 4*2*block {
			p.t.Errorf("%d bytes were written again", n)
		}
	})
}

// TestRuleO3PlacesAscend: the places of truncated entries are taken until the truncation is durable.
func TestRuleO3PlacesAscend(t *testing.T) {
	for _, inFlight := range []bool{false, true} {
		withPlacer(t, nil, func(p *placer) {
			first := p.place(1)[0]
			release := func() {}
			if inFlight {
				release = p.hold("sync", newSuffix) // the name under which the active file was opened
			}
			defer release()
			p.start(1, large(3, 2), 4)
			synctest.Wait()
			done := p.start(1, large(3, 3), 5)
			synctest.Wait()
			if inFlight { // the first of the two frames may be on the disk
				wantEntries(p.t, openWith(p.t, placeOptions(crash(p.mem, 100, 0))), 1, []Entry{first, large(3, 2)})
			}
			release()
			check(p.t, <-done)
			p.wantPlaced(1, 2)
			check(p.t, <-p.start(1, large(4, 3), 4))
			p.wantPlaced(1, 2, 4)
			p.wantDurable(1, first, large(3, 3), large(4, 3))
		})
	}
}

// TestRuleO5OwnHandle: the data loop syncs the handle with which it wrote, and creates no file.
func TestRuleO5OwnHandle(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		p.place(1)
		var kinds []string
		for _, op := range p.ops {
			kinds = append(kinds, op.Kind)
		}
		if want := []string{"open", "write", "sync", "close"}; !slices.Equal(kinds, want) {
			p.t.Errorf("the file got %v, want %v", kinds, want)
		}
		check(p.t, p.mem.Remove(fileOf(2)))
		check(p.t, <-p.start(2, large(2, 2), 1))
		if _, err := p.mem.Stat(fileOf(2)); err == nil {
			p.t.Error("the missing file was created")
		}
		p.wantDurable(2, large(2, 2))
	})
}

// TestRuleO6NamesAreDurable: no checkpoint has synced the file's directory, or one above it.
func TestRuleO6NamesAreDurable(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		es := p.place(2)
		p.wantPlaced(1, 2, 3)
		p.wantDurable(1, es...)
	})
}

// TestRuleO9AppendsKeepTheirOrder: a vote and the removal wait for the large append before them.
func TestRuleO9AppendsKeepTheirOrder(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		release := p.hold("sync", ".seg")
		defer release()
		first := p.start(1, large(2, 2), 1)
		later := make(chan error, 2)
		p.Append(&Append{Replica: 1, HardState: HardState{Term: 3, Vote: 7}, Done: func(err error) { later <- err }})
		go func() { later <- p.Remove(1) }()
		synctest.Wait()
		if len(later) > 0 {
			p.t.Fatal("a later record has overtaken the append")
		}
		release()
		check(p.t, errors.Join(<-first, <-later, <-later))
	})
}

// TestRuleO10EntriesCountWhole: the log has as many files and bytes as with whole entries.
func TestRuleO10EntriesCountWhole(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		p.place(20)
		const whole = 20 * (largeBytes + entryHeaderBytes)
		if s := settled(p.t, p.Log); s.TotalBytes < whole || s.LiveBytes < whole {
			p.t.Errorf("%d bytes of entries: %+v", whole, s)
		}
		for _, l := range []*Log{p.Log, openWith(p.t, placeOptions(crash(p.mem, 0, 0)))} {
			v := l.Replica(1)
			if es := testkit.Must(v.Entries(2, 22, 3*largeBytes)); v.Bytes() != whole || len(es) != 2 {
				p.t.Errorf("the replica has %d bytes, and a read has %d entries", v.Bytes(), len(es))
			}
		}
	})
}

// TestRuleO11EntriesLeaveWhole: also from sealed files, and after their file of the log was relocated.
func TestRuleO11EntriesLeaveWhole(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		es := p.place(1)
		for i := ident.Index(2); settled(p.t, p.Log).Recycled == 0; i++ {
			check(p.t, add(p.Log, 2, HardState{Term: 2}, run(2, i, 1, 2, 10<<10)))
			p.Trim(2, i)
			p.FreeSpace()
			if i > 200 {
				p.t.Fatal("the oldest file was not freed")
			}
		}
		p.wantPlaced(1, 2)
		p.wantDurable(1, es...)
		closeLog(p.t, p.Log)
		wantEntries(p.t, openWith(p.t, placeOptions(p.mem)), 1, es)
	})
}

// TestRuleO12ReaderAsksAgain: the place is overwritten or deleted while a reader is on its way to it.
func TestRuleO12ReaderAsksAgain(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		es := p.place(2)
		p.on("read", ".seg", func() error {
			check(p.t, p.makeWhole(1, 2))
			p.overwrite(1, 1)
			return nil
		})
		wantEntries(p.t, p.Log, 1, es)

		check(p.t, <-p.start(2, large(2, 2), 1))
		p.on("open", ".seg", func() error {
			p.Trim(2, 2)
			return p.mem.Remove(fileOf(2))
		})
		_, err := p.Replica(2).Entries(2, 3, 1)
		testkit.WantErr(p.t, err, ErrCompacted)
	})
}

// TestCorruptBlocks: the error names the file and the cause.
func TestCorruptBlocks(t *testing.T) {
	for want, corruption := range map[string]func(p *placer){
		"wrong checksum":      func(p *placer) { p.overwrite(1, 2) },
		"the file is missing": func(p *placer) { check(p.t, p.mem.Remove(fileOf(1))) },
		"the file ends":       func(p *placer) { testkit.Must(p.mem.Create(fileOf(1))) },
	} {
		withPlacer(t, nil, func(p *placer) {
			p.place(1)
			corruption(p)
			_, err := p.Replica(1).Entries(2, 3, 1)
			if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), fileOf(1)+" at byte 4096") ||
				!strings.Contains(err.Error(), want) {
				p.t.Errorf("%s: %v", want, err)
			}
			testkit.WantErr(p.t, p.makeWhole(1, 2), ErrCorrupt)
			check(p.t, p.Corruption(1)) // a peer may have the entry
		})
	}
}

// TestWrongSumIsNotPlaced: the log checks an entry with a place like all others.
func TestWrongSumIsNotPlaced(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		e := large(2, 2)
		e.Data[block]++
		testkit.WantErr(p.t, <-p.start(1, e, 1), ErrCorrupt)
		if slices.ContainsFunc(p.ops, func(op testkit.Op) bool { return op.Kind == "write" }) {
			p.t.Errorf("the file got %v", p.ops)
		}
	})
}

// TestFailedWriteOfBlocks: the log gets the entry whole, and the next one gets its place again.
func TestFailedWriteOfBlocks(t *testing.T) {
	for kind, err := range map[string]error{"open": syscall.EMFILE, "write": syscall.ENOSPC} {
		withPlacer(t, nil, func(p *placer) {
			p.on(kind, ".seg", func() error { return err })
			es := p.place(2)
			p.wantPlaced(1, 3)
			p.wantDurable(1, es...)
			if len(p.failed) > 0 {
				p.t.Errorf("%s: %v", kind, p.failed)
			}
		})
	}
}

// TestFailedSyncOfBlocks: the file is never synced again. The log and the other replicas go on.
func TestFailedSyncOfBlocks(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		p.on("sync", ".seg", func() error { return syscall.EIO })
		es := p.place(3)
		p.wantPlaced(1)
		p.wantDurable(1, es...)
		if len(p.failed) != 1 || !errors.Is(p.failed[0], syscall.EIO) || len(p.ops) != 4 {
			p.t.Errorf("failures %v, the file got %v", p.failed, p.ops)
		}
		check(p.t, <-p.start(2, large(2, 2), 1))
		p.wantPlaced(2, 2)
	})
}

// TestCrowdedDisk: blocks do not take the log's reserve, and neither do entries that are made whole.
func TestCrowdedDisk(t *testing.T) {
	var crowded atomic.Bool
	withPlacer(t, func(o *Options) { o.Crowded = crowded.Load }, func(p *placer) {
		p.place(1)
		crowded.Store(true)
		check(p.t, <-p.start(1, large(3, 2), 4))
		testkit.WantErr(p.t, p.makeWhole(1, 2), syscall.ENOSPC)
		p.wantPlaced(1, 2)
		crowded.Store(false)
		check(p.t, p.makeWhole(1, 2))
		p.wantPlaced(1)
	})
}

// TestRoundTakesTheLargest: entries that wait for the same round count together, and few files are synced.
func TestRoundTakesTheLargest(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		release := p.hold("sync", ".seg")
		p.start(1, large(2, 2), 1)
		synctest.Wait()
		for id := ident.ReplicaID(2); id <= 20; id++ {
			p.start(id, large(2, 2), 1)
		}
		p.start(20, large(3, 2), 4)
		release()
		synctest.Wait()
		p.wantPlaced(20, 2, 3)
		p.wantPlaced(19)
		p.wantDurable(19, large(2, 2))
		if n := p.Stats().PlacedSyncs; n != 1+maxRoundFiles {
			p.t.Errorf("%d syncs", n)
		}
	})
}

// TestLastIn: a file is needed until the trim is durable. An install and a removal end the need, too.
func TestLastIn(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		p.place(2)
		v := p.Replica(1)
		p.Trim(1, 3)
		if last := v.LastIn(fileOf(1)); last != 3 || v.LastIn(fileOf(2)) != 0 {
			p.t.Errorf("before the trim is durable: entry %d", last)
		}
		done := make(chan error, 1)
		v.Sync(func(err error) { done <- err })
		check(p.t, <-done)
		check(p.t, <-p.start(2, large(2, 2), 1))
		check(p.t, appendWait(p.Log, &Append{Replica: 2, Install: &Install{Index: 9, Term: 2, Generation: 2}}))
		for _, l := range []*Log{p.Log, openWith(p.t, placeOptions(crash(p.mem, 0, 0)))} {
			if a, b := l.Replica(1).LastIn(fileOf(1)), l.Replica(2).LastIn(fileOf(2)); a != 0 || b != 0 {
				p.t.Errorf("after a trim: entry %d; after an install: entry %d", a, b)
			}
		}
	})
}

// TestCloseWaitsForBlocks: appends that are in the data loop are not lost.
func TestCloseWaitsForBlocks(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		release := p.hold("sync", ".seg")
		done := p.start(1, large(2, 2), 1)
		go func() { synctest.Wait(); release() }()
		closeLog(p.t, p.Log)
		check(p.t, <-done)
		wantEntries(p.t, openWith(p.t, placeOptions(crash(p.mem, 0, 0))), 1, []Entry{large(2, 2)})
	})
}

// A log that no longer places blocks still reads and relocates its references.
func TestReferencesOutlastWriteOnce(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		es := p.place(20)
		disk := crash(p.mem, 0, 0)
		l := openWith(p.t, testOptions(disk))
		l.UseParity()
		synctest.Wait()
		closeLog(p.t, l)
		if numbers, _, err := listFiles(disk, testDir); err != nil || numbers[0] == 1 {
			p.t.Errorf("the log has the files %v: %v", numbers, err)
		}
		wantEntries(p.t, openWith(p.t, testOptions(disk)), 1, es)
	})
}

func TestDumpShowsReferences(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		p.place(1)
		var out strings.Builder
		check(p.t, Dump(p.mem, testDir+"/"+fileName(1, logSuffix), &out))
		for _, want := range []string{
			" version 3\n",
			`blocks of entry 2: 8192 bytes at 4096 of "replicas/1/g1/0.seg"`,
		} {
			if !strings.Contains(out.String(), want) {
				p.t.Errorf("no %q in\n%s", want, out.String())
			}
		}
	})
}

// TestBadReferences: a frame with a right checksum and a wrong reference is not decoded.
func TestBadReferences(t *testing.T) {
	for name, change := range map[string]func(*reference){
		"none":          func(*reference) {},
		"no entry":      func(r *reference) { r.Index = 3 },
		"no bytes":      func(r *reference) { r.Size, r.summed = 0, 15 },
		"negative":      func(r *reference) { r.At = -block },
		"huge":          func(r *reference) { r.Size, r.summed = 1<<30, 1<<30+10 },
		"behind":        func(r *reference) { r.From = 21 },
		"not summed":    func(r *reference) { r.summed = block },
		"summed before": func(r *reference) { r.summed = 2 * block },
		"other place":   func(r *reference) { r.File = "../0.seg" },
	} {
		ref := reference{Place{Index: 2, File: "0.seg", At: block, From: 10, Size: block}, block + 15, 1}
		change(&ref)
		f := frame{
			kind: kindRelocate, lsn: 1, replica: 1, first: 2, n: 1, lastTerm: 2,
			entries: run(1, 2, 1, 2, 20), stored: true,
		}
		f.refer([]reference{ref})
		f.size = frameSize(f.bodyBytes())
		if _, err := decodeFrame(appendFrame(nil, &f, fuzzEpoch, nil), fuzzEpoch, true); (err == nil) != (name == "none") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
