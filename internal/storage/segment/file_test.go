package segment

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// badDisk has unreadable blocks. As on Linux, a read through the cache fails a whole folio, a write of a part of a
// block fails, and a write of all of it cures it.
type badDisk struct {
	vfs.FS
	mu       sync.Mutex
	bad      map[string][]int64
	failures int
}

const folioBytes = 16 * vfs.BlockBytes

// withBadBlocks makes the blocks with these bytes of a file unreadable.
func withBadBlocks(o *Options, name string, at ...int64) *badDisk {
	d, path := &badDisk{FS: o.FS, bad: map[string][]int64{}}, o.FS.PathJoin(o.Dir, name)
	for _, pos := range at {
		d.bad[path] = append(d.bad[path], blockStart(pos))
	}
	o.FS = d
	return d
}

func (d *badDisk) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	return &badDiskFile{f, d, name}, err
}

func (d *badDisk) OpenReadWrite(name string) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(name)
	return &badDiskFile{f, d, name}, err
}

func (d *badDisk) Rename(from, to string) error {
	delete(d.bad, to)
	return d.FS.Rename(from, to)
}

type badDiskFile struct {
	vfs.File
	d    *badDisk
	path string
}

func (f *badDiskFile) read(b []byte, off, unit int64) (int, error) {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	for _, at := range f.d.bad[f.path] {
		if at &^= unit - 1; at < off+int64(len(b)) && off < at+unit {
			f.d.failures++
			return 0, syscall.EIO
		}
	}
	return f.File.ReadAt(b, off)
}

func (f *badDiskFile) ReadAt(b []byte, off int64) (int, error) { return f.read(b, off, folioBytes) }

func (f *badDiskFile) ReadDirect(b []byte, off int64) (int, error) {
	return f.read(b, off, vfs.BlockBytes)
}

func (f *badDiskFile) WriteAt(b []byte, off int64) (int, error) {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	end := off + int64(len(b))
	f.d.bad[f.path] = slices.DeleteFunc(f.d.bad[f.path], func(at int64) bool {
		return off <= at && at+vfs.BlockBytes <= end
	})
	if slices.ContainsFunc(f.d.bad[f.path], func(at int64) bool { return at < end && off < at+vfs.BlockBytes }) {
		f.d.failures++
		return 0, syscall.EIO
	}
	return f.File.WriteAt(b, off)
}

// unreadableOffsets returns the offsets of a segment that a consumer does not get.
func unreadableOffsets(l *Log, i Info) (all []Offsets) {
	for offset := i.BaseOffset; offset < i.NextOffset; offset++ {
		if _, err := l.readBytes(offset, 1<<20, math.MaxInt64); err == nil {
			continue
		}
		if n := len(all); n > 0 && all[n-1].To == offset {
			all[n-1].To++
		} else {
			all = append(all, Offsets{offset, offset + 1})
		}
	}
	return all
}

// mustRepair repairs all of a file. Its first bytes are then those of want.
func mustRepair(t *testing.T, l *Log, o Options, name string, want []byte, copies ...[]byte) {
	t.Helper()
	if done := testkit.Must(l.Repair(t.Context(), withCopies(copies...))); len(done.Unreadable) > 0 {
		t.Fatalf("%+v", done)
	}
	if !bytes.HasPrefix(content(t, o, name), want) {
		t.Fatalf("%s has other bytes", name)
	}
	testkit.NoErr(t, l.Verify(t.Context(), nil, nil))
}

func noLimit(context.Context, int) error { return nil }

func TestShortOrAbsentFileIsRepaired(t *testing.T) {
	for _, k := range []int{0, 1, 3} {
		for _, keep := range []int{-1, 0, 5000} {
			t.Run(fmt.Sprintf("segment %d keeps %d", k, keep), func(t *testing.T) {
				o := filled(t)
				s := o.Segments[min(k, len(o.Segments)-1)]
				want := content(t, o, s.Name())
				replace(t, o, s.Name(), want[:max(keep, 0)])
				if keep < 0 {
					testkit.NoErr(t, o.FS.Remove(o.FS.PathJoin(o.Dir, s.Name())))
					testkit.NoErr(t, vfs.SyncDir(o.FS, o.Dir))
				}
				o.Repairs = true
				l := mustOpen(t, o)
				defer closeLog(t, l)
				testkit.WantErr(t, l.CorruptionAtOpen(), ErrCorrupt)

				// New records are durable before the repair.
				b := build(t, 1, 50, 1)
				offset := mustAppend(t, l, b, 1)
				after := checkpoint(t, l, o)
				after.FS = o.FS.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
				last := after.Segments[len(after.Segments)-1]
				if !bytes.HasSuffix(content(t, after, last.Name()), stamped(b, offset, 1)) {
					t.Error("a power cut loses the new batch")
				}

				mustRepair(t, l, o, s.Name(), want, want[:100], want)
				if lost := unreadableOffsets(l, s); len(lost) > 0 {
					t.Errorf("%v cannot be read", lost)
				}
			})
		}
	}
}

func TestShortFileWithoutACopyKeepsTheRest(t *testing.T) {
	o := filled(t)
	s := o.Segments[1]
	whole := content(t, o, s.Name())
	replace(t, o, s.Name(), whole[:20_000])
	o.Repairs = true
	l := mustOpen(t, o)
	defer closeLog(t, l)

	first, _ := batchAround(whole, 20_000)
	want := []Offsets{{first.offset, s.NextOffset}}
	done := testkit.Must(l.Repair(t.Context(), withCopies()))
	if got := unreadableOffsets(l, s); !slices.Equal(done.Unreadable, want) || !slices.Equal(got, want) {
		t.Fatalf("%v are named, and %v unreadable; want %v", done.Unreadable, got, want)
	}
	if b := testkit.Must(l.readBytes(s.BaseOffset, 1<<20, math.MaxInt64)); !bytes.Equal(b, whole[:first.pos]) {
		t.Errorf("one read gives %d of the %d intact bytes", len(b), first.pos)
	}

	l.DropBefore(s.NextOffset)
	mustRepair(t, l, o, o.Segments[2].Name(), nil)
}

// Bytes without a copy must not hide records that are acknowledged after they were found.
func TestAppendsBehindLostBytesAreReadable(t *testing.T) {
	for _, whileOpen := range []bool{false, true} {
		o := filled(t)
		l := mustOpen(t, o)
		l.Seal(0)
		for range 10 {
			mustAppend(t, l, build(t, 1, 20, 1), 1)
		}
		o = checkpoint(t, l, o)
		s := o.Segments[len(o.Segments)-1]
		half := content(t, o, s.Name())[:s.Size/2]
		if whileOpen {
			f := testkit.Must(o.FS.OpenReadWrite(o.FS.PathJoin(o.Dir, s.Name())))
			testkit.Must(f.WriteAt(make([]byte, s.Size/2), s.Size/2))
			testkit.NoErr(t, f.Close())
			testkit.Must(l.Repair(t.Context(), withCopies()))
		} else {
			closeLog(t, l)
			replace(t, o, s.Name(), half)
			o.Repairs = true
			l = mustOpen(t, o)
		}

		b := build(t, 1, 20, 1)
		offset := mustAppend(t, l, b, 1)
		for range 2 {
			if got, err := l.readBytes(offset, 1<<20, math.MaxInt64); err != nil || !bytes.Equal(got, stamped(b, offset, 1)) {
				t.Fatalf("found while open: %v: the new batch cannot be read: %v", whileOpen, err)
			}
			want := []Offsets{{s.BaseOffset + 5, s.NextOffset}}
			if done := testkit.Must(l.Repair(t.Context(), withCopies())); !slices.Equal(done.Unreadable, want) {
				t.Errorf("found while open: %v: %v are named, want %v", whileOpen, done.Unreadable, want)
			}
			o = checkpoint(t, l, o)
			closeLog(t, l)
			o.Repairs = true
			l = mustOpen(t, o)
		}

		l.DropBefore(s.NextOffset)
		if done := testkit.Must(l.Repair(t.Context(), withCopies())); len(done.Unreadable) > 0 {
			t.Errorf("found while open: %v: %v stay corrupt after their deletion", whileOpen, done.Unreadable)
		}
		closeLog(t, l)
	}
}

// The open handles have the only copy.
func TestFileIsRemovedUnderARunningLog(t *testing.T) {
	for _, isActive := range []bool{false, true} {
		o := filled(t)
		l := mustOpen(t, o)
		mustAppend(t, l, build(t, 1, 50, 1), 1)
		s := o.Segments[len(o.Segments)-1]
		if !isActive {
			s = o.Segments[0]
			testkit.Must(l.readBytes(0, 1, math.MaxInt64))
		}
		want := content(t, o, s.Name())
		testkit.NoErr(t, o.FS.Remove(o.FS.PathJoin(o.Dir, s.Name())))

		testkit.WantErr(t, l.Verify(t.Context(), noLimit, nil), ErrCorrupt)
		testkit.WantErr(t, l.EachBatch(0, math.MaxInt64, anyBatch), ErrCorrupt)
		mustRepair(t, l, o, s.Name(), want)

		mustAppend(t, l, build(t, 1, 50, 1), 1)
		everything := all(t, l)
		o = checkpoint(t, l, o)
		closeLog(t, l)
		o.FS = o.FS.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
		l = mustOpen(t, o)
		if !bytes.Equal(all(t, l), everything) {
			t.Errorf("active: %t; a power cut loses batches", isActive)
		}
		closeLog(t, l)
	}
}

// The Raft log has written the blocks of a batch into the file that is gone.
func TestPlacedBlocksOfARemovedFile(t *testing.T) {
	o := memOptions()
	l := mustOpen(t, o)
	defer closeLog(t, l)
	mustAppend(t, l, build(t, 1, 50, 1), 1)
	b, path := build(t, 2, 20_000, 1), o.FS.PathJoin(o.Dir, FileName(0))
	blocks := BlocksOf(path, l.Size(), int64(len(b)))
	patch(t, o, FileName(0), blocks.At, b[blocks.From:][:blocks.Size])
	testkit.Must(l.StagePlaced(b, 1, 1, Placed{Blocks: blocks}))

	testkit.NoErr(t, o.FS.Remove(path))
	testkit.Must(l.Repair(t.Context(), withCopies()))
	testkit.NoErr(t, l.Flush())
	testkit.NoErr(t, l.Verify(t.Context(), nil, nil))
}

func TestRepairOfAnAbsentFileNeedsRoom(t *testing.T) {
	o := filled(t)
	gone, spoiled := o.Segments[1].Name(), o.Segments[0].Name()
	wantGone, wantSpoiled := content(t, o, gone), content(t, o, spoiled)
	l := mustOpen(t, o)
	defer closeLog(t, l)
	testkit.NoErr(t, o.FS.Remove(o.FS.PathJoin(o.Dir, gone)))
	patch(t, o, spoiled, 9000, make([]byte, 512))

	full := withCopies(wantGone, wantSpoiled)
	full.Room = func(int64) error { return syscall.ENOSPC }
	_, err := l.Repair(t.Context(), full)
	testkit.WantErr(t, err, syscall.ENOSPC)
	if len(content(t, o, gone)) > 0 || !bytes.Equal(content(t, o, spoiled), wantSpoiled) {
		t.Error("want only the repair in place")
	}
}

func TestSealUnindexed(t *testing.T) {
	o := filled(t)
	s := o.Segments[len(o.Segments)-1]
	testkit.NoErr(t, o.FS.Remove(o.FS.PathJoin(o.Dir, s.Name())))
	loseIndex(t, o, s)
	o.Repairs, o.Transactional, o.AwaitsRepair = true, true, true
	l := mustOpen(t, o)
	testkit.WantErr(t, l.Reindex(), ErrCorrupt)
	l.SealUnindexed(s.NextOffset)
	testkit.NoErr(t, l.Reindex())
	offset := mustAppend(t, l, build(t, 1, 50, 1), 1)
	o = checkpoint(t, l, o)
	closeLog(t, l)

	l = mustOpen(t, o)
	defer closeLog(t, l)
	testkit.Must(l.readCommitted(0, 1, math.MaxInt64))
	testkit.Must(l.readCommitted(offset, 1, math.MaxInt64))
	_, err := l.readCommitted(s.BaseOffset, 1, math.MaxInt64)
	testkit.WantErr(t, err, ErrCorrupt)
}

func TestUnreadableBlockIsRepaired(t *testing.T) {
	for _, k := range []int{1, 3} {
		for _, at := range [][]int64{{0}, {9000}, {9000, 13_000}, {9000, 17_000}, {-1}} {
			t.Run(fmt.Sprintf("segment %d at %d", k, at), func(t *testing.T) {
				o := filled(t)
				s := o.Segments[min(k, len(o.Segments)-1)]
				want := content(t, o, s.Name())
				if at[0] < 0 {
					at = []int64{s.Size - 1}
				}
				disk := withBadBlocks(&o, s.Name(), at...)
				o.Repairs = true
				l := mustOpen(t, o)
				defer closeLog(t, l)

				// Consumers get all before the block, however often they try.
				first, _ := batchAround(want, blockStart(at[0]))
				if lost := unreadableOffsets(l, s); lost[0].From != first.offset {
					t.Errorf("%v cannot be read; the bad block begins in offset %d", lost, first.offset)
				}
				testkit.WantErr(t, l.Verify(t.Context(), noLimit, nil), ErrUnreadable)

				// So does the repair of a peer, which also gets all behind it.
				piece, zeroed := make([]byte, 1<<20), slices.Clone(want)
				for _, pos := range at {
					clear(zeroed[blockStart(pos):min(blockStart(pos)+vfs.BlockBytes, s.Size)])
				}
				n, err := l.ReadFile(s.Name(), piece, 0)
				if !IsCorruption(err) || !bytes.Equal(piece[:n], zeroed) {
					t.Errorf("a peer gets %d bytes: %v", n, err)
				}

				mustRepair(t, l, o, s.Name(), want, want)
				if disk.failures > 5*len(at) || l.fileNamed(s.Name()).bad.HasFailed() {
					t.Errorf("%d reads have failed, or later ones bypass the cache", disk.failures)
				}
			})
		}
	}
}

// The device may deliver the last copy of a batch later, so its block is not written for the sake of its neighbours.
func TestUnreadableBlockWithoutACopy(t *testing.T) {
	for _, lacks := range []int64{8192, 10_000, 12_287} {
		o := filled(t)
		s := o.Segments[1]
		want := content(t, o, s.Name())
		other := slices.Clone(want)
		other[lacks] ^= 1
		disk := withBadBlocks(&o, s.Name(), 10_000)
		l := mustOpen(t, o)

		again := withCopies(other)
		done := testkit.Must(l.Repair(t.Context(), again))
		if got := unreadableOffsets(l, s); !slices.Equal(done.Unreadable, got) || len(got) != 1 {
			t.Fatalf("byte %d: %v are named, and %v unreadable", lacks, done.Unreadable, got)
		}
		disk.failures, again.OnlyKnown = 0, true
		testkit.Must(l.Repair(t.Context(), again))
		if disk.failures > 0 || !bytes.Equal(content(t, Options{FS: disk.FS, Dir: o.Dir}, s.Name()), want) {
			t.Errorf("byte %d: another attempt has %d failing reads, or has changed the file", lacks, disk.failures)
		}

		l.DropBefore(done.Unreadable[0].To)
		mustRepair(t, l, o, s.Name(), nil)
		closeLog(t, l)
	}
}

func TestUnreadableIndexIsRebuilt(t *testing.T) {
	o := filled(t)
	s := o.Segments[1]
	disk := withBadBlocks(&o, idxName(s.Name()), 0)
	for range 2 {
		l := mustOpen(t, o)
		if lost := unreadableOffsets(l, s); len(lost) > 0 || disk.failures != 1 {
			t.Errorf("%v cannot be read, after %d failing reads", lost, disk.failures)
		}
		closeLog(t, l)
	}
}

func TestFailedDeviceEndsTheRepair(t *testing.T) {
	o := memOptions()
	l := mustOpen(t, o)
	for range 300 {
		mustAppend(t, l, build(t, 1, 3000, 1), 1)
	}
	o = checkpoint(t, l, o)
	closeLog(t, l)
	want := content(t, o, FileName(0))
	var at []int64
	for pos := int64(0); pos < int64(len(want)); pos += 2 * vfs.BlockBytes {
		at = append(at, pos)
	}

	withBadBlocks(&o, FileName(0), at...)
	o.Repairs = true
	l = mustOpen(t, o)
	defer closeLog(t, l)
	_, err := l.Repair(t.Context(), withCopies(want))
	testkit.WantErr(t, err, ErrUnreadable)
}

func TestAppendWaitsForTheRepairOfTheLastBlock(t *testing.T) {
	o := filled(t)
	s := o.Segments[len(o.Segments)-1]
	want := content(t, o, s.Name())
	disk := withBadBlocks(&o, s.Name())
	l := mustOpen(t, o)
	defer closeLog(t, l)
	disk.bad[o.FS.PathJoin(o.Dir, s.Name())] = []int64{blockStart(s.Size)}

	b := build(t, 1, 50, 1)
	for range 20 {
		_, err := l.Append(b, 1)
		testkit.WantErr(t, err, ErrUnreadable)
	}
	if disk.failures > 3 {
		t.Errorf("%d failures", disk.failures)
	}
	mustRepair(t, l, o, s.Name(), want, want)
	mustAppend(t, l, b, 1)
	testkit.NoErr(t, l.Verify(t.Context(), nil, nil))
}

// After a crash, the batches behind the checkpoint are written again.
func TestAppendOverAnUnreadableBlock(t *testing.T) {
	o := filled(t)
	s := o.Segments[len(o.Segments)-1]
	patch(t, o, s.Name(), s.Size, make([]byte, 20_000))
	withBadBlocks(&o, s.Name(), s.Size+2*vfs.BlockBytes)
	o.SegmentBytes = 0
	l := mustOpen(t, o)
	defer closeLog(t, l)

	waits := 0
	for range 100 {
		if _, err := l.Append(build(t, 1, 100, 1), 1); err != nil {
			testkit.WantErr(t, err, ErrUnreadable)
			waits++
		}
	}
	if waits != 1 {
		t.Errorf("%d appends have failed", waits)
	}
	testkit.NoErr(t, l.Verify(t.Context(), nil, nil))
}
