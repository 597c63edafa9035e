package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"chronik/internal/base/crc"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// forkOf returns the first bytes of a file, followed by n batches that it does not have.
func forkOf(t *testing.T, file []byte, at boundary, n int) []byte {
	other := slices.Clone(file[:at.pos])
	for k := range int64(n) {
		other = append(other, stamped(build(t, 1, 333, 1), at.offset+k, 1)...)
	}
	return other
}

func TestCompareCopies(t *testing.T) {
	o := filled(t)
	l, name := mustOpen(t, o), o.Segments[1].Name()
	defer closeLog(t, l)
	file, index := content(t, o, name), testkit.Must(l.EncodeIndex(name))
	size := int64(len(file))
	at, next := batchAround(file, 20_000)
	last, _ := batchAround(file, size-1)

	// The batch has the same offsets and the same size, as after a producer has sent other values.
	rewritten := slices.Clone(file)
	rewritten[size-2]++
	binary.BigEndian.PutUint32(rewritten[last.pos+17:], crc.Sum(rewritten[last.pos+21:]))

	for what, c := range map[string]struct {
		replica, other []byte
		want           Agreement
	}{
		"equal":                   {file, file, Agreement{Same: size}},
		"older":                   {file, file[:at.pos], Agreement{Same: at.pos}},
		"absent":                  {file, nil, Agreement{}},
		"other batch sizes":       {file, forkOf(t, file, at, 200), Agreement{Same: at.pos, Forked: true}},
		"another last batch":      {file, rewritten, Agreement{Same: last.pos, Forked: true}},
		"a corrupt record":        {testkit.Flip(file, int(next.pos-1)), file, Agreement{Same: size}},
		"a corrupt CRC":           {testkit.Flip(file, int(last.pos+18)), file, Agreement{Same: last.pos}},
		"a corrupt length":        {file, testkit.Flip(file, int(last.pos+9)), Agreement{Same: last.pos}},
		"a replica of only zeros": {make([]byte, size), file, Agreement{}},
	} {
		got, err := CompareCopies(name, index, copyIn(bytes.NewReader(c.replica)), copyIn(bytes.NewReader(c.other)))
		if got != c.want || err != nil {
			t.Errorf("%s: %+v, want %+v: %v", what, got, c.want, err)
		}
	}
}

func TestBackfillDropsBytesThatNobodyContinues(t *testing.T) {
	o := filled(t)
	for name, next := range map[string]func(*lacking) *lacking{
		"in the same process": func(l *lacking) *lacking { return l },
		"after a power cut":   (*lacking).afterPowerCut,
	} {
		t.Run(name, func(t *testing.T) {
			l := newLacking(t, o, 1)
			at, _ := batchAround(l.want, 10_000)
			undone := &fileSource{data: forkOf(t, l.want, at, 20)}
			testkit.WantErr(t, l.fetch(t.Context(), undone), ErrNoSource)

			// The undone history still comes first, and would send the same bytes again.
			l, intact := next(l), &fileSource{data: l.want}
			testkit.NoErr(t, l.fetch(t.Context(), undone, intact))
			l.wantComplete()
			if len(intact.failures) > 0 {
				t.Errorf("the intact source is blamed: %v", intact.failures)
			}
		})
	}
}

// The part may have the last intact copy of its batches.
func TestCorruptSourceDropsNoBytes(t *testing.T) {
	l := newLacking(t, filled(t), 1)
	stop, _ := batchAround(l.want, 20_000)
	testkit.WantErr(t, l.fetch(t.Context(), &fileSource{data: l.want[:stop.pos]}), ErrNoSource)

	corrupt := &fileSource{data: slices.Clone(l.want)}
	clear(corrupt.data[10_000:])
	testkit.WantErr(t, l.fetch(t.Context(), corrupt), ErrNoSource)
	testkit.WantErr(t, corrupt.failures[0], ErrCorrupt)
	if from := l.finish(); from != stop.pos {
		t.Errorf("it continues at byte %d, want %d", from, stop.pos)
	}
}

// treeSource has files of a log. It must not be called corrupt.
type treeSource struct {
	t     *testing.T
	files testkit.Tree
}

func (s treeSource) Open(i Info, from int64) (io.ReadCloser, error) {
	return io.NopCloser(&fileSource{data: s.files[i.Name()], pos: from}), nil
}

func (s treeSource) Failed(err error) {
	if errors.Is(err, ErrCorrupt) {
		s.t.Errorf("an intact source is blamed: %v", err)
	}
}

// undoneFrom returns the leader's files, of which one has another history from a position on.
func (r *returning) undoneFrom(i Info, pos int64) treeSource {
	files := testkit.Tree{}
	for name, data := range r.leader {
		files[name] = data
	}
	at, _ := batchAround(files[i.Name()], pos)
	files[i.Name()] = forkOf(r.t, files[i.Name()], at, 3)
	return treeSource{r.t, files}
}

func (r *returning) buildFrom(sources ...Source) error {
	pin := r.Capture()
	defer pin.Release()
	testkit.NoErr(r.t, pin.Sync())
	testkit.NoErr(r.t, vfs.MkdirAllSync(r.mem, stagingDir))

	later := r.later
	later.Dir = stagingDir
	_, err := testkit.Must(pin.Continue(later)).Build(r.t.Context(), func() []Source { return sources }, anyBatch)
	return err
}

func TestContinuationDropsBytesThatNobodyContinues(t *testing.T) {
	for name, undone := range map[string]func(*returning) treeSource{
		"the log's own file": func(r *returning) treeSource { return r.undoneFrom(r.last(), r.last().Size) },
		"a new file": func(r *returning) treeSource {
			return r.undoneFrom(r.later.Segments[len(r.own.Segments)], 5000)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, rng := newReturning(t), rand.New(rand.NewPCG(1, 2))
			own, intact := all(t, r.Log), treeSource{t, r.leader}
			testkit.WantErr(t, r.buildFrom(undone(r)), ErrNoSource)

			cuts := []*vfs.MemFS{r.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng})}
			r.before = func(op testkit.Op) error {
				if op.Kind == testkit.OpWriteAt || op.Kind == testkit.OpSync {
					cuts = append(cuts, r.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng}))
				}
				return nil
			}
			testkit.NoErr(t, r.buildFrom(undone(r), intact))
			r.before = nil
			r.wantLeaders(r.mem)
			r.wantIndexes()

			for _, mem := range cuts {
				after := r.openOn(mem)
				testkit.NoErr(t, after.buildFrom(intact))
				after.wantLeaders(mem)
				if !bytes.Equal(all(t, after.Log), own) {
					t.Fatal("the log has changed")
				}
			}
		})
	}
}

func TestHeadThatNobodyContinuesIsReplaced(t *testing.T) {
	r := newReturning(t)
	last, l := r.last(), r.omit()
	missing, _ := l.Missing()
	undone := BackfillOptions{Sources: []Source{r.undoneFrom(last, last.Size)}, Check: anyBatch}
	testkit.WantErr(t, l.Backfill(t.Context(), []Info{missing[0]}, undone)[0], ErrNoSource)

	l = r.openLater()
	for _, i := range missing {
		testkit.NoErr(t, r.backfill(l, i, math.MaxInt64))
	}
	r.wantLeaders(r.mem)
}
