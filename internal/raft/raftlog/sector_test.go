package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// striped is a log with parity and without a tail cache, whose file 2 has the records of two replicas.
type striped struct {
	*Log
	t       *testing.T
	mem     *vfs.MemFS
	want    model
	reports int
}

func stripedOptions(fs vfs.FS) Options {
	o := testOptions(fs)
	o.FileBytes, o.MaxBytes, o.CacheBytes = 2*testFile, 16*testFile, 1
	return o
}

func withStripes(t *testing.T, test func(*striped)) { withFiles(t, true, test) }

// withFiles without parity has the log of an earlier release.
func withFiles(t *testing.T, parity bool, test func(*striped)) {
	synctest.Test(t, func(t *testing.T) {
		s := &striped{t: t, want: emptyModel()}
		s.open(vfs.NewCrashableMem())
		check(t, s.Create([]Creation{voter(5), voter(6)}))
		for _, c := range s.Creations() {
			s.want.replicas[c.Replica] = modelReplica{creation: c, base: 1, baseTerm: 1, hs: HardState{1, 0, 1}}
		}
		s.want.node = []byte("node")
		s.PutNode(s.want.node, nil)
		if parity {
			s.UseParity()
		}
		synctest.Wait()
		test(s)
	})
}

func (s *striped) open(mem *vfs.MemFS) {
	o := stripedOptions(mem)
	o.OnCorruption = func(error) { s.reports++ }
	s.mem, s.Log = mem, openWith(s.t, o)
}

func (s *striped) useParity() {
	s.UseParity()
	synctest.Wait()
}

// write appends entries of these sizes, each with a new vote and in a batch of its own.
func (s *striped) write(id ident.ReplicaID, sizes ...int) {
	for _, size := range sizes {
		r := s.want.replicas[id]
		r.hs = HardState{Term: r.hs.Term + 1, Vote: id, Commit: 1}
		es := run(id, r.last()+1, 1, r.hs.Term, size)
		r.log = append(slices.Clone(r.log), es...)
		check(s.t, add(s.Log, id, r.hs, es))
		s.want = s.want.with(id, r)
	}
	synctest.Wait()
}

func (s *striped) file() []byte { return readWritten(s.t, s.mem, logPath(2)) }

// blockOf returns the position of the block in which the frame of an entry of replica 5 begins.
func (s *striped) blockOf(i ident.Index) int64 {
	r := s.lookup(5)
	return int64(r.refs[r.find(i)].off) &^ (block - 1)
}

func (s *striped) overwrite(off int64, b []byte) {
	f := testkit.Must(s.mem.OpenReadWrite(s.w.files[0].path))
	testkit.Must(f.WriteAt(b, off))
	check(s.t, errors.Join(f.Sync(), f.Close()))
}

func (s *striped) versions() (all []uint32) {
	numbers, _, _ := listFiles(s.mem, testDir)
	for _, n := range numbers {
		all = append(all, testkit.Must(decodeFileHeader(readFile(s.t, s.mem, logPath(n)))).version)
	}
	return all
}

// opensAs returns nil if a log with this file shows one of the models.
func (s *striped) opensAs(file []byte, unreadable []int64, models ...model) error {
	fs := testkit.Watch(disk(s.t, map[string][]byte{logPath(2): file}), func(op testkit.Op) error {
		isRead := func(at int64) bool { return op.Kind == testkit.OpReadAt && op.At <= at && at < op.At+op.Size }
		if slices.ContainsFunc(unreadable, isRead) {
			return syscall.EIO
		}
		return nil
	})
	l, err := OpenReadOnly(stripedOptions(fs))
	if err != nil {
		return err
	}
	_, err = matches(l, models, nil)
	return errors.Join(l.w.holes.first, err, l.Close())
}

// Rule X1, for each sector of the file. The last write is among them.
func TestOneBadBlockLosesNothing(t *testing.T) {
	for name, end := range map[string]func(*striped){
		"an open stripe": func(s *striped) { s.write(6, 100, 100) },
		"a large write":  func(s *striped) { s.write(6, 9000) },
		"a footer":       func(s *striped) { s.write(6, 100); closeLog(s.t, s.Log) },
	} {
		t.Run(name, func(t *testing.T) {
			withStripes(t, func(s *striped) {
				s.write(5, 100, 2000, 2000, 13_000, 700)
				end(s)
				file := s.file()
				for at := 0; at+512 <= len(file); at += 512 {
					n := 512
					if at%block == 0 {
						n = block
					}
					for fault, bytes := range map[string][]byte{
						"zeroed": make([]byte, n), "garbled": testkit.Noise(uint64(at), n), "unreadable": nil,
						"misdirected": file[dataOffset+at%block:][:n],
					} {
						bad, unreadable := slices.Clone(file), []int64{int64(at)}
						if copy(bad[at:], bytes) > 0 {
							unreadable = nil
						}
						if err := s.opensAs(bad, unreadable, s.want); err != nil {
							s.t.Fatalf("%d bytes at %d are %s: %v", n, at, fault, err)
						}
					}
				}
			})
		})
	}
}

// Rule X1: a torn write leaves the earlier frames their parity, also those in its own blocks.
func TestBadBlockBesideATornWrite(t *testing.T) {
	for _, size := range []int{1500, 6000} {
		withStripes(t, func(s *striped) {
			s.write(5, 5000, 600)
			before, acknowledged := s.file(), s.want
			s.write(6, size)
			after := s.file()

			for seed := range uint64(40) {
				torn := append(slices.Clone(before), make([]byte, len(after)-len(before))...)
				for i, choice := range testkit.Noise(seed, len(after)/512) {
					if choice%4 > 0 {
						copy(torn[i*512:][:512], after[i*512:])
					}
				}
				for at := 0; at < len(torn); at += block {
					bad := slices.Clone(torn)
					clear(bad[at:][:block])
					if err := s.opensAs(bad, nil, acknowledged, s.want); err != nil {
						s.t.Fatalf("size %d, seed %d, block at %d: %v", size, seed, at, err)
					}
				}
			}
		})
	}
}

func TestUnreadableLastWriteIsNotTorn(t *testing.T) {
	withStripes(t, func(s *striped) {
		s.write(5, 13_000)
		for _, at := range []int64{s.blockOf(2), s.blockOf(2) + block} {
			if err := s.opensAs(s.file(), []int64{at, at + block}, s.want); !errors.Is(err, ErrCorrupt) {
				s.t.Errorf("two blocks at %d: %v", at, err)
			}
		}

		s.write(5, 100)
		closeLog(s.t, s.Log)
		file := append(s.file(), make([]byte, block)...)
		footer := int64(len(file) - 2*block)
		check(s.t, s.opensAs(file, []int64{footer, footer + block}, s.want)) // the seal has the end
	})
}

// Rules X2 to X4 and X6.
func TestLostWriteKeepsItsVoteAndIsRestored(t *testing.T) {
	withStripes(t, func(s *striped) {
		s.write(5, 5000, 9000)
		s.write(6, 100)
		s.overwrite(s.blockOf(3), make([]byte, 4*block))
		want := s.want.replicas[5]
		wantLost := func(when string) {
			s.open(crash(s.mem, 0, 0))
			v := s.Replica(5)
			_, err := entries(v, 1<<20)
			lost, ok := errors.AsType[*LostError](err)
			if !ok || lost.First != 3 || lost.Term != 3 || v.HardState() != want.hs || s.Corruption(5) != nil {
				s.t.Fatalf("%s: %v, with %+v", when, err, v.HardState())
			}
			wantEntries(s.t, s.Log, 6, s.want.replicas[6].log)
		}

		wantLost("at the start")
		s.useParity()
		if s.w.files[0].number == 2 || s.reports != 1 {
			s.t.Fatalf("the oldest file is %s, after %d reports", s.w.files[0].path, s.reports)
		}
		wantLost("after the relocation")
		check(s.t, s.Replica(5).Restore(run(5, 3, 2, 2, 100)))
		wantLost("after a copy of another term")

		check(s.t, s.Replica(5).Restore(want.log[1:]))
		s.open(crash(s.mem, 0, 0))
		check(s.t, shows(s.Log, s.want, nil))
	})
}

// Rule X2. The second hole needs the footer that the scan has rebuilt over the first.
func TestLostTrimAndRelocationQuarantineNothing(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		withStripes(t, func(s *striped) {
			s.write(5, 100, 100, 5000)
			want, from := s.want.replicas[5], int64(len(s.file()))
			s.Trim(5, 2)
			s.write(6, 5000)
			check(s.t, s.Replica(5).Restore(want.log[1:2]))
			to := int64(len(s.file()))
			s.write(6, 9000, 9000)
			s.write(5, 5000, 100)
			if sealed {
				closeLog(s.t, s.Log)
			}

			bad := s.file()
			clear(bad[from:to])
			clear(bad[s.blockOf(5):][:2*block])
			l := testkit.Must(OpenReadOnly(stripedOptions(disk(s.t, map[string][]byte{logPath(2): bad}))))
			defer closeLog(s.t, l)
			check(s.t, l.Corruption(5))
			v := l.Replica(5)
			if v.FirstIndex() != 3 || v.LastIndex() != 6 || v.HardState() != s.want.replicas[5].hs {
				s.t.Fatalf("the entries %d to %d, with %+v", v.FirstIndex(), v.LastIndex(), v.HardState())
			}
			for i := ident.Index(3); i <= 6; i++ {
				_, err := v.Entries(i, i+1, 0)
				_, isLost := errors.AsType[*LostError](err)
				if term := testkit.Must(v.Term(i)); isLost != (i%2 == 1) || term != ident.Term(i) {
					s.t.Errorf("entry %d has the term %d: %v", i, term, err)
				}
			}
		})
	}
}

// Rule X2: a hole of any size is no torn end. Up to the promised size it forgets nothing, wherever it ends.
func TestHoleIsKnownOrNoticed(t *testing.T) {
	for _, last := range []int{3800, 40_000} {
		withStripes(t, func(s *striped) {
			s.write(5, append(slices.Repeat([]int{3800}, 6), last)...)
			stop := len(s.file())
			s.write(6, 3800)
			for from := int(s.blockOf(2)); from < stop; from += block {
				for to := from + 2*block; to <= stop; to += block {
					bad := s.file()
					clear(bad[from:to])
					l := testkit.Must(OpenReadOnly(stripedOptions(disk(s.t, map[string][]byte{logPath(2): bad}))))
					v, isNoticed := l.Replica(5), l.w.holes.first != nil
					isKnown := v.HardState() == s.want.replicas[5].hs && v.LastIndex() == 8 && l.Corruption(5) == nil
					if (isNoticed && to-from <= recapReach) || (!isNoticed && !isKnown) {
						s.t.Fatalf("a hole from %d to %d leaves %+v and the last index %d: %v", from, to, v.HardState(),
							v.LastIndex(), l.w.holes.first)
					}
					closeLog(s.t, l)
				}
			}
		})
	}
}

// Rule X2: a hole takes the last writes of an older file, and its footer if it has one.
func TestHoleAtTheEndOfAnOlderFileIsKnown(t *testing.T) {
	for name, leave := range map[string]func(*striped){
		"it was full": func(s *striped) {
			for s.w.active.number == 2 {
				s.write(6, 5000)
			}
		},
		"a stop":      func(s *striped) { closeLog(s.t, s.Log); s.open(s.mem) },
		"a power cut": func(s *striped) { s.open(crash(s.mem, 0, 0)) },
	} {
		t.Run(name, func(t *testing.T) {
			withStripes(t, func(s *striped) {
				s.write(5, 100, 5000, 5000, 100)
				leave(s)
				s.write(6, 100)
				end := int64(len(s.file()))
				for _, id := range []ident.ReplicaID{5, 6} {
					s.Trim(id, s.want.replicas[id].last()-ident.Index(id-5)) // segments have these entries
				}
				s.write(6, 100)

				mem := crash(s.mem, 0, 0)
				file := readFile(s.t, mem, logPath(2))
				clear(file[end-4*block : end])
				replace(s.t, mem, logPath(2), file)
				s.open(mem)
				for id, want := range s.want.replicas {
					v := s.Replica(id)
					if err := errors.Join(s.Recovery().Loss, s.Corruption(id)); err != nil || v.HardState() != want.hs ||
						v.LastIndex() != want.last() {
						s.t.Errorf("replica %d has %+v and the last index %d: %v", id, v.HardState(), v.LastIndex(), err)
					}
				}
			})
		})
	}
}

// The last batch has written the open stripe and a new one. The earlier frames of the open stripe were durable.
func TestRecappedVoteSurvivesASecondStart(t *testing.T) {
	withStripes(t, func(s *striped) {
		s.write(5, 5000, 100)
		s.Append(&Append{Replica: 6, HardState: HardState{1, 0, 1}, Lazy: true})
		s.write(6, 5000)
		s.overwrite(s.blockOf(3), make([]byte, 2*block))

		for start := range 2 {
			s.open(crash(s.mem, 0, 0))
			if hs := s.Replica(5).HardState(); hs != s.want.replicas[5].hs {
				s.t.Fatalf("start %d has %+v", start, hs)
			}
			check(s.t, add(s.Log, 6, HardState{9, 0, 1}, nil))
		}
	})
}

// Rules X6 and X7, also for dead frames and in older files.
func TestScrubRetiresACorruptFile(t *testing.T) {
	for _, at := range []int64{0, headerCopyOffset, dataOffset, dataOffset + block} {
		t.Run(fmt.Sprint(at), func(t *testing.T) {
			withStripes(t, func(s *striped) {
				s.write(5, 5000, 100)
				scrub := func() int {
					check(s.t, s.Scrub(s.t.Context(), func(context.Context, int) error { return nil }))
					synctest.Wait()
					return s.reports
				}

				before := scrub()
				s.overwrite(at, make([]byte, 40))
				old := s.w.files[0]
				if found, again := scrub(), scrub(); before != 0 || found != 1 || again != 1 || s.w.files[0] == old {
					s.t.Errorf("reports: %d, %d, %d; the oldest file is %s", before, found, again, s.w.files[0].path)
				}
				s.open(crash(s.mem, 0, 0))
				check(s.t, shows(s.Log, s.want, nil))
			})
		})
	}
}

func TestFilesGetParityAndKeepIt(t *testing.T) {
	withFiles(t, false, func(s *striped) {
		s.write(5, 30_000, 30_000, 30_000, 30_000)
		s.useParity()
		if got := s.versions(); slices.Min(got) != formatVersion {
			s.t.Errorf("after UseParity, the files have the versions %v", got)
		}

		s.open(crash(s.mem, 0, 0))
		s.write(5, 100)
		if got := s.versions(); slices.Min(got) != formatVersion {
			s.t.Errorf("after a restart, the files have the versions %v", got)
		}
		check(s.t, Dump(s.mem, s.w.files[0].path, io.Discard))
		check(s.t, shows(s.Log, s.want, nil))
	})
}

// Rule X1: a misdirected block may put an intact frame exactly where another one belongs, or behind the last one.
func TestMisdirectedFrameIsNotTaken(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		withStripes(t, func(s *striped) {
			s.write(5, 5000, 100, 5000, 100, 100)
			refs := slices.Clone(s.lookup(5).refs)
			if sealed {
				closeLog(s.t, s.Log)
			}

			file := s.file()
			for _, c := range []struct{ from, to, size uint32 }{
				{refs[3].off, refs[1].off, refs[3].size},
				{refs[3].off, refs[4].off, refs[3].size},
				{refs[1].off, refs[0].off + refs[0].size, refs[1].size},
			} {
				bad := slices.Clone(file)
				copy(bad[c.to:], file[c.from:][:c.size])
				if err := s.opensAs(bad, nil, s.want); err != nil {
					s.t.Errorf("sealed %t, %+v: %v", sealed, c, err)
				}
			}
		})
	}
}
