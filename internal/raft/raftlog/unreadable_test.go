package raftlog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// badDisk has unreadable blocks in one file, also after a rename. They fail like those of Linux: a cached read of their
// folio, a direct read of themselves, and a write of a part of them. A write of a whole block cures it.
type badDisk struct {
	vfs.FS
	mu       sync.Mutex
	file     any // the Sys of its Stat
	blocks   []int64
	failures int
}

const folio = 16 * block

func (d *badDisk) spoil(name string, blocks ...int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.file, d.blocks = testkit.Must(d.Stat(name)).Sys(), blocks
}

func (d *badDisk) Open(name string) (vfs.File, error) { return d.wrap(d.FS.Open(name)) }

func (d *badDisk) OpenReadWrite(name string) (vfs.File, error) {
	return d.wrap(d.FS.OpenReadWrite(name))
}

func (d *badDisk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &badFile{f, d}, nil
}

type badFile struct {
	vfs.File
	d *badDisk
}

// fails reports whether the unit of a bad block overlaps b. A write first cures the blocks that it covers.
func (f *badFile) fails(b []byte, off, unit int64, isWrite bool) bool {
	d, end := f.d, off+int64(len(b))
	d.mu.Lock()
	defer d.mu.Unlock()
	if testkit.Must(f.Stat()).Sys() != d.file {
		return false
	}
	d.blocks = slices.DeleteFunc(d.blocks, func(at int64) bool { return isWrite && off <= at && at+block <= end })
	hit := slices.ContainsFunc(d.blocks, func(at int64) bool { return at/unit*unit < end && off < at/unit*unit+unit })
	if hit {
		d.failures++
	}
	return hit
}

func (f *badFile) ReadAt(b []byte, off int64) (int, error) {
	if f.fails(b, off, folio, false) {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(b, off)
}

func (f *badFile) ReadDirect(b []byte, off int64) (int, error) {
	if f.fails(b, off, block, false) {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(b, off)
}

func (f *badFile) WriteAt(b []byte, off int64) (int, error) {
	if f.fails(b, off, block, true) {
		return 0, syscall.EIO
	}
	return f.File.WriteAt(b, off)
}

// openOn opens the log on a disk with bad blocks in a file.
func (s *striped) openOn(mem *vfs.MemFS, name string, blocks ...int64) *badDisk {
	d := &badDisk{FS: mem}
	d.spoil(name, blocks...)
	o := stripedOptions(d)
	o.OnCorruption = func(error) { s.reports++ }
	s.mem, s.reports = mem, 0
	s.Log = openWith(s.t, o)
	return d
}

func (s *striped) scrub() {
	check(s.t, s.Scrub(s.t.Context(), func(context.Context, int) error { return nil }))
	synctest.Wait()
}

// survivesACrash checks the files by their names.
func (s *striped) survivesACrash() {
	s.t.Helper()
	s.open(crash(s.mem, 0, 0))
	check(s.t, shows(s.Log, s.want, nil))
}

// Rule X9, for each block of a file, and for each way in which the log meets it.
func TestUnreadableBlockCostsFewReads(t *testing.T) {
	for _, by := range []string{"a scan", "the footer", "a reader", "the scrubber"} {
		withStripes(t, func(s *striped) {
			s.write(5, 100, 2000, 13_000, 700)
			s.write(6, 9000, 100)
			if by == "the footer" {
				closeLog(s.t, s.Log)
			}
			disk, size := crash(s.mem, 0, 0), int64(len(s.file()))

			for at := int64(0); at < size; at += block {
				var d *badDisk
				if by == "a scan" || by == "the footer" {
					d = s.openOn(crash(disk, 0, 0), logPath(2), at)
				} else {
					d = s.openOn(crash(disk, 0, 0), logPath(2))
					d.spoil(logPath(2), at)
				}
				s.useParity()
				if by != "the scrubber" {
					check(s.t, shows(s.Log, s.want, nil))
				}
				s.scrub()

				if s.w.files[0].number == 2 || s.reports != 1 || d.failures > 3 {
					s.t.Errorf("%s, block at %d: the oldest file is %s, after %d reports and %d failing reads", by, at,
						s.w.files[0].path, s.reports, d.failures)
				}
				s.survivesACrash()
			}
		})
	}
}

// Rule X9: no write needs to read a block, also in a file that is used again.
func TestWritesCureUnreadableBlocks(t *testing.T) {
	for _, parity := range []bool{true, false} {
		withFiles(t, parity, func(s *striped) {
			var all []int64
			for at := int64(0); at < 2*testFile; at += block {
				all = append(all, at)
			}
			spare := testDir + "/" + fileName(99, freeSuffix)
			check(s.t, vfs.WriteFileSync(s.mem, spare, make([]byte, 2*testFile)))

			d := s.openOn(crash(s.mem, 0, 0), spare, slices.Clone(all)...)
			s.write(5, 100, 5000, 100)
			d.spoil(s.w.active.path, all...)
			s.write(5, 100)
			d.spoil(s.w.active.path, sealOffset, s.w.active.end&^(block-1))
			closeLog(s.t, s.Log)
			if d.failures > 0 || s.Stats().Recycled != 1 {
				s.t.Errorf("parity %t: %d failures with %d reused files", parity, d.failures, s.Stats().Recycled)
			}
			s.survivesACrash()
		})
	}
}

func TestRelocationReadsAgainAfterAnOutage(t *testing.T) {
	withStripes(t, func(s *striped) {
		s.write(5, 13_000)
		at := s.blockOf(2)
		d := s.openOn(crash(s.mem, 0, 0), logPath(2))
		d.spoil(logPath(2), at, at+block)
		if _, err := entries(s.Replica(5), 1<<20); !errors.Is(err, ErrCorrupt) {
			s.t.Fatal(err)
		}
		d.spoil(logPath(2))
		s.useParity()
		s.survivesACrash()
	})
}

// Rule X9 without parity: the block costs its entry, and is no torn write.
func TestUnreadableBlockOfAnOlderFile(t *testing.T) {
	withFiles(t, false, func(s *striped) {
		s.write(5, 13_000, 100, 13_000)
		name, first, last := s.w.active.path, s.blockOf(2)+block, s.blockOf(4)+block
		d := &badDisk{FS: crash(s.mem, 0, 0)}
		for _, at := range []int64{last - block, last} {
			d.spoil(name, at)
			if _, err := Open(stripedOptions(d)); !errors.Is(err, ErrCorrupt) {
				s.t.Errorf("in the last write: %v", err)
			}
		}

		closeLog(s.t, s.Log)
		s.openOn(s.mem, name, first)
		_, err := s.Replica(5).Entries(2, 3, 0)
		if _, isLost := errors.AsType[*LostError](err); !isLost || len(testkit.Must(s.Replica(5).Entries(3, 5, 1<<20))) != 2 {
			s.t.Error(err)
		}
	})
}

// Rule X8.
func TestFileWithoutItsNameIsWrittenAgain(t *testing.T) {
	replace := func(mem *vfs.MemFS, name string) error {
		return vfs.WriteFileSync(mem, name, testkit.Must(vfs.ReadFile(mem, name, 1<<30)))
	}
	faults := map[string]func(*vfs.MemFS) error{
		"the oldest is removed":    func(mem *vfs.MemFS) error { return mem.Remove(logPath(2)) },
		"the newest is removed":    func(mem *vfs.MemFS) error { return mem.Remove(logPath(3)) },
		"the newest is replaced":   func(mem *vfs.MemFS) error { return replace(mem, logPath(3)) },
		"the directory is removed": func(mem *vfs.MemFS) error { return mem.RemoveAll(testDir) },
	}
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		t.Run(name, func(t *testing.T) {
			withStripes(t, func(s *striped) {
				for s.w.active.number == 2 {
					s.write(5, 9000)
				}
				s.scrub()
				check(s.t, errors.Join(faults[name](s.mem), vfs.SyncDir(s.mem, s.mem.PathDir(testDir))))
				s.write(6, 100)
				before := s.reports
				s.scrub()
				if before != 0 || s.reports == 0 || s.Err() != nil {
					s.t.Errorf("%d reports, then %d: %v", before, s.reports, s.Err())
				}
				s.survivesACrash()
			})
		})
	}
}

// Rule X8: a file may become free before the scrubber has missed it.
func TestRemovedFileIsFreed(t *testing.T) {
	withStripes(t, func(s *striped) {
		check(s.t, s.mem.Remove(logPath(2)))
		for s.w.active.number == 2 {
			s.write(5, 9000)
		}
		check(s.t, s.onSyncLoop(func() error { s.w.moveOldest(); return nil }))
		synctest.Wait()
		check(s.t, s.Err())
		s.survivesACrash()
	})
}

func TestEntriesBesideAnUnreadableBlockOfASegment(t *testing.T) {
	mem := vfs.NewCrashableMem()
	check(t, vfs.WriteFileSync(mem, "segment", testkit.Noise(1, folio)))
	d, l := &badDisk{FS: mem}, &Log{}
	d.spoil("segment", 3*block)
	f := testkit.Must(d.Open("segment"))

	var failed []string
	for at := int64(0); at < folio; at += 2 * block {
		if err := l.readOutside(f, "segment", make([]byte, 2*block), at); err != nil {
			failed = append(failed, fmt.Sprint(at, vfs.IsUnreadable(err)))
		}
	}
	d.spoil("segment")
	err := l.readOutside(f, "segment", make([]byte, folio), 0)
	if !slices.Equal(failed, []string{"8192 true"}) || d.failures > 3 || err != nil {
		t.Errorf("%v fail in %d reads; after the repair: %v", failed, d.failures, err)
	}
}
