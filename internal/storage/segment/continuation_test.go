package segment

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

const (
	stagingDir = "staging"
	ownBatches = 200
)

// returning is a log that has applied the first batches of its leader's.
type returning struct {
	*Log
	t       *testing.T
	batches []txnBatch
	// own is its checkpoint, and later that of the leader, whose files are in leader.
	own, later Options
	leader     testkit.Tree

	mem *vfs.MemFS
	// before, if set, sees the calls to mem.
	before func(testkit.Op) error
	// read counts the bytes of segments that it has read from its disk, and fetched those from the leader.
	read, fetched atomic.Int64
}

// newReturning returns a log with some of its leader's 600 batches. Its last segment is not full.
func newReturning(t *testing.T) *returning {
	r := &returning{t: t}
	r.batches, _, _ = transactions(t, 900, 1)
	r.own = r.stateAfter(ownBatches)
	r.leaderHas(600)
	return r.openOn(r.own.FS.(*vfs.MemFS))
}

func (r *returning) stateAfter(batches int) Options {
	o := memOptions()
	o.FS, o.SegmentBytes = vfs.NewCrashableMem(), 20_000
	l := logOf(r.t, o, r.batches[:batches], 7)
	defer closeLog(r.t, l)
	return checkpoint(r.t, l, o)
}

func (r *returning) leaderHas(batches int) {
	r.later, r.leader = r.stateAfter(batches), testkit.Tree{}
	for _, i := range r.later.Segments {
		r.leader[i.Name()] = content(r.t, r.later, i.Name())
	}
}

// openOn opens the own checkpoint on a disk, as a new process does.
func (r *returning) openOn(mem *vfs.MemFS) *returning {
	n := &returning{t: r.t, batches: r.batches, own: r.own, later: r.later, leader: r.leader, mem: mem}
	var mu sync.Mutex
	n.own.Parts = partsDir
	n.own.FS = testkit.Watch(mem, func(op testkit.Op) error {
		if op.Kind == testkit.OpReadAt && strings.Contains(op.Path, segSuffix) {
			n.read.Add(op.Size)
		}
		mu.Lock()
		defer mu.Unlock()
		if n.before == nil {
			return nil
		}
		return n.before(op)
	})
	n.Log = mustOpen(r.t, n.own)
	n.read.Store(0)
	r.t.Cleanup(func() { closeLog(r.t, n.Log) })
	return n
}

// leaderSource gives the leader's files until it has sent so many bytes.
type leaderSource struct {
	r     *returning
	limit int64
}

func (s leaderSource) Open(i Info, from int64) (io.ReadCloser, error) {
	return io.NopCloser(leaderReader{s, bytes.NewReader(s.r.leader[i.Name()][from:i.Size])}), nil
}

type leaderReader struct {
	leaderSource
	file *bytes.Reader
}

func (l leaderReader) Read(p []byte) (int, error) {
	if l.r.fetched.Load() >= l.limit {
		return 0, errSourceGone
	}
	n, err := l.file.Read(p)
	l.r.fetched.Add(int64(n))
	return n, err
}

func (leaderSource) Failed(error) {}

// build runs a Continuation that gets up to limit bytes. prepare may be nil.
func (r *returning) build(limit int64, prepare func(*Continuation)) (needs Needs, omitted []Info, err error) {
	pin := r.Capture()
	defer pin.Release()
	testkit.NoErr(r.t, pin.Sync())
	testkit.NoErr(r.t, vfs.MkdirAllSync(r.mem, stagingDir))

	later := r.later
	later.Dir = stagingDir
	c := testkit.Must(pin.Continue(later))
	if prepare != nil {
		prepare(c)
	}
	r.fetched.Store(0)
	omitted, err = c.Build(r.t.Context(), func() []Source { return []Source{leaderSource{r, limit}} }, anyBatch)
	return c.Needs(), omitted, err
}

// finish builds all files, and compares them with the leader's after a power cut.
func (r *returning) finish() Needs {
	r.t.Helper()
	r.before = nil
	needs, _, err := r.build(math.MaxInt64, nil)
	testkit.NoErr(r.t, err)
	testkit.NoErr(r.t, vfs.SyncDir(r.mem, stagingDir))
	r.wantLeaders(r.mem.CrashClone(vfs.CrashCloneCfg{}))
	return needs
}

func (r *returning) wantLeaders(fs vfs.FS) {
	r.t.Helper()
	for _, i := range r.later.Segments {
		if got := content(r.t, Options{FS: fs, Dir: stagingDir}, i.Name()); !bytes.HasPrefix(got, r.leader[i.Name()]) {
			r.t.Fatalf("%s differs from the leader's", i.Name())
		}
	}
}

// wantIndexes compares the staged index files with those that the leader's batches give.
func (r *returning) wantIndexes() {
	r.t.Helper()
	for _, i := range r.later.Segments {
		want := testkit.Must(indexOfStart(r.later.FS, path.Join(r.later.Dir, i.Name()), "none", i.BaseOffset, i.Size))
		got := content(r.t, Options{FS: r.mem, Dir: stagingDir}, idxName(i.Name()))
		if !bytes.Equal(got, encodeIndex(i.BaseOffset, &want.published)) {
			r.t.Errorf("the index of %s is wrong", i.Name())
		}
	}
}

func bytesIn(o Options) (n int64) {
	for _, i := range o.Segments {
		n += i.Size
	}
	return n
}

func (r *returning) missed() int64 { return bytesIn(r.later) - bytesIn(r.own) }

// last is the segment that the log appends to.
func (r *returning) last() Info { return r.own.Segments[len(r.own.Segments)-1] }

// leaveRemains puts a batch behind the end that passes all checks, and was never applied.
func (r *returning) leaveRemains() {
	last := r.last()
	patch(r.t, Options{FS: r.mem, Dir: r.own.Dir}, last.Name(), last.Size, stamped(build(r.t, 1, 9, 5), last.NextOffset, 1))
}

// Rule J1.
func TestContinuationFetchesOnlyWhatWasMissed(t *testing.T) {
	r := newReturning(t)
	r.leaveRemains()
	needs := r.finish()

	if got := r.fetched.Load(); got != r.missed() || needs.Sealed+needs.Active != got || r.read.Load() != 0 {
		t.Errorf("it has missed %d bytes, fetched %d and read %d: %+v", r.missed(), got, r.read.Load(), needs)
	}
	if !needs.Appends || needs.Omits || needs.Reused != bytesIn(r.own) {
		t.Errorf("%+v", needs)
	}
	r.wantIndexes()
}

// Rule J5: neither a failure nor a newer offer repeats work.
func TestContinuationKeepsTheWorkOfEarlierOnes(t *testing.T) {
	const lostPerRound = filesAtOnce * 1000 // the batch in which the source has ended
	r := newReturning(t)
	fetched, rounds := int64(0), int64(0)
	for _, batches := range []int{ownBatches + 5, 300, 600, 600, 601, 900} {
		r.leaderHas(batches)
		_, _, _ = r.build(12_000, nil)
		fetched, rounds = fetched+r.fetched.Load(), rounds+1
	}
	r.finish()

	if again := fetched + r.fetched.Load() - r.missed(); again > rounds*lostPerRound {
		t.Errorf("%d bytes were fetched twice", again)
	}
	if read := r.read.Load(); read > rounds*filesAtOnce*2*indexInterval {
		t.Errorf("%d bytes were read", read)
	}
	r.wantIndexes()
}

// Rule J3: the Raft log may have overwritten what an earlier Continuation has appended.
func TestPlacesVoidAppendedBytes(t *testing.T) {
	r := newReturning(t)
	r.finish()
	r.ForgetAhead()
	r.leaveRemains()
	r.finish()
}

// Rule J4: a crash before any step leaves the log as it was, and the next Continuation takes no unchecked byte.
func TestContinuationPowerCut(t *testing.T) {
	r, rng := newReturning(t), rand.New(rand.NewPCG(1, 2))
	r.leaveRemains()
	var cuts []*vfs.MemFS
	r.before = func(op testkit.Op) error {
		for _, percent := range []int{0, 50, 70, 100} {
			if op.Kind != testkit.OpStat && op.Kind != testkit.OpClose {
				cuts = append(cuts, r.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng}))
			}
		}
		return nil
	}
	var passed sync.Map // an operation on a file follows each point, and so a cut
	invariant.SetPointHook(func(point string) { passed.Store(point, true) })
	defer invariant.SetPointHook(nil)
	want := all(t, r.Log)
	_, _, _ = r.build(30_000, nil)
	_, _, _ = r.build(math.MaxInt64, nil)
	r.before = nil
	for _, point := range []string{"segment.continuation.link", "segment.continuation.rename"} {
		if _, ok := passed.Load(point); !ok {
			t.Errorf("no cut at %s", point)
		}
	}

	for _, mem := range cuts {
		after := r.openOn(mem)
		if !bytes.Equal(all(t, after.Log), want) {
			t.Fatal("the log has changed")
		}
		after.finish()
	}
}

func TestContinuationRefusesOtherFiles(t *testing.T) {
	for name, change := range map[string]func(r *returning){
		"the later state is older": func(r *returning) { r.leaderHas(ownBatches - 5) },
		"a sealed file is longer":  func(r *returning) { r.later.Segments[0].Size++ },
	} {
		r := newReturning(t)
		change(r)
		pin := r.Capture()
		if c, err := pin.Continue(r.later); c != nil || err != nil {
			t.Errorf("%s: %v, %v", name, c, err)
		}
		pin.Release()
	}
}

func TestContinuationFetchesALostFile(t *testing.T) {
	r := newReturning(t)
	first := r.own.Segments[0]
	testkit.NoErr(t, r.mem.Remove(path.Join(r.own.Dir, first.Name())))
	if r.finish(); r.fetched.Load() != r.missed()+first.Size {
		t.Errorf("it has fetched %d bytes", r.fetched.Load())
	}
}

func TestContinuationOnAFailingDisk(t *testing.T) {
	for name, tc := range map[string]struct {
		kind, suffix string
		mustCopy     bool
	}{
		"no hard links":              {testkit.OpLink, segSuffix, true},
		"its own file is not synced": {testkit.OpSync, segSuffix, true},
		"a part is not synced":       {testkit.OpSync, partSuffix, false},
		"a write fails":              {testkit.OpWriteAt, segSuffix, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReturning(t)
			r.before = func(op testkit.Op) error {
				if op.Kind == tc.kind && strings.HasSuffix(op.Path, tc.suffix) {
					return syscall.EIO
				}
				return nil
			}
			_, _, err := r.build(math.MaxInt64, nil)
			testkit.WantErr(t, err, syscall.EIO)
			if got := strings.Contains(fmt.Sprint(err), ErrMustCopy.Error()); got != tc.mustCopy {
				t.Errorf("the error is %v", err)
			}
			r.finish()
		})
	}
}

// omit builds the later state without its sealed segments, and opens it after a power cut.
func (r *returning) omit() *Log {
	r.t.Helper()
	needs, omitted, err := r.build(math.MaxInt64, func(c *Continuation) { c.OmitSealed(false) })
	testkit.NoErr(r.t, err)
	if active := r.later.Segments[len(r.later.Segments)-1]; !needs.Omits || r.fetched.Load() != active.Size {
		r.t.Fatalf("it has fetched %d bytes: %+v", r.fetched.Load(), needs)
	}
	testkit.NoErr(r.t, vfs.SyncDir(r.mem, stagingDir))

	r.mem = r.mem.CrashClone(vfs.CrashCloneCfg{})
	testkit.NoErr(r.t, r.mem.RemoveAll(r.own.Dir))
	for _, i := range omitted {
		r.later.Missing = append(r.later.Missing, i.Name())
	}
	return r.openLater()
}

func (r *returning) openLater() *Log {
	o := r.later
	o.FS, o.Dir, o.Parts = r.mem, stagingDir, partsDir
	l := mustOpen(r.t, o)
	r.t.Cleanup(func() { closeLog(r.t, l) })
	return l
}

func (r *returning) backfill(l *Log, i Info, limit int64) error {
	r.fetched.Store(0)
	return l.Backfill(r.t.Context(), []Info{i}, BackfillOptions{Sources: []Source{leaderSource{r, limit}}, Check: anyBatch})[0]
}

// The log's own file stays whole while it gets the name of a head.
func TestPowerCutBeforeAHeadIsDurable(t *testing.T) {
	r, rng := newReturning(t), rand.New(rand.NewPCG(1, 2))
	var cuts []*vfs.MemFS
	invariant.SetPointHook(func(point string) {
		for i := 0; i < 10 && point == "segment.continuation.head"; i++ {
			cuts = append(cuts, r.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng}))
		}
	})
	defer invariant.SetPointHook(nil)
	want := all(t, r.Log)
	r.omit()
	invariant.SetPointHook(nil)

	if len(cuts) == 0 {
		t.Fatal("no head was kept")
	}
	for _, mem := range cuts {
		after := r.openOn(mem)
		if !bytes.Equal(all(t, after.Log), want) {
			t.Fatal("the log has changed")
		}
		after.finish()
	}
}

// Rule V5: the beginning of an omitted segment stays on the disk, serves repairs, and is not fetched again.
func TestOmittedSegmentKeepsItsHead(t *testing.T) {
	r := newReturning(t)
	r.leaveRemains()
	last, l := r.last(), r.omit()
	missing, lacks := l.Missing()
	if active := r.later.Segments[len(r.later.Segments)-1]; missing[0].Name() != last.Name() ||
		lacks != r.missed()-active.Size {
		t.Fatalf("%d bytes of %v are missing", lacks, missing)
	}
	head := make([]byte, missing[0].Size)
	if n, err := l.ReadFile(last.Name(), head, 0); err != nil || !bytes.Equal(head[:n], r.leader[last.Name()][:last.Size]) {
		t.Fatalf("it gives %d bytes of the %d that it had: %v", n, last.Size, err)
	}

	// The next process continues behind the bytes of an interrupted backfill.
	testkit.WantErr(t, r.backfill(l, missing[0], 1500), ErrNoSource)
	testkit.NoErr(t, l.RemoveParts())
	l = r.openLater()
	testkit.NoErr(t, r.backfill(l, missing[0], math.MaxInt64))
	if rest := missing[0].Size - last.Size; r.fetched.Load() >= rest || r.fetched.Load() < rest-2500 {
		t.Errorf("it has fetched %d bytes of the last %d", r.fetched.Load(), rest)
	}

	for _, i := range missing[1:] {
		testkit.NoErr(t, r.backfill(l, i, math.MaxInt64))
	}
	r.wantLeaders(r.mem.CrashClone(vfs.CrashCloneCfg{}))
	testkit.NoErr(t, l.Verify(t.Context(), nil, nil))
	got := testkit.Must(readIndexFile(r.mem, path.Join(stagingDir, idxName(last.Name())), last.BaseOffset))
	want := testkit.Must(readIndexFile(r.later.FS, path.Join(r.later.Dir, idxName(last.Name())), last.BaseOffset))
	if !slices.Equal(got.entries, want.entries) || !slices.Equal(got.aborted, want.aborted) {
		t.Error("its index is not the leader's")
	}
}

// An index that reappeared after a power cut would vouch for the unchecked bytes of a new file with its name.
func TestOldStagedFilesGoFirst(t *testing.T) {
	r := newReturning(t)
	old := path.Join(stagingDir, idxName(r.later.Segments[len(r.later.Segments)-1].Name()))
	testkit.NoErr(t, vfs.MkdirAllSync(r.mem, stagingDir))
	testkit.NoErr(t, vfs.WriteFileSync(r.mem, old, []byte("old")))
	testkit.NoErr(t, vfs.SyncDir(r.mem, stagingDir))

	var atFirstWrite *vfs.MemFS
	r.before = func(op testkit.Op) error {
		if op.Kind == testkit.OpWriteAt && atFirstWrite == nil {
			atFirstWrite = r.mem.CrashClone(vfs.CrashCloneCfg{})
		}
		return nil
	}
	_, _, err := r.build(math.MaxInt64, nil)
	testkit.NoErr(t, err)
	if _, err := atFirstWrite.Stat(old); !isNotExist(err) {
		t.Errorf("the old index is still there: %v", err)
	}
}

func TestCorruptHeadIsFetchedAgain(t *testing.T) {
	r := newReturning(t)
	last, l := r.last(), r.omit()
	patch(t, Options{FS: r.mem, Dir: partsDir}, fmt.Sprintf("%s.%d.head", last.Name(), last.Size), 0, make([]byte, last.Size))

	missing, _ := l.Missing()
	for _, i := range missing {
		testkit.NoErr(t, r.backfill(l, i, math.MaxInt64))
	}
	r.wantLeaders(r.mem)
}

// Rule V5: the inputs of a compaction go with the install.
func TestOutputOfCompactionIsOmittedOnlyOnRequest(t *testing.T) {
	for _, alsoReplacing := range []bool{false, true} {
		r := newReturning(t)
		output := &r.later.Segments[0]
		data := r.leader[output.Name()]
		output.Term, output.Count = 2, 1
		r.leader[output.Name()] = data

		_, omitted, err := r.build(math.MaxInt64, func(c *Continuation) { c.OmitSealed(alsoReplacing) })
		if err != nil || slices.Contains(omitted, *output) != alsoReplacing {
			t.Errorf("with %v, it omits %v: %v", alsoReplacing, omitted, err)
		}
	}
}
