package raftlog

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

const (
	progressPath = testDir + "/progress"
	copyPath     = progressPath + ".copy"
)

func replace(t testing.TB, mem *vfs.MemFS, path string, b []byte) {
	t.Helper()
	check(t, vfs.WriteFileSync(mem, path, slices.Clone(b)))
}

func (s *striped) openWithPeers(mem *vfs.MemFS) {
	o := withPeers(stripedOptions(mem))
	o.OnCorruption = func(error) { s.reports++ }
	s.mem, s.Log = mem, openWith(s.t, o)
}

// Rules Y1 and Y3. Each replica has the doubt of its own term, also one whose creation is lost.
func TestLostEndIsNoticed(t *testing.T) {
	for name, lose := range map[string]func(s *striped, mem *vfs.MemFS, older []byte){
		"older": func(s *striped, mem *vfs.MemFS, older []byte) { replace(s.t, mem, logPath(3), older) },
		"zeroed": func(s *striped, mem *vfs.MemFS, _ []byte) {
			replace(s.t, mem, logPath(3), append(readFile(s.t, mem, logPath(3))[:dataOffset], make([]byte, 1<<16)...))
		},
		"empty":   func(s *striped, mem *vfs.MemFS, _ []byte) { replace(s.t, mem, logPath(3), nil) },
		"removed": func(s *striped, mem *vfs.MemFS, _ []byte) { check(s.t, mem.Remove(logPath(3))) },
	} {
		t.Run(name, func(t *testing.T) {
			withStripes(t, func(s *striped) {
				s.write(5, 100)
				s.openWithPeers(crash(s.mem, 0, 0))
				s.write(5, 5000)
				older := readFile(s.t, s.mem, logPath(3))
				check(s.t, s.Create([]Creation{voter(4)}))
				check(s.t, add(s.Log, 4, HardState{1_000_000, 0, 1}, nil))
				s.write(6, 5000, 5000, 5000, 5000)
				durable, mem := s.DurableLSN(), crash(s.mem, 0, 0)
				lose(s, mem, older)

				s.openWithPeers(mem)
				if r := s.Recovery(); !errors.Is(r.Loss, ErrCorrupt) || r.LastLSN != durable {
					s.t.Fatalf("%+v, and %d was durable", r, durable)
				}
				check(s.t, s.Create([]Creation{voter(4), voter(7)}))
				check(s.t, add(s.Log, 5, HardState{4, 0, 1}, run(5, 3, 1, 3, 10)))
				check(s.t, add(s.Log, 6, HardState{6, 0, 1}, run(6, 2, 1, 6, 10)))

				s.openWithPeers(crash(s.mem, 0, 0))
				got := [...]ident.Term{s.Replica(4).Doubt(), s.Replica(5).Doubt(), s.Replica(6).Doubt(), s.Replica(7).Doubt()}
				if r := s.Recovery(); r.Loss != nil || r.LastLSN <= durable || got != [...]ident.Term{1_000_000, 3, 0, 0} {
					s.t.Errorf("the second start has the doubts %v: %+v", got, r)
				}
			})
		})
	}
}

// Rule Y2: the evidence of a vote is durable at once. That of an entry survives kill -9 at once, and a power cut soon.
func TestWhenProgressIsDurable(t *testing.T) {
	for i, tc := range []struct {
		hs        HardState
		percent   int
		after     time.Duration
		isNoticed bool
	}{
		{hs: HardState{3, 0, 1}, isNoticed: true},
		{hs: HardState{2, 6, 1}, isNoticed: true},
		{hs: HardState{2, 0, 1}, percent: 100, isNoticed: true},
		{hs: HardState{2, 0, 1}, after: progressEvery, isNoticed: true},
		{hs: HardState{2, 0, 1}, after: progressEvery - 1},
	} {
		withStripes(t, func(s *striped) {
			check(s.t, add(s.Log, 5, HardState{2, 0, 1}, nil))
			time.Sleep(time.Second)
			older := s.file()
			check(s.t, add(s.Log, 5, tc.hs, run(5, 2, 1, 2, 100)))
			time.Sleep(tc.after)
			synctest.Wait()

			mem := crash(s.mem, tc.percent, 0)
			check(s.t, mem.Remove([]string{progressPath, copyPath}[i%2]))
			replace(s.t, mem, logPath(2), older)
			s.openWithPeers(mem)
			if loss := s.Recovery().Loss; (loss != nil) != tc.isNoticed {
				s.t.Errorf("%+v: %v", tc, loss)
			}
		})
	}
}

// Either file is enough, and so is one intact copy of each sector.
func TestCorruptProgress(t *testing.T) {
	withStripes(t, func(s *striped) {
		s.write(5, 100)
		intact := crash(s.mem, 0, 0)
		const removed, whole = -1, leastSectors * sectorBytes
		without := func(first, second int) *vfs.MemFS {
			mem := crash(intact, 0, 0)
			for path, at := range map[string]int{progressPath: first, copyPath: second} {
				if b := readFile(s.t, mem, path); at == removed {
					check(s.t, mem.Remove(path))
				} else {
					clear(b[at:min(whole, at+blockSize)])
					replace(s.t, mem, path, b)
				}
			}
			return mem
		}

		for _, at := range [][2]int{{removed, whole}, {whole, removed}, {0, whole}, {0, blockSize}} {
			s.reports = 0
			s.openWithPeers(without(at[0], at[1]))
			stored := testkit.Must(readProgress(&s.opts))
			if s.Recovery().Loss != nil || s.reports != 1 || stored.flaw != nil || stored.get(5).term != 2 {
				s.t.Errorf("holes at %d: %+v, %d reports, and then %v", at, s.Recovery(), s.reports, stored.flaw)
			}
		}

		_, err := Open(withPeers(stripedOptions(without(0, removed))))
		testkit.WantErr(s.t, err, ErrCorrupt)
		s.open(without(0, 0))
		if s.Recovery().Loss == nil || s.Replica(5).Doubt() != 2 {
			s.t.Errorf("without peers: %+v", s.Recovery())
		}
	})
}

// A crash comes between the two files while the table grows.
func TestUnevenProgress(t *testing.T) {
	withStripes(t, func(s *striped) {
		s.write(5, 100)
		small := readFile(s.t, s.mem, copyPath)
		check(s.t, s.onSyncLoop(func() error { s.w.progress.grow(); s.renewProgress(); return nil }))
		mem := crash(s.mem, 0, 0)
		replace(s.t, mem, copyPath, small)

		s.openWithPeers(mem)
		if size := len(readFile(s.t, mem, copyPath)); s.reports > 0 || size != 2*len(small) {
			s.t.Errorf("%d reports, and the copy has %d bytes", s.reports, size)
		}
	})
}

type failingSync struct{ vfs.File }

func (failingSync) SyncData() error { return syscall.EIO }

func TestFailedSyncOfTheProgressEndsTheLog(t *testing.T) {
	withStripes(t, func(s *striped) {
		check(s.t, add(s.Log, 5, HardState{2, 0, 1}, nil))
		time.Sleep(time.Second)
		check(s.t, s.onSyncLoop(func() error {
			p := &s.w.progress
			p.turn <- struct{}{}
			p.files[1] = failingSync{p.files[1]}
			<-p.turn
			return nil
		}))
		check(s.t, add(s.Log, 5, HardState{2, 0, 1}, run(5, 2, 1, 2, 100)))
		time.Sleep(2 * progressEvery)
		testkit.WantErr(s.t, s.Err(), syscall.EIO)
	})
}

func TestCloseSavesRemovedFiles(t *testing.T) {
	withStripes(t, func(s *striped) {
		s.write(5, 5000, 5000)
		s.openWithPeers(crash(s.mem, 0, 0)) // without UseParity, only Close retires a file
		s.write(5, 100)
		check(s.t, s.mem.RemoveAll(testDir))
		check(s.t, s.CheckNames())
		closeLog(s.t, s.Log)

		s.openWithPeers(crash(s.mem, 0, 0))
		check(s.t, errors.Join(s.Recovery().Loss, shows(s.Log, s.want, nil)))
	})
}

// Release 0.9 neither writes the progress nor removes it. It may have freed files, and raised terms.
func TestProgressAfterAnOlderRelease(t *testing.T) {
	for _, hasProgress := range []bool{false, true} {
		withStripes(t, func(s *striped) {
			check(s.t, s.onSyncLoop(func() error { s.w.progress.oldest = 1; s.renewProgress(); return nil }))
			old := readFile(s.t, s.mem, progressPath)
			s.write(5, 5000, 5000)
			h, b := s.w.active.fileHeader, s.file()
			h.flags = 0
			copy(b, h.encode())
			copy(b[headerCopyOffset:], h.encode())
			files := map[string][]byte{logPath(2): b}
			if hasProgress {
				files[progressPath] = old // a crash has come before the copy
			}

			s.openWithPeers(disk(s.t, files))
			check(s.t, errors.Join(s.Recovery().Loss, shows(s.Log, s.want, nil)))
			if p := testkit.Must(readProgress(&s.opts)); p.lsn != s.DurableLSN() || p.get(5).term != 3 || s.reports > 0 {
				s.t.Errorf("%+v", p)
			}
		})
	}
}

func TestProgressGrowsAndReusesItsSlots(t *testing.T) {
	const slots = leastSectors * sectorSlots
	o := withPeers(testOptions(vfs.NewCrashableMem()))
	o.MaxBytes = 1 << 30
	l := openWith(t, o)
	for id := ident.ReplicaID(1); id <= 2*slots+100; id++ {
		check(t, l.Create([]Creation{voter(id)}))
		check(t, add(l, id, HardState{ident.Term(id + 1), 0, 1}, nil))
		if id%2 == 0 {
			check(t, l.Remove(id))
		}
	}

	o.FS = crash(o.FS.(*vfs.MemFS), 0, 0)
	p := testkit.Must(readProgress(&o))
	for id := ident.ReplicaID(1); id <= 2*slots+100; id += 2 {
		if p.flaw != nil || len(p.slots) != 2*slots || p.get(id).term != ident.Term(id+1) {
			t.Fatalf("replica %d of %d has %+v: %v", id, len(p.slots), p.get(id), p.flaw)
		}
	}
}

func FuzzDecodeSector(f *testing.F) {
	testkit.AddCorpus(f)
	b := make([]byte, sectorBytes)
	(&sector{count: blockSectors, serial: 1, slots: [sectorSlots]slot{{5, 3, 2}}}).encode(b, testDirID)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := decodeSector(b, testDirID)
		if err != nil {
			return
		}
		again := make([]byte, sectorBytes)
		s.encode(again, testDirID)
		if got, err := decodeSector(again, testDirID); err != nil || got != s {
			t.Fatalf("%+v becomes %+v: %v", s, got, err)
		}
	})
}

func TestScrubWritesTheProgressAgain(t *testing.T) {
	for name, spoil := range map[string]func(s *striped, older []byte){
		"removed":  func(s *striped, _ []byte) { check(s.t, s.mem.Remove(progressPath)) },
		"replaced": func(s *striped, older []byte) { replace(s.t, s.mem, copyPath, older) },
		"stale": func(s *striped, older []byte) {
			f := testkit.Must(s.mem.OpenReadWrite(copyPath))
			testkit.Must(f.WriteAt(older, 0))
			check(s.t, f.Close())
		},
	} {
		withStripes(t, func(s *striped) {
			older := readFile(s.t, s.mem, progressPath)
			s.write(5, 100)
			spoil(s, older)
			check(s.t, s.Scrub(context.Background(), func(context.Context, int) error { return nil }))
			s.write(5, 100)
			o := stripedOptions(crash(s.mem, 0, 0))
			if p := testkit.Must(readProgress(&o)); p.flaw != nil || p.lsn != s.DurableLSN() || s.reports != 1 {
				s.t.Errorf("%s: %+v, after %d reports", name, p, s.reports)
			}
		})
	}
}

// leaders writes the history of a follower whose leaders replace each other's entries. It returns the term before each
// entry that the log has ever had, by its index and term, and the last log.
func (s *striped) leaders(rng *rand.Rand) (before map[[2]uint64]ident.Term, log []Entry) {
	before, hs := map[[2]uint64]ident.Term{}, HardState{Term: 1, Commit: 1}
	for range 40 {
		if rng.IntN(5) == 0 {
			hs.Term++
			log = log[:int(hs.Commit)-1+rng.IntN(len(log)+2-int(hs.Commit))]
		}
		es := run(5, ident.Index(len(log)+2), 1+rng.IntN(2), hs.Term, 3000)
		for _, e := range es {
			key := [2]uint64{uint64(e.Index), uint64(e.Term)}
			before[key] = 1
			if len(log) > 0 {
				before[key] = log[len(log)-1].Term
			}
			log = append(log, e)
		}
		hs.Commit = min(hs.Commit+ident.Index(rng.IntN(3)), es[len(es)-1].Index)
		check(s.t, add(s.Log, 5, hs, es))
	}
	return before, log
}

// isLogOfALeader checks Raft's log matching, and that the entries which count as committed are those of the last log.
func isLogOfALeader(v *View, before map[[2]uint64]ident.Term, last []Entry) error {
	for i := ident.Index(2); i <= v.LastIndex(); i++ {
		term, prev := testkit.Must(v.Term(i)), testkit.Must(v.Term(i-1))
		if before[[2]uint64{uint64(i), uint64(term)}] != prev {
			return fmt.Errorf("entry %d of term %d follows one of term %d", i, term, prev)
		}
		if i <= v.HardState().Commit && last[i-2].Term != term {
			return fmt.Errorf("entry %d of term %d counts as committed", i, term)
		}
		es, err := v.Entries(i, i+1, 0)
		if _, isLost := errors.AsType[*LostError](err); !isLost {
			if err := errors.Join(err, sameEntries(es, run(5, i, 1, term, 3000))); err != nil {
				return err
			}
		}
	}
	return nil
}

// Rule Y4, also after a power cut at each step of the first start.
func TestHoleLeavesTheLogOfSomeLeader(t *testing.T) {
	var whole, cut int
	for seed := range uint64(60) {
		withStripes(t, func(s *striped) {
			rng := rand.New(rand.NewPCG(seed, 0))
			before, last := s.leaders(rng)
			number := 3 + uint64(rng.IntN(2))
			mem, path := crash(s.mem, 100, 0), logPath(number)
			if b := readFile(s.t, mem, path); seed%4 == 0 {
				check(s.t, errors.Join(mem.Remove(path), vfs.SyncDir(mem, testDir)))
			} else {
				replace(s.t, mem, path, b[:dataOffset+rng.IntN(len(b)/2)])
				next := readFile(s.t, mem, logPath(number+1))
				clear(next[closingOffset:block]) // as in a file that release 0.10 has begun
				replace(s.t, mem, logPath(number+1), next)
			}

			var disks []*vfs.MemFS
			invariant.SetPointHook(func(string) { disks = append(disks, crash(mem, 50, seed)) })
			s.openWithPeers(mem)
			invariant.SetPointHook(nil)
			if s.Recovery().Loss == nil || len(disks) < 5 {
				s.t.Fatalf("seed %d: %+v, in %d steps", seed, s.Recovery(), len(disks))
			}
			if int(s.Replica(5).LastIndex()) == len(last)+1 {
				whole++
			} else {
				cut++
			}

			for i, mem := range append(disks, crash(mem, 0, 0)) {
				s.openWithPeers(mem)
				err := errors.Join(s.Corruption(5), isLogOfALeader(s.Replica(5), before, last))
				if doubt := s.Replica(5).Doubt(); err != nil || doubt != last[len(last)-1].Term {
					s.t.Fatalf("seed %d, step %d: doubt %d: %v", seed, i, doubt, err)
				}
				closeLog(s.t, s.Log)
			}
		})
	}
	if whole == 0 || cut == 0 {
		t.Errorf("%d logs keep their last entry, and %d do not", whole, cut)
	}
}

// A node without peers would lose the entries for good, so its operator decides.
func TestHoleWithoutPeersChangesNothing(t *testing.T) {
	withStripes(t, func(s *striped) {
		s.leaders(rand.New(rand.NewPCG(1, 0)))
		mem := crash(s.mem, 100, 0)
		check(s.t, mem.Remove(logPath(3)))
		progress := readFile(s.t, mem, progressPath)
		_, err := Open(stripedOptions(mem))
		testkit.WantErr(s.t, err, ErrCorrupt)
		if !slices.Equal(progress, readFile(s.t, mem, progressPath)) {
			s.t.Error("the progress has changed")
		}
	})
}
