package checkpoint

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func sample() Checkpoint {
	return Checkpoint{
		Group: 7,
		Point: Point{Index: 100, Term: 4, ConfState: []byte{1, 2}, Members: []byte("m"), ConfGeneration: 3},
		Files: []DataFile{{"00000000.log", 1 << 20}, {"a-1.idx", 0}}, CreatedAt: time.UnixMilli(1700000000123).UTC(),
	}
}

func same(a, b Checkpoint) bool {
	return bytes.Equal(appendHeader(nil, &a, None), appendHeader(nil, &b, None))
}

func TestCheckpointRoundTrip(t *testing.T) {
	big := bytes.Repeat(testkit.Noise(1, 1000), 3000) // 3 MB, compressible
	for _, comp := range []Compression{None, Gzip, Zstd} {
		for _, blob := range [][]byte{nil, []byte("x"), big} {
			fs := vfs.NewCrashableMem()
			testkit.NoErr(t, vfs.MkdirAllSync(fs, "/d"))
			info, err := Write(fs, "/d", sample(), comp, testkit.Blob(blob))
			testkit.NoErr(t, err)
			ck, got, err := Read(fs, "/d")
			testkit.NoErr(t, err)
			if !same(ck, sample()) || !bytes.Equal(got, blob) {
				t.Fatalf("%s, %d bytes: got %+v and %d bytes", comp, len(blob), ck, len(got))
			}
			if info.RawBytes != int64(len(blob)) ||
				(comp != None && len(blob) > 1000 && info.StoredBytes > info.RawBytes/2) {
				t.Fatalf("%s: %+v", comp, info)
			}
			st := testkit.Must(fs.Stat("/d/checkpoint"))
			if st.Size() != info.FileBytes {
				t.Fatalf("file has %d bytes, reported %d", st.Size(), info.FileBytes)
			}
			if _, err := fs.Stat("/d/checkpoint.tmp"); err == nil {
				t.Fatal("temporary file left")
			}
		}
	}
}

// The layout is fixed: docs/internals/formats/checkpoint.md has its table.
func TestCheckpointGolden(t *testing.T) {
	fs := vfs.NewCrashableMem()
	testkit.NoErr(t, vfs.MkdirAllSync(fs, "/d"))
	testkit.Must(Write(fs, "/d", sample(), None, testkit.Blob([]byte("blob"))))
	got := testkit.Must(vfs.ReadFile(fs, "/d/checkpoint", 1<<20))
	want := "6368726f6e636b70" + "01" + "00" + "0000" + "00000070" + // magic, version, codec, length
		"0000000000000007" + "0000000000000064" + "0000000000000004" + "0000000000000003" + "0000018bcfe5687b" +
		"00000002" + "0102" + "00000001" + "6d" + "00000002" +
		"0c" + hex.EncodeToString([]byte("00000000.log")) + "0000000000100000" +
		"07" + hex.EncodeToString([]byte("a-1.idx")) + "0000000000000000" + "54489256" +
		hex.EncodeToString([]byte("blob")) +
		hex.EncodeToString([]byte("ckpt-end")) + "0000000000000004" + "0000000000000004" + "ec350e56" + "6c81b7b7"
	if hex.EncodeToString(got) != want {
		t.Fatalf("got\n%x\nwant\n%s", got, want)
	}
}

// Each flipped bit and each cut of the file is found, and the error names the file and a byte.
func TestCheckpointCorruption(t *testing.T) {
	for _, comp := range []Compression{None, Gzip, Zstd} {
		fs := vfs.NewCrashableMem()
		testkit.NoErr(t, vfs.MkdirAllSync(fs, "/d"))
		testkit.Must(Write(fs, "/d", sample(), comp, testkit.Blob([]byte("the state machine's blob"))))
		good := testkit.Must(vfs.ReadFile(fs, "/d/checkpoint", 1<<20))
		try := func(b []byte, what string, at int) {
			t.Helper()
			testkit.NoErr(t, vfs.WriteFileSync(fs, "/d/checkpoint", b))
			ck, blob, err := Read(fs, "/d")
			if err == nil && same(ck, sample()) && string(blob) == "the state machine's blob" && comp != None {
				return // compressed formats have bits without meaning
			}
			if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "/d/checkpoint") ||
				!strings.Contains(err.Error(), "byte") {
				t.Fatalf("%s, %s %d: %v", comp, what, at, err)
			}
		}
		for i := range good {
			try(testkit.Flip(good, i), "flip", i)
		}
		for i := range good {
			try(bytes.Clone(good[:i]), "cut", i)
		}
		try(append(bytes.Clone(good), 0), "append", 0)
	}
}

func TestCheckpointOfOthersHeaderAndFooter(t *testing.T) {
	// A valid footer behind a valid header of another file is refused.
	a, b := sample(), sample()
	b.Point.Index++
	fs := vfs.NewCrashableMem()
	testkit.NoErr(t, vfs.MkdirAllSync(fs, "/d"))
	testkit.Must(Write(fs, "/d", a, None, testkit.Blob([]byte("1"))))
	fa := testkit.Must(vfs.ReadFile(fs, "/d/checkpoint", 1<<20))
	testkit.Must(Write(fs, "/d", b, None, testkit.Blob([]byte("2"))))
	fb := testkit.Must(vfs.ReadFile(fs, "/d/checkpoint", 1<<20))
	mixed := append(bytes.Clone(fa[:len(fa)-footBytes]), fb[len(fb)-footBytes:]...)
	testkit.NoErr(t, vfs.WriteFileSync(fs, "/d/checkpoint", mixed))
	_, _, err := Read(fs, "/d")
	testkit.WantErr(t, err, ErrCorrupt)
}

// A crash at every step leaves the old checkpoint or the new one; after Write has returned, the new one.
func TestCheckpointCrash(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	old, next := sample(), sample()
	next.Point.Index = 200
	for _, percent := range []int{0, 50, 100} {
		fs := vfs.NewCrashableMem()
		testkit.NoErr(t, vfs.MkdirAllSync(fs, "/d"))
		testkit.Must(Write(fs, "/d", old, Zstd, testkit.Blob([]byte("old"))))
		var clones []*vfs.MemFS
		var points []string
		clone := func(name string) {
			points = append(points, name)
			clones = append(clones, fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng}))
		}
		invariant.SetPointHook(clone)
		testkit.Must(Write(fs, "/d", next, Zstd, testkit.Blob([]byte("new"))))
		invariant.SetPointHook(nil)
		if len(clones) != 7 {
			t.Fatalf("points %v", points)
		}
		for i, c := range clones {
			ck, blob, err := Read(c, "/d")
			testkit.NoErr(t, err)
			isOld := same(ck, old) && string(blob) == "old"
			isNew := same(ck, next) && string(blob) == "new"
			if !isOld && !isNew {
				t.Fatalf("after %s: %+v %q", points[i], ck, blob)
			}
			if points[i] == "snapshot.checkpoint.durable" && !isNew {
				t.Fatal("durable, and the old one came back")
			}
		}
	}
}

func TestCheckpointWriteFailures(t *testing.T) {
	fs := vfs.NewCrashableMem()
	testkit.NoErr(t, vfs.MkdirAllSync(fs, "/d"))
	testkit.Must(Write(fs, "/d", sample(), Zstd, testkit.Blob([]byte("old"))))
	boom := errors.New("boom")
	bad := func(f func(*Checkpoint)) Checkpoint { c := sample(); f(&c); return c }
	for name, c := range map[string]struct {
		ck   Checkpoint
		blob func(io.Writer) (int64, error)
	}{
		"blob fails": {sample(), func(w io.Writer) (int64, error) { _, _ = w.Write([]byte("half")); return 4, boom }},
		"blob lies":  {sample(), func(w io.Writer) (int64, error) { _, _ = w.Write([]byte("half")); return 5, nil }},
		"name":       {bad(func(c *Checkpoint) { c.Files[0].Name = "../x" }), testkit.Blob(nil)},
		"own name":   {bad(func(c *Checkpoint) { c.Files[0].Name = FileName }), testkit.Blob(nil)},
		"twice":      {bad(func(c *Checkpoint) { c.Files[1].Name = c.Files[0].Name }), testkit.Blob(nil)},
		"size":       {bad(func(c *Checkpoint) { c.Files[1].Size = -1 }), testkit.Blob(nil)},
		"conf state": {
			bad(func(c *Checkpoint) { c.Point.ConfState = make([]byte, MaxConfStateBytes+1) }), testkit.Blob(nil),
		},
		"many files": {bad(func(c *Checkpoint) { c.Files = make([]DataFile, MaxFiles+1) }), testkit.Blob(nil)},
		"members": {
			bad(func(c *Checkpoint) { c.Point.Members = make([]byte, MaxMembersBytes+1) }), testkit.Blob(nil),
		},
		"directory gone": {bad(func(c *Checkpoint) { c.Files = nil }), testkit.Blob(nil)},
	} {
		dir := "/d"
		if name == "directory gone" {
			dir = "/gone"
		}
		_, err := Write(fs, dir, c.ck, Zstd, c.blob)
		testkit.GoldenErr(t, name, err)
		if _, blob, err := Read(fs, "/d"); err != nil || string(blob) != "old" {
			t.Fatalf("%s: the old checkpoint: %q, %v", name, blob, err)
		}
		if names := testkit.Must(vfs.List(fs, "/d")); len(names) != 1 {
			t.Fatalf("%s: left %v", name, names)
		}
	}
}

func TestReadWithoutCheckpoint(t *testing.T) {
	fs := vfs.NewCrashableMem()
	_, _, err := Read(fs, "/none")
	testkit.WantErr(t, err, ErrNoCheckpoint)
}

// A footer that declares a large blob does not make the reader allocate it.
func TestBlobAllocationIsBounded(t *testing.T) {
	c := sample()
	head := appendHeader(nil, &c, None)
	headCRC := binary.BigEndian.Uint32(head[len(head)-4:])
	file := append(bytes.Clone(head), "tiny"...)
	file = appendFooter(file, footer{stored: 4, raw: MaxBlobBytes, crc: 1}, headCRC)
	fs := vfs.NewCrashableMem()
	testkit.NoErr(t, vfs.MkdirAllSync(fs, "/d"))
	testkit.NoErr(t, vfs.WriteFileSync(fs, "/d/checkpoint", file))
	allocated := testing.Benchmark(func(b *testing.B) {
		b.ReportAllocs()
		for range b.N {
			if _, _, err := Read(fs, "/d"); !errors.Is(err, ErrCorrupt) {
				b.Fatal(err)
			}
			if b.N > 10 {
				return
			}
		}
	}).AllocedBytesPerOp()
	if allocated > 4<<20 {
		t.Fatalf("%d bytes allocated for a file of %d", allocated, len(file))
	}
}

func TestDump(t *testing.T) {
	fs := vfs.NewCrashableMem()
	testkit.NoErr(t, vfs.MkdirAllSync(fs, "/d"))
	testkit.Must(Write(fs, "/d", sample(), None, testkit.Blob([]byte("blob"))))
	var out strings.Builder
	testkit.NoErr(t, Dump(fs, "/d/checkpoint", &out))
	want := `file            /d/checkpoint
version         1
group           7
index           100
term            4
conf_generation 3
conf_state      0102
members         "m"
created_at      2023-11-14T22:13:20.123Z
blob            none, bytes 112 to 116, 4 stored, 4 raw
data            2 files, 1048576 bytes
                     1048576  00000000.log
                           0  a-1.idx
check           ok, blob crc32c ec350e56
`
	if out.String() != want {
		t.Fatalf("got\n%s", out.String())
	}
	good := testkit.Must(vfs.ReadFile(fs, "/d/checkpoint", 1<<20))
	testkit.NoErr(t, vfs.WriteFileSync(fs, "/d/bad", testkit.Flip(good, 113)))
	out.Reset()
	testkit.WantErr(t, Dump(fs, "/d/bad", &out), ErrCorrupt)
	if !strings.Contains(out.String(), "index           100") || !strings.Contains(out.String(), "corrupt") {
		t.Fatalf("got\n%s", out.String())
	}
}

func TestCheckName(t *testing.T) {
	for name, ok := range map[string]bool{
		"0000.log": true, "checkpoint": true, "a-b.c": true, "": false, ".": false, "..": false, "../a": false,
		"a/b": false, `a\b`: false, "A": false, "a b": false, "-a": false, ".a": false, "a.part": false, "a.tmp": false,
		"a.unsynced": false, "a.part.unsynced": false, "a.unsynced.log": true,
		strings.Repeat("a", 64): true, strings.Repeat("a", 65): false, "a\x00": false, "ä": false,
	} {
		if err := CheckName(name); (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestCompressionNames(t *testing.T) {
	for _, c := range []Compression{None, Gzip, Zstd} {
		if got := testkit.Must(ParseCompression(c.String())); got != c {
			t.Errorf("%s became %s", c, got)
		}
	}
	if _, err := ParseCompression("lz4"); err == nil {
		t.Error("lz4 accepted")
	}
}

func TestWriteDurableAtReturn(t *testing.T) {
	fs := vfs.NewCrashableMem()
	testkit.NoErr(t, vfs.MkdirAllSync(fs, "/d"))
	testkit.Must(Write(fs, "/d", sample(), Zstd, testkit.Blob([]byte("blob"))))
	crashed := fs.CrashClone(vfs.CrashCloneCfg{})
	if _, blob, err := Read(crashed, path.Clean("/d")); err != nil || string(blob) != "blob" {
		t.Fatalf("%q, %v", blob, err)
	}
}

// A replica of a newer release is kept, a corrupt one replaced. So a flipped bit in the version must not look newer.
func TestNewerVersionIsReported(t *testing.T) {
	c := sample()
	b := appendHeader(nil, &c, None)
	b[len(headMagic)]++
	_, _, err := decodeHeader(b)
	testkit.WantErr(t, err, ErrCorrupt)
	if errors.Is(err, codec.ErrNewer) {
		t.Errorf("a corrupt header is taken for a newer one: %v", err)
	}
	binary.BigEndian.PutUint32(b[len(b)-4:], crc.Sum(b[:len(b)-4]))
	_, _, err = decodeHeader(b)
	testkit.WantErr(t, err, codec.ErrNewer)
	testkit.WantErr(t, err, ErrCorrupt)
}

// The writer of a long blob rests as long as it worked, but never longer than paceMost at a time, so that a
// slow disk does not make it slower still.
func TestWriteRests(t *testing.T) {
	for name, c := range map[string]struct {
		blob       int
		work, want time.Duration // work for each 64 KiB
	}{
		"long":  {4 << 20, time.Millisecond, 128 * time.Millisecond},
		"slow":  {4 << 20, time.Second, 64*time.Second + 32*paceMost},
		"short": {64 << 10, time.Millisecond, time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			testkit.NoErr(t, fs.MkdirAll("/d", 0o755))
			began := time.Now()
			ck := Checkpoint{Group: 1, Point: Point{Index: 7, Term: 1}, CreatedAt: began}
			_, err := Write(fs, "/d", ck, None, func(w io.Writer) (int64, error) {
				piece := testkit.Noise(1, 64<<10)
				for n := 0; n < c.blob; n += len(piece) {
					time.Sleep(c.work)
					if _, err := w.Write(piece); err != nil {
						return 0, err
					}
				}
				return int64(c.blob), nil
			})
			testkit.NoErr(t, err)
			if took := time.Since(began); took != c.want {
				t.Errorf("%s: took %v, want %v", name, took, c.want)
			}
		})
	}
}
