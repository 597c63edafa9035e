package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/crc"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// fileLog is a log in real files, which counts the batches that reads have checked.
type fileLog struct {
	*Log
	t       *testing.T
	opt     Options
	checked int
}

// newFileLog has so many batches of 10 records and about 10 KB.
func newFileLog(t *testing.T, batches int) *fileLog {
	dir := testkit.Must(os.MkdirTemp("", "segment")) //nolint:usetesting // the test's directory may be in memory
	l := &fileLog{t: t, opt: Options{FS: vfs.Default, Dir: dir, Handles: NewHandles(0)}}
	l.Log = mustOpen(t, l.opt)
	t.Cleanup(func() { testkit.NoErr(t, errors.Join(l.Close(), os.RemoveAll(dir))) })
	b := build(t, 10, 1000, 1)
	for range batches {
		mustAppend(t, l.Log, b, 1)
	}
	return l
}

// reopen forgets all checks.
func (l *fileLog) reopen() {
	l.opt = checkpoint(l.t, l.Log, l.opt)
	closeLog(l.t, l.Log)
	l.Log = mustOpen(l.t, l.opt)
}

func (l *fileLog) inFile(from int64, maxBytes int) (Batches, error) {
	return l.Read(Query{From: from, MaxBytes: maxBytes, Limit: math.MaxInt64, InFile: true, Check: l.count})
}

// wantCorruptionAt checks that a read has ended before the batch at an offset, and that the next one fails.
func (l *fileLog) wantCorruptionAt(offset int64, read Batches) {
	l.t.Helper()
	defer read.Release()
	if read.Next != offset {
		l.t.Errorf("the read ends at offset %d, want %d", read.Next, offset)
	}
	_, err := l.inFile(offset, 1<<20)
	testkit.WantErr(l.t, err, ErrCorrupt)
}

func (l *fileLog) count(record.Batch) error {
	l.checked++
	return nil
}

// checks returns how many batches a read of so many batches checks.
func (l *fileLog) checks(first, batches int) int {
	l.t.Helper()
	before, size := l.checked, len(build(l.t, 10, 1000, 1))
	b := testkit.Must(l.inFile(int64(10*first), batches*size))
	defer b.Release()
	if b.Extent == nil || b.Len() != batches*size || b.Extent.Records() != int64(10*batches) {
		l.t.Fatalf("%d batches from number %d on: %+v", batches, first, b)
	}
	return l.checked - before
}

// checkedAt changes the time of all checks.
func (l *fileLog) checkedAt(at time.Time) {
	for i := range l.active().checked.runs {
		l.active().checked.runs[i].at = at
	}
}

// flip changes a byte of the file. The time of its last change is then changed.
func (l *fileLog) flip(at int64, changed time.Time) {
	f := testkit.Must(os.OpenFile(l.active().path, os.O_RDWR, 0))
	b := []byte{0}
	testkit.Must(f.ReadAt(b, at))
	testkit.Must(f.WriteAt([]byte{b[0] ^ 1}, at))
	testkit.NoErr(l.t, errors.Join(f.Sync(), f.Close(), os.Chtimes(f.Name(), changed, changed)))
}

// evict takes the file out of the page cache.
func (l *fileLog) evict() {
	f := testkit.Must(vfs.Default.Open(l.active().path))
	defer func() { testkit.NoErr(l.t, f.Close()) }()
	testkit.NoErr(l.t, f.Sync())
	vfs.Uncache(f, 0, 0)
	if vfs.IsCached(f, 0, l.Size()) {
		l.t.Skip("this file system keeps its files in memory")
	}
}

func bytesOf(t *testing.T, b Batches) []byte {
	t.Helper()
	if b.Extent == nil {
		return b.Data
	}
	f, pos, err := b.Extent.File()
	testkit.NoErr(t, err)
	data := make([]byte, b.Len())
	testkit.NoErr(t, vfs.ReadFullAt(f, data, pos))
	return data
}

// A read in the file has the batches of a copy, whatever was checked before.
func TestExtentsEqualCopies(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	l := newFileLog(t, 0)
	l.SetLimits(2<<20, 0)
	for range 600 {
		pad := []int{1, 100, 3000, 30_000}[rnd.IntN(4)]
		mustAppend(t, l.Log, build(t, 1+rnd.IntN(4), rnd.IntN(pad), 1), 1)
	}
	extents := 0
	for round := range 1000 {
		if round%300 == 100 {
			l.reopen()
		}
		q := Query{From: rnd.Int64N(l.NextOffset()), MaxBytes: rnd.IntN(400_000)}
		q.Limit = q.From + rnd.Int64N(300)
		want := testkit.Must(l.Read(q))
		q.InFile = true
		got := testkit.Must(l.Read(q))
		if !bytes.Equal(bytesOf(t, got), want.Data) || got.Next != want.Next {
			t.Fatalf("%+v: %d bytes to offset %d, want %d to %d", q, got.Len(), got.Next, want.Len(), want.Next)
		}
		if got.Extent != nil {
			extents++
			if n := want.Next - testkit.Must(record.Header(want.Data)).BaseOffset(); got.Extent.Records() != n {
				t.Fatalf("%+v: %d records, want %d", q, got.Extent.Records(), n)
			}
		}
		got.Release()
		want.Release()
	}
	if extents < 300 {
		t.Errorf("only %d reads stayed in the file", extents)
	}
	for _, h := range l.handles.open {
		if h.refs != 0 {
			t.Errorf("%s has %d users left", h.seg.name, h.refs)
		}
	}
}

func TestBytesAreCheckedOnce(t *testing.T) {
	if vfs.Portable {
		t.Skip("this build does not look at the page cache")
	}
	l := newFileLog(t, 100)
	want := func(what string, first, batches, checks int) {
		t.Helper()
		l.checkedAt(time.Now()) // however slow the test is
		if got := l.checks(first, batches); got != checks {
			t.Errorf("%s: %d batches are checked, want %d", what, got, checks)
		}
	}
	want("written without a reader", 0, 100, 100)
	for range 10 {
		mustAppend(t, l.Log, build(t, 10, 1000, 1), 1)
	}
	want("just written, and checked before", 90, 20, 0)
	l.reopen()
	want("the first read", 10, 20, 20)
	want("the second read", 10, 20, 0)
	want("a part", 15, 10, 0)
	want("a read that goes further", 20, 20, 10)
	l.checkedAt(time.Now().Add(-checkedFor))
	if got := l.checks(10, 10); got != 10 {
		t.Errorf("much later, %d batches are checked", got)
	}
}

// A flipped bit is found in each way in which the bytes of a file can change after they were written or checked.
func TestExtentFindsCorruption(t *testing.T) {
	long := time.Now().Add(-time.Hour) // a disk does not change the time of a file
	for name, corruption := range map[string]func(l *fileLog, at int64){
		"before a start":     func(l *fileLog, at int64) { l.reopen(); l.flip(at, long) },
		"by another program": func(l *fileLog, at int64) { l.flip(at, time.Now()) },
		"between two appends": func(l *fileLog, at int64) {
			mustAppend(l.t, l.Log, build(l.t, 1, 1, 1), 1)
			l.flip(at, time.Now())
			mustAppend(l.t, l.Log, build(l.t, 1, 1, 1), 1)
		},
		"on the disk":         func(l *fileLog, at int64) { l.flip(at, long); l.evict() },
		"in memory, long ago": func(l *fileLog, at int64) { l.flip(at, long); l.checkedAt(long) },
		"and read ahead": func(l *fileLog, at int64) {
			l.flip(at, long)
			l.evict()
			l.checks(0, 10)
			testkit.Must(os.ReadFile(l.active().path)) // as the kernel does for that read
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newFileLog(t, 50)
			l.checks(0, 50)
			corruption(l, l.Size()/2+500)
			for range 2 {
				l.wantCorruptionAt(250, testkit.Must(l.inFile(200, 100_000)))
			}
		})
	}
	t.Run("while a slow client reads", func(t *testing.T) {
		l := newFileLog(t, 50)
		b := testkit.Must(l.inFile(0, 1<<20))
		defer b.Release()
		l.flip(l.Size()-1, long)
		l.evict()
		b.Extent.confirmed = b.Extent.confirmed.Add(-confirmAfter)
		_, _, err := b.Extent.File()
		testkit.WantErr(t, err, ErrCorrupt)
	})
	t.Run("in blocks that the Raft log has written", func(t *testing.T) {
		l := newFileLog(t, 10)
		l.checks(0, 10)
		b := build(t, 10, 10_000, 1)
		placed := BlocksOf(l.active().path, l.Size(), int64(len(b))) // and they are missing
		testkit.Must(l.StagePlaced(b, 1, 0, Placed{Blocks: placed}))
		testkit.NoErr(t, l.Flush())
		testkit.Must(os.ReadFile(l.active().path))
		l.wantCorruptionAt(100, testkit.Must(l.inFile(0, 1<<20)))
	})
	t.Run("during the check", func(t *testing.T) {
		l := newFileLog(t, 50)
		q := Query{MaxBytes: 200_000, Limit: 500, InFile: true, Check: func(b record.Batch) error {
			if b.BaseOffset() == 10 {
				l.flip(500, time.Now())
				l.checks(30, 10) // another reader notices the change
			}
			return nil
		}}
		b := testkit.Must(l.Read(q))
		b.Release()
		_, err := l.inFile(0, 200_000)
		testkit.WantErr(t, err, ErrCorrupt)
	})
	t.Run("in a field without a CRC", func(t *testing.T) {
		l := newFileLog(t, 10)
		l.reopen()
		refuse := func(record.Batch) error { return ErrCorrupt }
		for range 2 {
			_, err := l.Read(Query{MaxBytes: 1 << 20, Limit: 100, InFile: true, Check: refuse})
			testkit.WantErr(t, err, ErrCorrupt)
		}
	})
}

// Compaction and mirrors leave batches with fewer records than offsets, or with none.
func TestExtentWithGaps(t *testing.T) {
	l := newFileLog(t, 10)
	l.checks(0, 10)
	mustAppend(t, l.Log, spread(t, 5, 20), 1)
	for range 2 {
		b := testkit.Must(l.inFile(0, 1<<20))
		if b.Extent.Records() != 105 || b.Next != 120 {
			t.Errorf("%d records up to offset %d", b.Extent.Records(), b.Next)
		}
		b.Release()
	}
	size := l.Size()
	mustAppend(t, l.Log, spread(t, 0, 20), 1)
	if b := testkit.Must(l.inFile(0, 1<<20)); int64(len(b.Data)) != size {
		t.Errorf("%d bytes are copied, want %d without the empty batch", len(b.Data), size)
	}
}

// spread returns a batch with more offsets than records.
func spread(t *testing.T, records, offsets int) []byte {
	b := build(t, max(records, 1), 10, 1)
	if records == 0 {
		b = b[:record.HeaderSize]
	}
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[23:], uint32(offsets-1))
	binary.BigEndian.PutUint32(b[57:], uint32(records))
	binary.BigEndian.PutUint32(b[17:], crc.Sum(b[21:]))
	return b
}

func TestExtentOutlivesItsSegment(t *testing.T) {
	l := newFileLog(t, 500) // large enough to be freed in steps
	want, path := all(t, l.Log), l.active().path
	b := testkit.Must(l.inFile(0, 8<<20))
	defer b.Release()
	l.DropBefore(l.NextOffset())
	l.reopen()
	_, err := os.Stat(path)
	testkit.WantErr(t, err, os.ErrNotExist)
	b.Extent.confirmed = time.Time{}
	if !bytes.Equal(bytesOf(t, b), want) {
		t.Error("the bytes have changed")
	}
}

// A reader of old records fills only its part of the page cache. The newest records stay, although it reads them too.
func TestOldRecordsLeaveThePageCache(t *testing.T) {
	if vfs.Portable {
		t.Skip("this build does not look at the page cache")
	}
	l := newFileLog(t, 0)
	l.handles.LimitOldPages(oldChunk)
	batch := build(t, 1, 1<<20, 1)
	for i := range 40 {
		if i == 23 {
			l.evict()
		}
		mustAppend(t, l.Log, batch, 1)
	}
	for offset := range int64(40) {
		b := testkit.Must(l.inFile(offset, len(batch)))
		if want := offset < 24; b.Backlog != want {
			t.Errorf("offset %d: backlog %v", offset, b.Backlog)
		}
		b.Release()
		for _, e := range l.handles.old.chunks {
			e.Value.(*oldUse).at = time.Time{}
		}
	}
	f := testkit.Must(vfs.Default.Open(l.active().path))
	defer func() { testkit.NoErr(t, f.Close()) }()
	for chunk, want := range []bool{false, false, true, true, true} {
		if got := vfs.IsCached(f, int64(chunk)*oldChunk, oldChunk); got != want {
			t.Errorf("chunk %d is in the page cache: %v", chunk, got)
		}
	}
}

func TestOldPagesStayWhileTheyAreUsed(t *testing.T) {
	c, now := NewHandles(0), time.Now()
	c.LimitOldPages(oldChunk)
	drop := c.old.touch("a", 0, 3*oldChunk, true, now)
	if drop = append(drop, c.old.touch("a", 0, 1, false, now.Add(oldGrace))...); len(drop) != 0 {
		t.Errorf("%v are dropped at once", drop)
	}
	drop = c.old.touch("b", 0, 1, false, now.Add(time.Minute))
	if want := []chunkName{{"a", 1}, {"a", 2}}; !slices.Equal(drop, want) {
		t.Errorf("%v are dropped, want %v", drop, want)
	}
}

// CopyBytes limits a copy, and not an Extent.
func TestCopyBytes(t *testing.T) {
	l, size := newFileLog(t, 20), len(build(t, 10, 1000, 1))
	for _, c := range []struct {
		inFile             bool
		copyBytes, batches int
	}{{true, NoCopy, 20}, {true, 1, 20}, {false, 0, 20}, {false, 3 * size, 3}, {false, 1, 1}, {false, NoCopy, 0}} {
		b := testkit.Must(l.Read(Query{MaxBytes: 1 << 20, Limit: math.MaxInt64, InFile: c.inFile, CopyBytes: c.copyBytes}))
		if b.Len() != c.batches*size {
			t.Errorf("%+v: %d batches", c, b.Len()/size)
		}
		b.Release()
	}
}

// The files that extents keep are bounded without a share, too, and also count when their logs have given them up.
func TestExtentsKeepABoundedNumberOfFiles(t *testing.T) {
	l := newFileLog(t, 20)
	l.handles.inUse = mostKeptOpen - 1
	kept := testkit.Must(l.inFile(0, 1<<20))
	l.reopen()
	copied := testkit.Must(l.inFile(0, 1<<20))
	kept.Extent.Release()
	again := testkit.Must(l.inFile(0, 1<<20))
	defer again.Release()
	if copied.Extent != nil || again.Extent == nil {
		t.Errorf("the extents are %v at the limit, and %v below it", copied.Extent, again.Extent)
	}
}

// Responses that wait for slow clients keep no more files open than the readers' share. Further ones are copied.
func TestExtentsStayWithinTheShareOfReaders(t *testing.T) {
	first := newFileLog(t, 20)
	first.handles.LimitReaders(1)
	second := &fileLog{t: t, Log: mustOpen(t, Options{FS: vfs.Default, Dir: t.TempDir(), Handles: first.handles})}
	defer closeLog(t, second.Log)
	mustAppend(t, second.Log, build(t, 200, 1000, 1), 1)

	for i, l := range []*fileLog{first, second} {
		b := testkit.Must(l.inFile(0, 1<<20))
		defer b.Release()
		if b.Len() < leastExtent || (b.Extent != nil) != (i == 0) {
			t.Errorf("read %d has %d bytes, and the extent %v", i, b.Len(), b.Extent)
		}
	}
}
