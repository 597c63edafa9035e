package segment

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

const partsDir = "backfill"

var errSourceGone = errors.New("the source has no more bytes")

// fileSource has the beginning of one segment.
type fileSource struct {
	data []byte
	// reading, if set, is called before each read with its position.
	reading  func(pos int64)
	opened   []int64
	failures []error
	pos      int64
}

func (s *fileSource) Open(_ Info, from int64) (io.ReadCloser, error) {
	s.opened, s.pos = append(s.opened, from), from
	return io.NopCloser(s), nil
}

func (s *fileSource) Failed(err error) { s.failures = append(s.failures, err) }

func (s *fileSource) Read(p []byte) (int, error) {
	if s.reading != nil {
		s.reading(s.pos)
	}
	if s.pos >= int64(len(s.data)) {
		return 0, errSourceGone
	}
	n := copy(p, s.data[s.pos:])
	s.pos += int64(n)
	return n, nil
}

// lacking is a copy of a log without the file of one segment.
type lacking struct {
	*Log
	t     *testing.T
	whole Options
	// gap is the missing segment, and want has its bytes.
	gap  Info
	want []byte

	mem *vfs.MemFS
	// before, if set, sees the calls to mem.
	before func(testkit.Op) error
}

func newLacking(t *testing.T, whole Options, missing int) *lacking {
	t.Helper()
	l := &lacking{t: t, whole: whole, gap: whole.Segments[missing]}
	files := testkit.Tree{}
	for _, i := range whole.Segments {
		files[i.Name()] = content(t, whole, i.Name())
	}
	l.want = files[l.gap.Name()]
	delete(files, l.gap.Name())

	mem := vfs.NewCrashableMem()
	files.Write(t, mem, whole.Dir)
	return l.openOn(mem)
}

// openOn opens the same log on a disk, as a new process does.
func (l *lacking) openOn(mem *vfs.MemFS) *lacking {
	l.t.Helper()
	n := &lacking{t: l.t, whole: l.whole, gap: l.gap, want: l.want, mem: mem}
	o := l.whole
	o.Missing, o.Parts = []string{l.gap.Name()}, partsDir
	o.FS = testkit.Watch(mem, func(op testkit.Op) error {
		if n.before == nil {
			return nil
		}
		return n.before(op)
	})
	n.Log = mustOpen(l.t, o)
	l.t.Cleanup(func() { closeLog(l.t, n.Log) })
	return n
}

// fail lets the chosen calls to the disk fail.
func (l *lacking) fail(chosen func(testkit.Op) bool, err error) {
	l.before = func(op testkit.Op) error {
		if chosen(op) {
			return err
		}
		return nil
	}
}

func (l *lacking) afterPowerCut() *lacking { return l.openOn(l.mem.CrashClone(vfs.CrashCloneCfg{})) }

func (l *lacking) fetch(ctx context.Context, sources ...Source) error {
	return l.Backfill(ctx, []Info{l.gap}, BackfillOptions{Sources: sources, Check: withCopies().Check})[0]
}

// finish backfills the rest from an intact source, and returns the position from which it was needed.
func (l *lacking) finish() (from int64) {
	l.t.Helper()
	l.before = nil
	src := &fileSource{data: l.want}
	testkit.NoErr(l.t, l.fetch(l.t.Context(), src))
	l.wantComplete()
	l.afterPowerCut().wantComplete()
	if len(src.opened) == 0 {
		return l.gap.Size
	}
	return src.opened[0]
}

func (l *lacking) wantComplete() {
	l.t.Helper()
	if missing, n := l.Missing(); l.IsIncomplete() || len(missing) > 0 || n != 0 {
		l.t.Fatalf("%d bytes of %v are missing", n, missing)
	}
	if !bytes.Equal(content(l.t, Options{FS: l.mem, Dir: l.dir}, l.gap.Name()), l.want) {
		l.t.Fatal("the file has other bytes")
	}
	testkit.Must(l.readBytes(l.gap.BaseOffset, 1, math.MaxInt64))
}

func (l *lacking) wantMissing() {
	l.t.Helper()
	if missing, _ := l.Missing(); !l.IsIncomplete() || !slices.Equal(missing, []Info{l.gap}) {
		l.t.Fatalf("missing are %v", missing)
	}
	_, err := l.readBytes(l.gap.BaseOffset, 1, math.MaxInt64)
	wantOnlyMissing(l.t, "a read", err)
}

func wantOnlyMissing(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, ErrMissing) || errors.Is(err, ErrOutOfRange) || IsCorruption(err) {
		t.Fatalf("%s: %v, want ErrMissing", what, err)
	}
}

// Rule V4: what needs a missing segment fails with ErrMissing. All else has the answer of a complete log.
func TestMissingSegmentIsNoData(t *testing.T) {
	o := filled(t)
	whole, l := mustOpen(t, o), newLacking(t, o, 1)
	defer closeLog(t, whole)
	inGap := func(offset int64) bool { return l.gap.BaseOffset <= offset && offset < l.gap.NextOffset }

	for offset := range o.NextOffset + 1 {
		got, err := l.readBytes(offset, 500, math.MaxInt64)
		if inGap(offset) {
			wantOnlyMissing(t, fmt.Sprint("offset ", offset), err)
		} else if want := testkit.Must(whole.readBytes(offset, 500, math.MaxInt64)); !bytes.Equal(got, want) {
			t.Fatalf("offset %d: %d of %d bytes, %v", offset, len(got), len(want), err)
		}
	}
	for ts := int64(0); ts < 6100; ts += 35 {
		want, found, _ := whole.OffsetForTimestamp(ts, math.MaxInt64)
		got, ok, err := l.OffsetForTimestamp(ts, math.MaxInt64)
		if found && inGap(want.Offset) {
			wantOnlyMissing(t, fmt.Sprint("time ", ts), err)
		} else if got != want || ok != found || err != nil {
			t.Fatalf("time %d: %v, want %v: %v", ts, got, want, err)
		}
	}

	if top, _, err := l.MaxTimestamp(math.MaxInt64); err != nil || top.Timestamp != 5995 {
		t.Errorf("the largest timestamp: %v, %v", top, err)
	}
	_, _, err := l.MaxTimestamp(l.gap.NextOffset)
	wantOnlyMissing(t, "the largest timestamp", err)
	wantOnlyMissing(t, "all batches", l.EachBatch(0, math.MaxInt64, anyBatch))
	pin := l.Capture()
	defer pin.Release()
	wantOnlyMissing(t, "all pinned batches",
		pin.EachBatch(t.Context(), 0, o.NextOffset, nil, func(record.Batch, bool) error { return nil }))
	r, _ := l.Tiers().NewReader(l.gap, anyBatch)
	_, err = io.ReadAll(r)
	wantOnlyMissing(t, "an upload", err)
}

// transactionalLog returns a checkpointed log of several segments with aborted transactions.
func transactionalLog(t *testing.T) Options {
	batches, _, _ := transactions(t, 600, 1)
	o := memOptions()
	l := logOf(t, o, batches, 7)
	defer closeLog(t, l)
	return checkpoint(t, l, o)
}

// Rule V4: the marker of a transaction may be in a missing segment. Its records must not look committed.
func TestMissingSegmentHidesNoAbortedTransaction(t *testing.T) {
	o := transactionalLog(t)
	whole, l := mustOpen(t, o), newLacking(t, o, 1)
	defer closeLog(t, whole)
	stable := o.Segments[len(o.Segments)-2].LastStable

	for offset := range stable {
		want := testkit.Must(whole.readCommitted(offset, 1, stable))
		got, err := l.readCommitted(offset, 1, stable)
		if offset < l.gap.NextOffset && want.Next > o.Segments[0].LastStable {
			wantOnlyMissing(t, fmt.Sprint("offset ", offset), err)
		} else if err != nil || !slices.Equal(got.Aborted, want.Aborted) {
			t.Fatalf("offset %d: %v, want %v: %v", offset, got.Aborted, want.Aborted, err)
		}
	}
	if o.Segments[0].LastStable == l.gap.BaseOffset {
		t.Error("no transaction reaches into the missing segment")
	}
}

// Rule V4: only a listed and sealed segment may be absent.
func TestAbsentFileIsStillCorruption(t *testing.T) {
	for name, c := range map[string]struct{ absent, listed int }{
		"another one is listed": {1, 0},
		"the active segment":    {2, 2},
	} {
		l, o := sealedLog(t, vfs.NewCrashableMem(), 2)
		closeLog(t, l)
		testkit.NoErr(t, o.FS.Remove(o.FS.PathJoin(o.Dir, o.Segments[c.absent].Name())))
		o.Missing = []string{o.Segments[c.listed].Name()}
		if _, err := Open(o); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestChecksSkipAMissingSegment(t *testing.T) {
	l := newLacking(t, filled(t), 1)
	var checked int64
	testkit.NoErr(t, l.Verify(t.Context(), nil, func(b record.Batch) error {
		checked += int64(b.Size())
		return nil
	}))
	if want := l.Size() - l.gap.Size; checked != want {
		t.Errorf("%d of %d bytes were checked", checked, want)
	}
	if done, err := l.Repair(t.Context(), withCopies()); err != nil || done.Batches+len(done.Unreadable) > 0 {
		t.Errorf("a repair: %+v, %v", done, err)
	}
	if n, err := l.ReadFile(l.gap.Name(), make([]byte, 10), 0); n != 0 || err != nil {
		t.Errorf("another replica gets %d bytes, %v", n, err)
	}
	l.afterPowerCut().wantMissing()

	l.finish()
	if n, err := l.ReadFile(l.gap.Name(), make([]byte, 10), 0); n != 10 || err != nil {
		t.Errorf("after the backfill, another replica gets %d bytes, %v", n, err)
	}
}

// Rule V8: behind the applied bytes, a file may have a valid batch that is never committed.
func TestReadFileEndsWithTheAppliedBytes(t *testing.T) {
	l, o := sealedLog(t, vfs.NewCrashableMem(), 0)
	defer closeLog(t, l)
	s := o.Segments[0]
	patch(t, o, s.Name(), s.Size, stamped(build(t, 1, 10, 1), s.NextOffset, 1))

	for _, off := range []int64{0, s.Size - 1, s.Size} {
		if n, err := l.ReadFile(s.Name(), make([]byte, 1000), off); int64(n) != s.Size-off || err != nil {
			t.Errorf("%d bytes from byte %d of %d: %v", n, off, s.Size, err)
		}
	}
}

// No source has the whole segment intact, but each batch is intact somewhere.
func TestBackfillFromImperfectSources(t *testing.T) {
	o := transactionalLog(t)
	for name, field := range map[string]int64{"offset": 7, "length": 10, "epoch": 15, "CRC": 18, "record": 65} {
		t.Run(name, func(t *testing.T) {
			l := newLacking(t, o, 1)
			at := func(eighths int64) int64 {
				from, _ := batchAround(l.want, l.gap.Size*eighths/8)
				return from.pos
			}
			flipped := func(a, b int64) []byte {
				return testkit.Flip(testkit.Flip(l.want, int(at(a)+field)), int(at(b)+field))
			}
			empty, lagging := &fileSource{}, &fileSource{data: l.want[:at(2)+30]}
			first, second := &fileSource{data: flipped(3, 6)}, &fileSource{data: flipped(4, 7)}
			testkit.NoErr(t, l.fetch(t.Context(), empty, lagging, first, second))

			l.wantComplete()
			index := idxName(l.gap.Name())
			if !bytes.Equal(content(t, Options{FS: l.mem, Dir: o.Dir}, index), content(t, o, index)) {
				t.Error("the index differs from that of the appends")
			}
			if !slices.Equal(first.opened, []int64{at(2), at(4), at(7)}) ||
				!slices.Equal(second.opened, []int64{at(3), at(6)}) {
				t.Errorf("the sources were read from %v and %v", first.opened, second.opened)
			}
			testkit.WantErr(t, first.failures[0], ErrCorrupt)
			if err := lagging.failures[0]; !errors.Is(err, errSourceGone) || IsCorruption(err) {
				t.Errorf("the source that lags: %v", err)
			}
		})
	}
}

// The batches are intact, but they do not end with the segment.
func TestBackfillRefusesAnotherSegment(t *testing.T) {
	whole, o := sealedLog(t, vfs.NewCrashableMem(), 1)
	closeLog(t, whole)
	l := newLacking(t, o, 0)
	pad := 0
	for len(build(t, 1, pad, 1)) < len(l.want) {
		pad++
	}
	for name, b := range map[string][]byte{
		"too many offsets": build(t, 3, 10, 1),
		"too few bytes":    build(t, 2, 10, 1),
		"too few offsets":  build(t, 1, pad, 1),
	} {
		src := &fileSource{data: stamped(b, 0, 1)}
		if err := l.fetch(t.Context(), src); !errors.Is(err, ErrNoSource) || !IsCorruption(src.failures[0]) {
			t.Errorf("%s: %v, %v", name, err, src.failures)
		}
	}
	l.finish()
}

func TestBackfillContinues(t *testing.T) {
	o := filled(t)
	for name, next := range map[string]func(*lacking) *lacking{
		"in the same process": func(l *lacking) *lacking { return l },
		"in the next process": func(l *lacking) *lacking { return l.openOn(l.mem) },
		"after a power cut":   (*lacking).afterPowerCut,
	} {
		t.Run(name, func(t *testing.T) {
			l := newLacking(t, o, 1)
			stop, _ := batchAround(l.want, 20_000)
			err := l.fetch(t.Context(), &fileSource{data: testkit.Flip(l.want, 20_000)})
			if !errors.Is(err, ErrNoSource) || IsCorruption(err) { // this replica is not corrupt
				t.Fatal(err)
			}
			l.wantMissing()
			if _, n := l.Missing(); n != l.gap.Size-stop.pos {
				t.Errorf("%d bytes are left, want %d", n, l.gap.Size-stop.pos)
			}
			if from := next(l).finish(); from != stop.pos {
				t.Errorf("it continues at byte %d, want %d", from, stop.pos)
			}
		})
	}
}

func TestBackfillIsInterrupted(t *testing.T) {
	o := filled(t)
	for want, interrupt := range map[error]func(*lacking, context.CancelFunc){
		context.Canceled: func(_ *lacking, cancel context.CancelFunc) { cancel() },
		ErrClosed:        func(l *lacking, _ context.CancelFunc) { closeLog(t, l.Log) },
	} {
		l := newLacking(t, o, 1)
		ctx, cancel := context.WithCancel(t.Context())
		stop, end := batchAround(l.want, 20_000)
		testkit.WantErr(t, l.fetch(ctx, &fileSource{data: l.want, reading: func(pos int64) {
			if pos == stop.pos {
				interrupt(l, cancel)
			}
		}}), want)
		cancel()

		if from := l.afterPowerCut().finish(); from != end.pos {
			t.Errorf("%v: it continues at byte %d, want %d", want, from, end.pos)
		}
	}
}

func TestClosedLogBackfillsNothing(t *testing.T) {
	l := newLacking(t, filled(t), 1)
	closeLog(t, l.Log)
	l.before = func(op testkit.Op) error {
		t.Errorf("after the close: %+v", op)
		return nil
	}
	testkit.WantErr(t, l.fetch(t.Context(), &fileSource{data: l.want}), ErrClosed)
}

func TestBackfillAfterItsPartWasRemoved(t *testing.T) {
	l := newLacking(t, filled(t), 1)
	testkit.WantErr(t, l.fetch(t.Context(), &fileSource{data: l.want[:20_000]}), ErrNoSource)
	testkit.NoErr(t, l.mem.RemoveAll(partsDir))
	l.finish()
}

// The write of a part of an unreadable block fails each time.
func TestBackfillLeavesAPartWithABadBlock(t *testing.T) {
	l := newLacking(t, filled(t), 1)
	testkit.WantErr(t, l.fetch(t.Context(), &fileSource{data: l.want[:20_000]}), ErrNoSource)
	l.fail(func(op testkit.Op) bool { return op.Kind == testkit.OpWriteAt }, syscall.EIO)
	for range 2 {
		testkit.WantErr(t, l.fetch(t.Context(), &fileSource{data: l.want}), syscall.EIO)
	}
	if from := l.finish(); from != 0 {
		t.Errorf("it goes on at byte %d of the same file", from)
	}
}

// Rule V4: after a power cut before any step, the segment is missing or complete. If readers had it, it is complete.
func TestBackfillPowerCut(t *testing.T) {
	type cut struct {
		mem      *vfs.MemFS
		readable bool
	}
	var cuts []cut
	l, rng := newLacking(t, filled(t), 1), rand.New(rand.NewPCG(1, 2))
	l.before = func(testkit.Op) error {
		for _, percent := range []int{0, 30, 50, 50, 70, 70, 100} {
			mem := l.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})
			cuts = append(cuts, cut{mem, !l.IsIncomplete()})
		}
		return nil
	}
	testkit.WantErr(t, l.fetch(t.Context(), &fileSource{data: l.want[:20_000]}), ErrNoSource)
	testkit.NoErr(t, l.fetch(t.Context(), &fileSource{data: l.want}))
	testkit.NoErr(t, l.RemoveParts())
	if _, err := l.mem.CrashClone(vfs.CrashCloneCfg{}).Stat(partsDir); err == nil {
		t.Error("the removed parts come back")
	}

	for _, c := range cuts {
		after := l.openOn(c.mem)
		if c.readable || !after.IsIncomplete() {
			after.wantComplete()
		}
		after.finish()
	}
}

// The process is killed before each step. The next one takes all written batches, and makes them durable itself.
func TestBackfillIsKilled(t *testing.T) {
	o := filled(t)
	for step, killed := 0, true; killed; step++ {
		l := newLacking(t, o, 1)
		var steps int
		var written int64
		l.before = func(op testkit.Op) error {
			if steps++; steps > step {
				return syscall.EINTR
			}
			if op.Kind == testkit.OpWriteAt {
				written = op.At + op.Size
			}
			return nil
		}
		_ = l.fetch(t.Context(), &fileSource{data: l.want[:20_000]}, &fileSource{data: l.want}) // no one gets it
		killed = steps > step

		if from := l.openOn(l.mem).finish(); from != written {
			t.Errorf("step %d: it continues at byte %d, written are %d", step, from, written)
		}
	}
}

func TestBackfillPowerCutInLargeSegment(t *testing.T) {
	o := memOptions()
	whole, b := mustOpen(t, o), build(t, 1, chunkSize, 1)
	for range partSyncBytes/chunkSize + 2 {
		mustAppend(t, whole, b, 1)
	}
	whole.Seal(whole.NextOffset())
	testkit.NoErr(t, whole.Flush())
	o = checkpoint(t, whole, o)
	closeLog(t, whole)

	l := newLacking(t, o, 0)
	var after *lacking
	testkit.NoErr(t, l.fetch(t.Context(), &fileSource{data: l.want, reading: func(pos int64) {
		if pos == l.gap.Size-int64(len(b)) {
			after = l.afterPowerCut()
		}
	}}))
	if from := after.finish(); from < partSyncBytes {
		t.Errorf("it continues at byte %d", from)
	}
}

// The first call fetches half of the segment. Then the disk fails.
func TestBackfillOnAFailingDisk(t *testing.T) {
	o := filled(t)
	is := func(kind, path string) func(testkit.Op) bool {
		return func(op testkit.Op) bool { return op.Kind == kind && strings.HasSuffix(op.Path, path) }
	}
	failedSync := is(testkit.OpSync, partSuffix)
	for name, c := range map[string]struct {
		fails func(testkit.Op) bool
		err   error
		kept  int64 // halves of the segment
	}{
		"a full disk":       {is(testkit.OpWriteAt, partSuffix), syscall.ENOSPC, 1},
		"a write":           {is(testkit.OpWriteAt, partSuffix), syscall.EIO, 1},
		"the open":          {is(testkit.OpOpen, partSuffix), syscall.EMFILE, 1},
		"the rename":        {is(testkit.OpRename, partSuffix), syscall.ENOSPC, 2},
		"the sync of bytes": {failedSync, syscall.EIO, 0},
		"the sync and the removal": {
			func(op testkit.Op) bool { return failedSync(op) || op.Kind == testkit.OpRemove }, syscall.EIO, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLacking(t, o, 1)
			half, _ := batchAround(l.want, l.gap.Size/2)
			testkit.WantErr(t, l.fetch(t.Context(), &fileSource{data: l.want[:half.pos]}), ErrNoSource)

			l.fail(c.fails, c.err)
			src := &fileSource{data: l.want}
			if err := l.fetch(t.Context(), src); !errors.Is(err, c.err) || IsCorruption(err) || len(src.failures) > 0 {
				t.Fatalf("%v, and the source is blamed for %v", err, src.failures)
			}
			l.wantMissing()
			if from, want := l.finish(), []int64{0, half.pos, l.gap.Size}[c.kept]; from != want {
				t.Errorf("it continues at byte %d, want %d", from, want)
			}
		})
	}
}

// A failed sync of the log's directory is never repeated, and no checkpoint may rely on the new name.
func TestBackfillWithAFailedDirectorySync(t *testing.T) {
	l := newLacking(t, filled(t), 1)
	l.fail(func(op testkit.Op) bool { return op.Kind == testkit.OpSync && op.Path == l.dir }, syscall.EIO)
	for range 2 {
		testkit.WantErr(t, l.fetch(t.Context(), &fileSource{data: l.want}), ErrUnreadable)
		l.before = nil
		l.wantMissing()
	}
	pin := l.Capture()
	defer pin.Release()
	testkit.WantErr(t, pin.Sync(), syscall.EIO)
}

// Rule V7: before each step of its backfill, the segment leaves the log, and a checkpoint removes its files.
func TestSegmentGoesDuringItsBackfill(t *testing.T) {
	whole, o := sealedLog(t, vfs.NewCrashableMem(), 2)
	defer closeLog(t, whole)
	in, out := rewritten(t, whole, 0, 2, even)
	output := testkit.Tree{out.Info.Name(): content(t, Options{FS: o.FS, Dir: preparedDir}, out.Info.Name())}

	for name, remove := range map[string]func(*lacking){
		"retention":  func(l *lacking) { l.DropBefore(l.gap.NextOffset) },
		"compaction": func(l *lacking) { mustReplace(t, l.Log, in, out) },
		"tiering": func(l *lacking) {
			i := l.gap
			i.Folder.Term = 1
			l.Tiers().Offload(i)
		},
	} {
		for step := range 20 {
			l := newLacking(t, o, 0)
			output.Write(t, l.mem, preparedDir)
			goes := func() {
				l.before = nil
				remove(l)
				checkpoint(t, l.Log, o)
			}
			l.before = func(op testkit.Op) error {
				if step--; step < 0 && op.Path != l.dir { // a checkpoint waits for the sync of the directory
					goes()
				}
				return nil
			}
			testkit.NoErr(t, l.fetch(t.Context(), &fileSource{data: l.want}))
			if l.before != nil {
				goes()
			}
			testkit.NoErr(t, l.RemoveParts())

			names := testkit.Must(vfs.List(l.mem, l.dir))
			_, err := l.mem.Stat(partsDir)
			if l.IsIncomplete() || err == nil || slices.ContainsFunc(names, func(n string) bool {
				return strings.HasPrefix(n, strings.TrimSuffix(l.gap.Name(), "seg"))
			}) {
				t.Fatalf("%s: the log has %v, and the parts: %v", name, names, err)
			}
		}
	}
}

func TestRemovePartsKeepsThoseOfMissingSegments(t *testing.T) {
	l := newLacking(t, filled(t), 1)
	testkit.WantErr(t, l.fetch(t.Context(), &fileSource{data: l.want[:20_000]}), ErrNoSource)
	testkit.Tree{FileName(0) + partSuffix: {1}}.Write(t, l.mem, partsDir)
	testkit.NoErr(t, l.RemoveParts())
	if names := testkit.Must(vfs.List(l.mem, partsDir)); !slices.Equal(names, []string{l.gap.Name() + partSuffix}) {
		t.Errorf("the parts are %v", names)
	}
}

// A reader gets ErrMissing until it gets the right bytes, while appends and checkpoints go on.
func TestReadsDuringABackfill(t *testing.T) {
	l := newLacking(t, filled(t), 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	ended := make(chan error, 1)
	wg.Go(func() { ended <- l.fetch(t.Context(), &fileSource{data: l.want}) })

	for last := false; !last; {
		last = len(ended) > 0
		got, err := l.readBytes(l.gap.BaseOffset, 1<<20, math.MaxInt64)
		if !bytes.Equal(got, l.want) && (last || !errors.Is(err, ErrMissing)) {
			t.Fatalf("%d of %d bytes: %v", len(got), len(l.want), err)
		}
		mustAppend(t, l.Log, build(t, 1, 10, 1), 1)
		checkpoint(t, l.Log, l.whole)
	}
	testkit.NoErr(t, <-ended)
}
