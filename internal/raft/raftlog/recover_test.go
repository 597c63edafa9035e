package raftlog

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

func logPath(number uint64) string { return testDir + "/" + fileName(number, logSuffix) }

func readFile(t testing.TB, fs vfs.FS, path string) []byte {
	t.Helper()
	b, err := vfs.ReadFile(fs, path, 1<<30)
	check(t, err)
	return b
}

// disk makes a memory disk that durably holds a log with these files.
func disk(t testing.TB, files map[string][]byte) *vfs.MemFS {
	t.Helper()
	fs := vfs.NewCrashableMem()
	check(t, vfs.MkdirAllSync(fs, testDir))
	for path, b := range files {
		// In race builds the memory disk may overwrite the buffer it is given.
		check(t, vfs.WriteFileSync(fs, path, slices.Clone(b)))
	}
	return fs
}

// lastSpot returns where the frames of a scanned file end.
func lastSpot(s *scanResult) int64 { return s.bad[len(s.bad)-1].off }

// frameOffsets returns where the frames of a file begin.
func frameOffsets(t testing.TB, b []byte) []int64 {
	t.Helper()
	h, err := decodeFileHeader(b)
	check(t, err)
	res := scan(b, &h, nil)
	var offs []int64
	for i := range res.frames {
		offs = append(offs, res.frames[i].off)
	}
	return append(offs, lastSpot(&res))
}

// fill appends and trims replica id until the log has begun that many more files.
func fill(t testing.TB, l *Log, id ident.ReplicaID, files uint64) {
	t.Helper()
	for until := l.Stats().Rolls + files; l.Stats().Rolls < until; {
		v := l.Replica(id)
		next := v.LastIndex() + 1
		hs := v.HardState()
		check(t, add(l, id, HardState{max(hs.Term, 1), 0, next - 1}, run(id, next, 4, max(hs.Term, 1), 2000)))
		l.Trim(id, next-1)
	}
}

// A reused file is full of valid frames of its last use; they are not seen.
func TestRecycledFileHidesOldFrames(t *testing.T) {
	mem := vfs.NewCrashableMem()
	o := testOptions(mem)
	o.MaxBytes = 4 * testFile
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(5)}))
	fill(t, l, 5, 8)
	if l.Stats().Recycled == 0 {
		t.Fatalf("%+v", l.Stats())
	}
	check(t, add(l, 5, HardState{1, 0, 1}, nil)) // the last trim too
	want, err := entries(l.Replica(5), 1<<20)
	check(t, err)
	names, err := vfs.List(mem, testDir)
	check(t, err)
	path := testDir + "/" + names[len(names)-1-len(progressNames)]
	b := readFile(t, mem, path)
	h, err := decodeFileHeader(b)
	check(t, err)
	res := scan(b, &h, nil)
	end := lastSpot(&res)
	old := 0
	for off := end &^ 7; off < int64(len(b))-frameHeaderBytes; off += 8 {
		epoch := binary.BigEndian.Uint64(b[off+32:])
		if _, err := decodeFrame(b[off:], epoch, false); err == nil && epoch != h.epoch {
			old++
		}
	}
	if old == 0 {
		t.Fatal("no old valid frame behind the new ones: the test shows nothing")
	}
	o.FS = crash(mem, 100, 1)
	l2 := openWith(t, o)
	if r := l2.Recovery(); r.TornFile != "" || len(r.Quarantined) > 0 {
		t.Fatalf("%+v", r)
	}
	wantEntries(t, l2, 5, want)
}

// Start reads headers and footers of sealed files, not their frames. Correctness rule 11.
func TestOpenDoesNotScanSealedFiles(t *testing.T) {
	mem := vfs.NewCrashableMem()
	o := testOptions(mem)
	o.MaxBytes, o.FileBytes = 64<<20, 4<<20
	l := openWith(t, o)
	check(t, l.Create([]Creation{voter(5), voter(6)}))
	const frames = 2400
	done := make(chan error, frames)
	for i := range ident.Index(frames) {
		id := ident.ReplicaID(5 + i%2)
		l.Append(&Append{
			Replica:   id,
			HardState: HardState{2, 0, 1},
			Entries:   run(id, 2+i/2, 1, 2, 8000),
			Done:      func(err error) { done <- err },
		})
	}
	for range frames {
		check(t, <-done)
	}
	closeLog(t, l)
	fs := &syncFS{FS: mem}
	o.FS = fs
	l = openWith(t, o)
	s := l.Stats()
	if s.TotalBytes < 16<<20 || fs.read > 100_000 || l.Recovery().Scanned != 0 {
		t.Fatalf("read %d bytes of %d, scanned %d", fs.read, s.TotalBytes, l.Recovery().Scanned)
	}
	o.FS = crash(mem, 0, 1)
	if n := openWith(t, o).Recovery().Scanned; n != 0 {
		t.Fatalf("scanned %d sealed files after a power loss", n)
	}
	if v := l.Replica(6); v.LastIndex() != 1+frames/2 || v.HardState() != (HardState{2, 0, 1}) {
		t.Fatal(v.LastIndex(), v.HardState())
	}
	es, err := l.Replica(6).Entries(700, 800, 1<<20)
	check(t, err)
	check(t, sameEntries(es, run(6, 700, 100, 2, 8000)))
}

// A frame in a place where its LSN does not belong is none, however valid its bytes.
func TestFrameOutOfOrderIsNone(t *testing.T) {
	file, offs := corruptLog(t)
	h, err := decodeFileHeader(file)
	check(t, err)
	n := len(offs) - 1
	b := slices.Concat(file[:offs[n]], file[offs[2]:offs[3]], file[offs[n]:])
	res := scan(b, &h, nil)
	if len(res.frames) != n || lastSpot(&res) != offs[n] || len(res.bad) != 1 {
		t.Fatalf("%d frames, want %d; bad %+v", len(res.frames), n, res.bad)
	}
}

// TestNewerFileIsNoCorruption: a log of a newer release is refused as such. It is neither
// corrupt nor lost, and stays unchanged.
func TestNewerFileIsNoCorruption(t *testing.T) {
	fs := vfs.NewCrashableMem()
	closeLog(t, open(t, fs))
	o := testOptions(fs)
	numbers, _, err := listFiles(fs, testDir)
	if err != nil {
		t.Fatal(err)
	}
	path := fs.PathJoin(testDir, fileName(numbers[0], logSuffix))
	f, err := fs.OpenReadWrite(path)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, fileHeaderBytes)
	if _, err := f.ReadAt(b, 0); err != nil {
		t.Fatal(err)
	}
	binary.BigEndian.PutUint32(b[8:], formatVersion+1)
	binary.BigEndian.PutUint32(b[72:], crc.Sum(b[:72]))
	if _, err := f.WriteAt(b, 0); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(o); !errors.Is(err, codec.ErrNewer) || errors.Is(err, ErrCorrupt) || errors.Is(err, ErrMissing) {
		t.Fatalf("%v", err)
	}
	if _, err := fs.Stat(path); err != nil {
		t.Error(err)
	}
}
