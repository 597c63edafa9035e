package segment

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

const preparedDir = "prepared"

// sealedLog returns a log with n sealed segments, which have two records each, and an active one.
func sealedLog(t testing.TB, fsys vfs.FS, n int) (*Log, Options) {
	t.Helper()
	o := Options{FS: fsys, Dir: "d"}
	if err := vfs.MkdirAllSync(fsys, preparedDir); err != nil {
		t.Fatal(err)
	}
	l := mustOpen(t, o)
	for k := range n {
		mustAppend(t, l, build(t, 2, 100, int64(1000*k)), 1)
		l.Seal(l.NextOffset())
	}
	mustAppend(t, l, build(t, 2, 100, int64(1000*n)), 1)
	return l, checkpoint(t, l, o)
}

// rewritten compacts the segments [from, to) of l. keep decides by offset.
func rewritten(t testing.TB, l *Log, from, to int, keep func(offset int64) bool) (in []Info, out Output) {
	t.Helper()
	in = l.Segments()[from:to]
	p := l.Capture()
	defer p.Release()
	out, err := p.Rewrite(t.Context(), Rewrite{
		Inputs: in, Dir: preparedDir, Term: 3, Count: int64(10*from + to), Clean: 99, Whole: -1,
		Keep: func(r record.Record) bool { return keep(r.Offset) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return in, out
}

func even(offset int64) bool { return offset%2 == 0 }
func none(int64) bool        { return false }

func mustReplace(t testing.TB, l *Log, inputs []Info, out Output) {
	t.Helper()
	if ok, err := l.Replace(inputs, out, preparedDir); !ok || err != nil {
		t.Fatalf("replace %v: %v, %v", inputs, ok, err)
	}
}

// TestReplaceFits: an output whose inputs are not the log's sealed segments changes nothing (rule S5).
func TestReplaceFits(t *testing.T) {
	l, _ := sealedLog(t, vfs.NewCrashableMem(), 4)
	defer closeLog(t, l)
	in, out := rewritten(t, l, 1, 3, even)
	first, last, active := l.Segments()[0], l.Segments()[3], l.Segments()[4]
	l.DropBefore(2)
	before := l.Segments()
	other := out
	other.Info.NextOffset++
	for name, try := range map[string]struct {
		inputs []Info
		out    Output
	}{
		"no inputs":       {nil, out},
		"a dropped one":   {[]Info{first, in[0], in[1]}, out},
		"only one":        {in[:1], out},
		"another order":   {[]Info{in[1], in[0]}, out},
		"one too many":    {[]Info{in[0], in[1], last}, out},
		"the active one":  {[]Info{active}, out},
		"with the active": {[]Info{in[0], in[1], last, active}, out},
		"other offsets":   {in, other},
	} {
		if ok, err := l.Replace(try.inputs, try.out, preparedDir); ok || err != nil ||
			!slices.Equal(l.Segments(), before) {
			t.Errorf("%s: %v, %v, %+v", name, ok, err, l.Segments())
		}
	}
	second, newer := rewritten(t, l, 1, 2, even) // of another leader, and applied first
	mustReplace(t, l, second, newer)
	if ok, err := l.Replace(in, out, preparedDir); ok || err != nil {
		t.Errorf("an input was replaced: %v, %v", ok, err)
	}
	in[1] = newer.Info
	mustReplace(t, l, in, out)
	for _, inputs := range [][]Info{nil, in[:1], {active}, {last, active}} {
		if l.SetClean(inputs, 7) {
			t.Errorf("SetClean takes %+v", inputs)
		}
	}
	if !l.SetClean([]Info{out.Info, last}, 7) {
		t.Error("SetClean does not take the sealed segments")
	}
	if got := l.Segments(); len(got) != 3 || got[0] != out.Info || got[0].Clean != 99 || got[1].Clean != 7 {
		t.Errorf("%+v", got)
	}
}

// TestReplaceWithoutFile: the error shows that the prepared file is missing, and the log stays.
func TestReplaceWithoutFile(t *testing.T) {
	fsys := vfs.NewCrashableMem()
	l, _ := sealedLog(t, fsys, 2)
	defer closeLog(t, l)
	in, out := rewritten(t, l, 0, 2, even)
	before := l.Segments()
	path := fsys.PathJoin(preparedDir, out.Info.Name())
	data, err := vfs.ReadFile(fsys, path, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		data []byte
		want error
	}{{nil, fs.ErrNotExist}, {data[1:], ErrCorrupt}} {
		if err := fsys.Remove(path); err != nil {
			t.Fatal(err)
		}
		if step.data != nil {
			if err := vfs.WriteFileSync(fsys, path, step.data); err != nil {
				t.Fatal(err)
			}
		}
		if ok, err := l.Replace(in, out, preparedDir); ok || !errors.Is(err, step.want) ||
			!slices.Equal(l.Segments(), before) {
			t.Errorf("%v, %v, want %v", ok, err, step.want)
		}
		if step.data == nil {
			if err := vfs.WriteFileSync(fsys, path, data); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestReplacedWhileReading: a reader has the old list of segments, and the file of its segment is removed before it is
// opened. It reads the output (rule S13).
func TestReplacedWhileReading(t *testing.T) {
	check := func(got any, err error, want any) error {
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("%v, %w, want %v", got, err, want)
		}
		return nil
	}
	for name, read := range map[string]func(*Log) error{
		"read": func(l *Log) error {
			b, err := l.readBytes(3, 1, math.MaxInt64)
			return check(newScanned(b).LastOffset(), err, 4)
		},
		"read committed": func(l *Log) error {
			c, err := l.readCommitted(3, 1, math.MaxInt64)
			return check(newScanned(c.Data).LastOffset(), err, 4)
		},
		"aborted": func(l *Log) error {
			got, err := l.Aborted(2, 5)
			return check(len(got), err, 0)
		},
		"time": func(l *Log) error {
			r, _, err := l.OffsetForTimestamp(1000, math.MaxInt64)
			return check(r.Offset, err, 2)
		},
		"largest time": func(l *Log) error {
			r, _, err := l.MaxTimestamp(4)
			return check(r.Offset, err, 2)
		},
		"verify": func(l *Log) error {
			var offsets []int64
			err := l.Verify(t.Context(), nil, func(b record.Batch) error {
				offsets = append(offsets, b.BaseOffset())
				return nil
			})
			return check(offsets, err, []int64{0, 2, 5, 6, 8})
		},
	} {
		var swap func()
		fsys := testkit.Watch(vfs.NewCrashableMem(), func(op testkit.Op) error {
			if op.Kind == testkit.OpOpen && strings.HasSuffix(op.Path, FileName(2)) && swap != nil {
				now := swap
				swap = nil
				now()
			}
			return nil
		})
		l, o := sealedLog(t, fsys, 4)
		in, out := rewritten(t, l, 1, 3, even)
		closeLog(t, l) // forgets the open files
		l = mustOpen(t, o)
		swapped := false
		swap = func() {
			mustReplace(t, l, in, out)
			checkpoint(t, l, o)
			if _, err := fsys.Stat("d/" + FileName(2)); !errors.Is(err, fs.ErrNotExist) {
				t.Fatalf("the input is still there: %v", err)
			}
			swapped = true
		}
		if err := read(l); err != nil || !swapped {
			t.Errorf("%s: %v, swapped: %v", name, err, swapped)
		}
		closeLog(t, l)
	}
}

// TestReadOverGaps: a read goes on in the next file where a file has no more records (rule S11).
func TestReadOverGaps(t *testing.T) {
	l, _ := sealedLog(t, vfs.NewCrashableMem(), 6)
	defer closeLog(t, l)
	for _, s := range [][2]int{{1, 2}, {2, 3}, {3, 5}} {
		in, out := rewritten(t, l, s[0], s[1], none)
		if out.Info.MaxTimestamp != int64(1000*(s[1]-1)) || out.Info.FirstTimestamp != int64(1000*s[0]) {
			t.Errorf("an output without records has the times %+v", out.Info)
		}
		mustReplace(t, l, in, out)
	}
	for from := int64(2); from <= 11; from++ {
		b, err := l.readBytes(from, 1<<20, math.MaxInt64)
		if err != nil || len(b) == 0 || newScanned(b).BaseOffset() != 10 {
			t.Errorf("offset %d: %d bytes, %v", from, len(b), err)
		}
	}
	if b, err := l.readBytes(3, 1<<20, 10); err != nil || b != nil {
		t.Errorf("no record before the limit: %d bytes, %v", len(b), err)
	}
	if r, ok, err := l.OffsetForTimestamp(1000, math.MaxInt64); r.Offset != 10 || !ok || err != nil {
		t.Errorf("by time: %+v, %v, %v", r, ok, err)
	}
	if r, ok, err := l.MaxTimestamp(10); r != (RecordAt{}) || !ok || err != nil {
		t.Errorf("largest time: %+v, %v, %v", r, ok, err)
	}
	if found, err := offsets(l, 3); err != nil || !slices.Equal(found, []int64{10, 12}) {
		t.Errorf("EachBatch: %v, %v", found, err)
	}
}

// offsets returns the base offsets of the batches that Log.EachBatch and Pin.EachBatch find from an offset on, which
// must agree.
func offsets(l *Log, from int64) (found []int64, err error) {
	var pinned []int64
	p := l.Capture()
	defer p.Release()
	err = errors.Join(
		l.EachBatch(from, math.MaxInt64, func(b record.Batch) error {
			found = append(found, b.BaseOffset())
			return nil
		}),
		p.EachBatch(context.Background(), from, math.MaxInt64, nil, func(b record.Batch, _ bool) error {
			pinned = append(pinned, b.BaseOffset())
			return nil
		}))
	if !slices.Equal(found, pinned) {
		err = errors.Join(err, fmt.Errorf("the log has %v, the pin %v", found, pinned))
	}
	return found, err
}

// TestPinWithWrongIndex: a pin reads from the middle of a segment although the index file is wrong.
func TestPinWithWrongIndex(t *testing.T) {
	o := filled(t)
	s := o.Segments[1]
	idx := content(t, o, idxName(s.Name()))
	idx[idxHeaderSize+idxEntrySize+15]++ // the position in the second entry
	idx = recrc(idx)
	x, err := decodeIndex(idx, s.BaseOffset)
	if err != nil {
		t.Fatal(err)
	}
	replace(t, o, idxName(s.Name()), idx)
	l := mustOpen(t, o)
	defer closeLog(t, l)
	p := l.Capture()
	defer p.Release()
	n := 0
	err = p.EachBatch(t.Context(), x.entries[1].offset, s.NextOffset, nil,
		func(record.Batch, bool) error { n++; return nil })
	if err != nil || n == 0 {
		t.Errorf("%d batches, %v", n, err)
	}
}

// TestRewriteFails: a pass that ends early leaves no file.
func TestRewriteFails(t *testing.T) {
	var fail error
	fsys := testkit.Watch(vfs.NewCrashableMem(), func(op testkit.Op) error {
		if strings.HasPrefix(op.Path, preparedDir) &&
			(op.Kind == testkit.OpWrite || op.Kind == testkit.OpSync) {
			return fail
		}
		return nil
	})
	l, o := sealedLog(t, fsys, 3)
	defer closeLog(t, l)
	patch(t, o, FileName(4), record.HeaderSize, []byte{0xff})
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, step := range []struct {
		ctx  context.Context
		in   Info
		fail error
		want error
	}{
		{canceled, l.Segments()[0], nil, context.Canceled},
		{t.Context(), l.Segments()[0], syscall.ENOSPC, syscall.ENOSPC},
		{t.Context(), l.Segments()[2], nil, ErrCorrupt},
	} {
		fail = step.fail
		p := l.Capture()
		_, err := p.Rewrite(step.ctx, Rewrite{
			Inputs: []Info{step.in},
			Dir:    preparedDir,
			Term:   1,
			Whole:  -1,
			Keep:   func(record.Record) bool { return true },
		})
		p.Release()
		if !errors.Is(err, step.want) {
			t.Errorf("%v, want %v", err, step.want)
		}
		if names, err := vfs.List(fsys, preparedDir); len(names) > 0 || err != nil {
			t.Errorf("%v: the files %v are left, %v", step.want, names, err)
		}
	}
}

// TestRewriteChunks: the hashes are those of the file, and the records of a batch larger than a block stay. The disk of
// this machine may take writes past the page cache, and the one in memory does not.
func TestRewriteChunks(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, fsys := range map[string]vfs.FS{"memory": vfs.NewCrashableMem(), "disk": vfs.Default} {
		t.Run(name, func(t *testing.T) { rewriteChunks(t, fsys) })
	}
}

func rewriteChunks(t *testing.T, fsys vfs.FS) {
	if err := vfs.MkdirAllSync(fsys, preparedDir); err != nil {
		t.Fatal(err)
	}
	l := mustOpen(t, Options{FS: fsys, Dir: "d"})
	defer closeLog(t, l)
	for _, pad := range []int{100, 900_000, 10, 100_000, 10} {
		mustAppend(t, l, build(t, 3, pad, 1), 1)
	}
	want := all(t, l)
	l.Seal(0)
	mustAppend(t, l, build(t, 1, 1, 1), 1)
	_, out := rewritten(t, l, 0, 1, func(int64) bool { return true })
	data, err := vfs.ReadFile(fsys, fsys.PathJoin(preparedDir, out.Info.Name()), 10<<20)
	if err != nil || !bytes.Equal(data, want) || int64(len(data)) != out.Info.Size {
		t.Fatalf("%d bytes, want %d, %v", len(data), len(want), err)
	}
	if len(out.Chunks) != (len(data)+chunkSize-1)/chunkSize || len(out.Chunks) < 3 {
		t.Fatalf("%d hashes for %d bytes", len(out.Chunks), len(data))
	}
	for k, sum := range out.Chunks {
		if sum != sha256.Sum256(data[k*chunkSize:min((k+1)*chunkSize, len(data))]) {
			t.Errorf("chunk %d has another hash", k)
		}
	}
}

// TestReplaceCrash cuts the power at each point of a swap. The log opens with the last durable checkpoint, also with
// more files in its directory, and the swap can be repeated.
func TestReplaceCrash(t *testing.T) {
	fsys := vfs.NewCrashableMem()
	l, old := sealedLog(t, fsys, 3)
	in, out := rewritten(t, l, 0, 2, even)
	var cuts []Options
	cut := func(string) {
		for _, percent := range []int{0, 100} {
			o := old
			o.FS = fsys.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(1, 1))})
			cuts = append(cuts, o)
		}
	}
	invariant.SetPointHook(cut)
	defer invariant.SetPointHook(nil)
	mustReplace(t, l, in, out)
	p := l.Capture()
	if err := p.Sync(); err != nil {
		t.Fatal(err)
	}
	cut("synced")
	old.Segments = p.Files() // the new checkpoint is durable
	cut("named")
	p.Published()
	p.Release()
	cut("unlinked")
	invariant.SetPointHook(nil)
	want := all(t, l)
	closeLog(t, l)
	if len(cuts) < 10 {
		t.Fatalf("%d cuts", len(cuts))
	}
	for k, o := range cuts {
		l := mustOpen(t, o)
		files, err := vfs.List(o.FS, o.Dir)
		if err != nil {
			t.Fatal(err)
		}
		if n := slices.IndexFunc(files, func(name string) bool {
			return strings.HasSuffix(name, segSuffix) &&
				!slices.ContainsFunc(o.Segments, func(i Info) bool { return i.Name() == name })
		}); n >= 0 {
			t.Errorf("cut %d: %s stays", k, files[n])
		}
		if len(o.Segments) == 4 {
			mustReplace(t, l, in, out)
		}
		if got := all(t, l); !bytes.Equal(got, want) {
			t.Errorf("cut %d: other batches", k)
		}
		closeLog(t, l)
	}
}
