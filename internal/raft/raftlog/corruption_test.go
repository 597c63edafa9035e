package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// These tests corrupt or remove bytes that were durable.

// setDurable changes durable_upto of the frame at the start of b.
func setDurable(b []byte, lsn uint64) {
	binary.BigEndian.PutUint64(b[24:], lsn)
	binary.BigEndian.PutUint32(b[72:], crc.Sum(b[:72]))
	body := binary.BigEndian.Uint32(b[4:])
	whole := slices.Concat(b[:76], b[80:80+body])
	binary.BigEndian.PutUint32(b[76:], crc.Sum(whole))
}

// corruptLog is an unsealed file with appends of two replicas in separate batches.
func corruptLog(t *testing.T) (file []byte, offs []int64) {
	mem := vfs.NewCrashableMem()
	l := open(t, mem)
	check(t, l.Create([]Creation{voter(5), voter(6)}))
	for i := range ident.Index(6) {
		id := ident.ReplicaID(5 + i%2)
		check(t, add(l, id, HardState{2, id, 1}, run(id, 2+i/2, 1, 2, 300)))
	}
	file = readFile(t, mem, logPath(1))
	return file, frameOffsets(t, file)
}

// Rule 6: a flipped bit below D is corruption; above D it is a torn end.
func TestBitFlips(t *testing.T) {
	testkit.SkipRacing(t)
	file, offs := corruptLog(t)
	frames := len(offs) - 1 // 0, 1: creations; then 5, 6, 5, 6, 5, 6
	for bit := int64(0); bit < offs[frames]*8; bit += 37 {
		at := bit / 8
		b := slices.Clone(file)
		b[at] ^= 1 << (bit % 8)
		n := slices.IndexFunc(offs, func(o int64) bool { return o > at }) - 1 // the frame hit
		l, err := Open(testOptions(disk(t, map[string][]byte{logPath(1): b})))
		switch {
		case at < fileHeaderBytes:
			wantCorrupt(t, at, err, 0)
		case at < dataOffset: // unused, or the seal of a file that has none
			check(t, err)
		case at-offs[n] < 76 && n < frames-1: // the header: the owner is unknown
			wantCorrupt(t, at, err, offs[n])
		case n < frames-1:
			check(t, err)
			q := l.Recovery().Quarantined
			id := ident.ReplicaID(5 + n%2)
			if at >= offs[n]+padded(file[offs[n]:]) {
				id = 0 // padding
			}
			found := len(q) == 1 && q[0].Replica == id && q[0].Group == ident.RaftGroupID(id+100)
			if (id == 0 && len(q) != 0) || (id != 0 && !found) {
				t.Fatalf("byte %d in frame %d: quarantined %+v", at, n, q)
			}
			if id == 0 {
				break
			}
			wantCorrupt(t, at, q[0].Err, -1)
			if !strings.Contains(q[0].Err.Error(), fmt.Sprintf("%s at byte %d", logPath(1), offs[n])) {
				t.Fatalf("byte %d: %v", at, q[0].Err)
			}
			if err := add(l, id, HardState{9, 0, 1}, nil); !errors.Is(err, ErrQuarantined) {
				t.Fatal(err)
			}
			check(t, add(l, 11-id, HardState{9, 0, 1}, nil)) // the other one goes on
		default: // the last frame: no later frame records it as durable
			check(t, err)
			if q := l.Recovery().Quarantined; len(q) > 0 {
				t.Fatalf("byte %d: %+v", at, q)
			}
			if at < offs[n]+padded(file[offs[n]:]) && l.Recovery().TornAt != offs[n] && at-offs[n] > 40 {
				t.Fatalf("byte %d: %+v", at, l.Recovery())
			}
		}
		if l != nil {
			closeLog(t, l)
		}
	}
}

// padded returns where the padding of the frame at the start of b begins.
func padded(b []byte) int64 { return frameHeaderBytes + int64(binary.BigEndian.Uint32(b[4:])) }

func wantCorrupt(t *testing.T, at int64, err error, off int64) {
	t.Helper()
	if !errors.Is(err, ErrCorrupt) {
		t.Fatalf("byte %d: %v, want corruption", at, err)
	}
	var ce *CorruptError
	if off >= 0 && (!errors.As(err, &ce) || ce.File != logPath(1) || ce.Offset != off) {
		t.Fatalf("byte %d: %v, want %s at %d", at, err, logPath(1), off)
	}
}

// A quarantine is remembered when the corrupt file is long gone, and ends with Remove.
func TestQuarantineOutlivesItsFile(t *testing.T) {
	file, offs := corruptLog(t)
	file[offs[2]+100] ^= 1 // first append of replica 5
	fs := disk(t, map[string][]byte{logPath(1): file})
	o := testOptions(fs)
	o.MaxBytes = 4 * testFile
	l := openWith(t, o)
	fill(t, l, 6, 6)
	if _, err := fs.Stat(logPath(1)); err == nil {
		t.Fatal("the corrupt file must have been freed")
	}
	fs = crash(fs, 0, 1)
	o.FS = fs
	l = openWith(t, o)
	if q := l.Recovery().Quarantined; len(q) != 1 || q[0].Replica != 5 || !errors.Is(q[0].Err, ErrCorrupt) ||
		!strings.Contains(q[0].Err.Error(), logPath(1)) {
		t.Fatalf("%+v", q)
	}
	check(t, l.Remove(5))
	o.FS = crash(fs, 0, 1)
	if q := openWith(t, o).Recovery().Quarantined; len(q) != 0 {
		t.Fatalf("%+v", q)
	}
}

func TestCorruptionToSealedFiles(t *testing.T) {
	mem := vfs.NewCrashableMem()
	l := open(t, mem)
	check(t, l.Create([]Creation{voter(5)}))
	want := run(5, 2, 60, 2, 2000)
	for i := range want {
		check(t, add(l, 5, HardState{2, 0, 1}, want[i:i+1]))
	}
	closeLog(t, l)
	h, err := decodeFileHeader(readFile(t, mem, logPath(1)))
	check(t, err)
	s, ok := decodeSeal(readFile(t, mem, logPath(1))[sealOffset:], &h)
	if !ok {
		t.Fatal("file 1 is not sealed")
	}
	corruption := func(number uint64, at int64) *vfs.MemFS {
		files := make(map[string][]byte)
		for i := uint64(1); ; i++ {
			if _, err := mem.Stat(logPath(i)); err != nil {
				break
			}
			files[logPath(i)] = readFile(t, mem, logPath(i))
		}
		if at >= 0 {
			files[logPath(number)][at] ^= 16
		} else {
			delete(files, logPath(number))
		}
		return disk(t, files)
	}
	for _, at := range []int64{s.footerOff + 20, sealOffset + 20} { // footer, seal: scanned instead
		l := open(t, corruption(1, at))
		if l.Recovery().Scanned != 1 {
			t.Fatalf("byte %d: scanned %d", at, l.Recovery().Scanned)
		}
		wantEntries(t, l, 5, want)
	}
	// A payload: found when read, with file and byte; the entries of other files are fine.
	off := frameOffsets(t, readFile(t, mem, logPath(1)))[4]
	l = open(t, corruption(1, off+500))
	var ce *CorruptError
	if _, err := l.Replica(5).Entries(2, 10, 1<<20); !errors.As(err, &ce) || ce.File != logPath(1) || ce.Offset != off {
		t.Fatalf("%v, want %s at %d", err, logPath(1), off)
	}
	es, err := l.Replica(5).Entries(55, 62, 1<<20)
	check(t, err)
	check(t, sameEntries(es, want[53:]))
	// Headers and whole files.
	_, err = Open(testOptions(corruption(2, 5)))
	if !errors.As(err, &ce) || ce.File != logPath(2) || ce.Offset != 0 {
		t.Fatal(err)
	}
	_, err = Open(testOptions(corruption(2, -1)))
	testkit.WantErr(t, err, ErrCorrupt)
	testkit.GoldenErr(t, "missing file", err)
}

// An append missing from the middle of a replica's log, because its whole file is gone from the
// old end, is noticed.
func TestLostOldFileQuarantines(t *testing.T) {
	mem := vfs.NewCrashableMem()
	l := open(t, mem)
	check(t, l.Create([]Creation{voter(5), voter(6)}))
	for i := range ident.Index(60) {
		check(t, add(l, 5, HardState{2, 0, 1}, run(5, 2+i, 1, 2, 2000)))
	}
	closeLog(t, l)
	check(t, mem.Remove(logPath(1)))
	l = openWith(t, withPeers(testOptions(mem)))
	q := l.Recovery().Quarantined
	if len(q) != 1 || q[0].Replica != 5 || l.Recovery().Loss == nil {
		t.Fatalf("%+v", q)
	}
	testkit.GoldenErr(t, "quarantine", q[0].Err)
	// It is known all the same, lest it be taken for one that never was; and it can be removed.
	if cs := l.Creations(); len(cs) != 1 || cs[0].Replica != 5 || cs[0].Group == 0 || cs[0].Info != nil {
		t.Fatalf("creations %+v", cs)
	}
	check(t, l.Remove(5))
	closeLog(t, l)
	l = open(t, mem)
	if q, cs := l.Recovery().Quarantined, l.Creations(); len(q)+len(cs) != 0 {
		t.Fatalf("after its removal: %+v, %+v", q, cs)
	}
	closeLog(t, l)
}

// handmade is a file with these frames; LSNs and sizes are given here.
func handmade(t *testing.T, frames []frame) *vfs.MemFS {
	t.Helper()
	h := fileHeader{version: sharedVersion, dirID: testDirID, number: 1, epoch: fuzzEpoch, size: testFile, firstLSN: 1}
	b := make([]byte, dataOffset)
	copy(b, h.encode())
	for i := range frames {
		f := &frames[i]
		f.lsn, f.durable = uint64(i+1), uint64(i)
		if n := len(f.entries); n > 0 {
			f.first, f.n, f.lastTerm = f.entries[0].Index, uint32(n), f.entries[n-1].Term
		}
		f.size = frameSize(f.bodyBytes())
		b = appendFrame(b, f, h.epoch, nil)
	}
	return disk(t, map[string][]byte{logPath(1): b})
}

// Records that no correct history leaves behind quarantine the replica.
func TestImpossibleStatesAreQuarantined(t *testing.T) {
	c := voter(5)
	create := frame{kind: kindCreate, flags: hasCreation, replica: 5, creation: &c}
	entries := func(first ident.Index, hs HardState) frame {
		return frame{kind: kindAppend, flags: hasHardState, replica: 5, hs: hs, entries: run(5, first, 2, 1, 10)}
	}
	for _, tc := range []struct {
		frames  []frame
		corrupt bool
	}{
		{[]frame{create, entries(2, HardState{1, 0, 3})}, false},
		{[]frame{create, entries(3, HardState{1, 0, 1})}, true},
		{[]frame{create, entries(2, HardState{1, 0, 1}), entries(9, HardState{1, 0, 1})}, true},
		{[]frame{create, entries(2, HardState{1, 0, 4})}, true},
		{[]frame{entries(1, HardState{1, 0, 1})}, true},
	} {
		q := open(t, handmade(t, tc.frames)).Recovery().Quarantined
		if (len(q) > 0) != tc.corrupt {
			t.Errorf("%+v, want corrupt %v", q, tc.corrupt)
		} else if tc.corrupt {
			testkit.GoldenStep(t, "quarantine", q[0].Err.Error())
		}
	}
}

// A corrupt node record matters only if it is the latest.
func TestCorruptNodeRecord(t *testing.T) {
	node := func(s string) frame { return frame{kind: kindNode, flags: hasBlob, blob: []byte(s)} }
	for corrupt := range 2 {
		fs := handmade(t, []frame{node("a"), node("b"), {kind: kindRemove, replica: 9}})
		file := readFile(t, fs, logPath(1))
		file[frameOffsets(t, file)[corrupt]+84] ^= 1
		l, err := Open(testOptions(disk(t, map[string][]byte{logPath(1): file})))
		if corrupt == 1 {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			continue
		}
		check(t, err)
		if string(l.NodeBlob()) != "b" {
			t.Fatalf("%q", l.NodeBlob())
		}
		closeLog(t, l)
	}
}

// A corrupt remove record still removes the replica, which the frame's header or the footer names.
func TestCorruptRemoveRecord(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		mem := vfs.NewCrashableMem()
		l := open(t, mem)
		check(t, l.Create([]Creation{voter(5), voter(6)}))
		check(t, l.Remove(5))
		check(t, add(l, 6, HardState{1, 0, 1}, nil))
		check(t, add(l, 6, HardState{1, 0, 1}, nil)) // records that the one before was durable
		fs := crash(mem, 0, 1)
		closeLog(t, l)
		if sealed {
			fs = mem
		}
		file := readFile(t, fs, logPath(1))
		file[frameOffsets(t, file)[2]+77] ^= 1
		l = open(t, disk(t, map[string][]byte{logPath(1): file}))
		if cs, q := l.Creations(), l.Recovery().Quarantined; len(cs) != 1 || len(q) > 0 ||
			(l.Recovery().Scanned == 0) != sealed {
			t.Fatalf("sealed %v: replicas %+v, quarantined %+v", sealed, cs, q)
		}
	}
}
