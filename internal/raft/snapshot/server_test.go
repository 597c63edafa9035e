package snapshot

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// ask sends one request and returns status and body.
func ask(t testing.TB, s *Server, method string, r request) (status, []byte) {
	t.Helper()
	b, err := s.Handle(t.Context(), method, r.encode())
	testkit.NoErr(t, err)
	return status(b[0]), b[1:]
}

func source(t testing.TB, opt ServerOptions) (*Server, *vfs.MemFS, tree) {
	t.Helper()
	fs := vfs.NewCrashableMem()
	files := tree{"a.log": testkit.Noise(1, 3*ChunkBytes/2), "b.log": testkit.Noise(2, 100)}
	files.Write(t, fs, srcDir)
	state(t, fs, srcDir, 100, testkit.Noise(3, 500), listed(files, "a.log", "b.log"))
	if opt.FS == nil {
		opt.FS = fs
	}
	s := NewServer(opt)
	t.Cleanup(func() { testkit.NoErr(t, s.Close()) })
	return s, fs, files
}

func TestServerServesManifestAndChunks(t *testing.T) {
	s, fs, files := source(t, ServerOptions{})
	pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
	if pin.Files != 3 || pin.Point.Index != 100 || pin.ID == 0 {
		t.Fatalf("%+v", pin)
	}
	m := testkit.Must(s.Manifest(pin.ID))
	if m.Bytes() != pin.Bytes {
		t.Fatal("manifest does not fit")
	}
	for i := range m.Files {
		f := &m.Files[i]
		want := files[f.Name]
		if f.Name == checkpoint.FileName {
			want = testkit.Must(vfs.ReadFile(fs, srcDir+"/checkpoint", 1<<20))
		}
		for c := range f.Chunks() {
			off, n := f.Range(c)
			_, got := ask(t, s, MethodChunk, request{pin: pin.ID, offset: off, length: ChunkBytes, name: f.Name})
			if sum := sha256.Sum256(got); !bytes.Equal(got, want[off:off+int64(n)]) || !bytes.Equal(sum[:], f.Hash(c)) {
				t.Fatalf("%s chunk %d differs", f.Name, c)
			}
		}
	}
	st, _ := ask(t, s, MethodDone, request{pin: pin.ID})
	if st != statusOK || s.Stats().Pins != 0 || s.Stats().PinnedFiles != 0 {
		t.Fatalf("after done: %+v", s.Stats())
	}
	if st, _ := ask(t, s, MethodChunk, request{pin: pin.ID, length: 1, name: "a.log"}); st != statusGone {
		t.Fatalf("status %d after the pin ended", st)
	}
}

func TestServerRefusals(t *testing.T) {
	s, _, _ := source(t, ServerOptions{})
	pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
	for name, c := range map[string]struct {
		method string
		r      request
		want   status
	}{
		"no such pin":   {MethodFiles, request{pin: pin.ID + 1, length: 1}, statusGone},
		"renew nothing": {MethodRenew, request{pin: pin.ID + 1}, statusGone},
		"no such file":  {MethodChunk, request{pin: pin.ID, length: 1, name: "c.log"}, statusError},
		"behind file":   {MethodChunk, request{pin: pin.ID, length: 1, offset: 100, name: "b.log"}, statusError},
		"no length":     {MethodChunk, request{pin: pin.ID, name: "b.log"}, statusError},
		"behind hashes": {MethodHashes, request{pin: pin.ID, offset: 1, length: 1, name: "b.log"}, statusError},
		"end unknown":   {MethodDone, request{pin: pin.ID + 1}, statusOK},
	} {
		if st, b := ask(t, s, c.method, c.r); st != c.want {
			t.Errorf("%s: status %d %s", name, st, b)
		}
	}
	if _, err := s.Handle(t.Context(), "snapshot.other", request{}.encode()); err == nil {
		t.Error("unknown method answered")
	}
	if _, err := s.Handle(t.Context(), MethodChunk, []byte("junk")); !errors.Is(err, checkpoint.ErrCorrupt) {
		t.Errorf("junk: %v", err)
	}
}

func TestOpenFilesDoNotGrowWithAPin(t *testing.T) {
	fs, files := vfs.NewCrashableMem(), tree{}
	for i := range 300 {
		files[fmt.Sprint(i, ".log")] = []byte("records")
	}
	files.Write(t, fs, srcDir)
	state(t, fs, srcDir, 100, nil, listed(files, slices.Sorted(maps.Keys(files))...))
	counted := &openCounter{FS: fs}
	s := NewServer(ServerOptions{FS: counted})
	defer func() { testkit.NoErr(t, s.Close()) }()

	pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
	testkit.Must(s.Manifest(pin.ID))
	if pin.Files != 301 || counted.most > 2 {
		t.Errorf("a pin of %d files had %d open", pin.Files, counted.most)
	}
}

// openCounter has the highest number of files that were open for reading. It is for one goroutine at a time.
type openCounter struct {
	vfs.FS
	open, most int
}

func (c *openCounter) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	if err != nil {
		return nil, err
	}
	c.open++
	c.most = max(c.most, c.open)
	return countedFile{f, c}, nil
}

type countedFile struct {
	vfs.File
	counter *openCounter
}

func (f countedFile) Close() error {
	f.counter.open--
	return f.File.Close()
}

// The owner has decided to delete a file just before the pin held it.
func TestPinOfADeletedFileEnds(t *testing.T) {
	s, fs, _ := source(t, ServerOptions{})
	s.OnCorruption(func(f CorruptFile) { t.Errorf("%+v", f) })
	pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
	state(t, fs, srcDir, 200, nil, nil)
	testkit.NoErr(t, fs.Remove(srcDir+"/a.log"))
	for _, want := range []status{statusError, statusGone} {
		if st, _ := ask(t, s, MethodChunk, request{pin: pin.ID, length: 1, name: "a.log"}); st != want {
			t.Errorf("status %d, want %d", st, want)
		}
	}
}

// A pin stays readable while a newer checkpoint replaces the pinned one.
func TestPinOutlivesItsCheckpoint(t *testing.T) {
	s, fs, files := source(t, ServerOptions{})
	pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
	old := testkit.Must(vfs.ReadFile(fs, srcDir+"/checkpoint", 1<<20))
	state(t, fs, srcDir, 200, nil, nil)
	if !s.Holds(srcDir+"/a.log") || s.Holds(srcDir+"/c.log") || s.Holds("/other/a.log") {
		t.Fatal("the pin holds other files")
	}
	_, got := ask(t, s, MethodChunk, request{pin: pin.ID, offset: 10, length: 50, name: "a.log"})
	if !bytes.Equal(got, files["a.log"][10:60]) {
		t.Fatal("other bytes")
	}
	_, got = ask(t, s, MethodChunk, request{pin: pin.ID, length: ChunkBytes, name: checkpoint.FileName})
	if !bytes.Equal(got, old) {
		t.Fatal("other checkpoint")
	}
	if got := s.Live(testGroup); !slices.Equal(got, []ident.Index{100}) {
		t.Fatalf("live: %v", got)
	}
	second := testkit.Must(s.Pin(testGroup, testReplica, srcDir, 2))
	if got := s.Live(testGroup); !slices.Equal(got, []ident.Index{100, 200}) || second.Point.Index != 200 {
		t.Fatalf("live: %v", got)
	}
	s.Unpin(pin.ID)
	s.Unpin(pin.ID)
	if got := s.Live(testGroup); !slices.Equal(got, []ident.Index{200}) {
		t.Fatalf("live: %v", got)
	}
	if s.Holds(srcDir + "/a.log") {
		t.Fatal("a file outlasts its pin")
	}
	if len(s.Live(testGroup+1)) != 0 {
		t.Fatal("pin of another group")
	}
}

func TestPinFailures(t *testing.T) {
	s, fs, _ := source(t, ServerOptions{})
	_, err := s.Pin(testGroup, testReplica, "/none", sinkNode)
	testkit.WantErr(t, err, checkpoint.ErrNoCheckpoint)
	_, err = s.Pin(testGroup+1, testReplica, srcDir, sinkNode)
	testkit.WantErr(t, err, checkpoint.ErrCorrupt)
	state(t, fs, srcDir, 300, nil, []checkpoint.DataFile{{Name: "b.log", Size: 101}})
	_, err = s.Pin(testGroup, testReplica, srcDir, sinkNode)
	testkit.WantErr(t, err, checkpoint.ErrCorrupt)
	state(t, fs, srcDir, 300, nil, []checkpoint.DataFile{{Name: "c.log", Size: 1}})
	if _, err = s.Pin(testGroup, testReplica, srcDir, sinkNode); err == nil ||
		errors.Is(err, checkpoint.ErrNoCheckpoint) {
		t.Fatalf("missing file: %v", err)
	}
	if st := s.Stats(); st.Pins != 0 || st.PinnedFiles != 0 {
		t.Fatalf("%+v", st)
	}
	testkit.NoErr(t, s.Close())
	state(t, fs, srcDir, 300, nil, nil)
	_, err = s.Pin(testGroup, testReplica, srcDir, sinkNode)
	testkit.WantErr(t, err, ErrClosed)
}

func TestPinCaps(t *testing.T) {
	for name, opt := range map[string]ServerOptions{
		"pins": {MaxPins: 1}, "files": {MaxPinnedFiles: 5},
	} {
		s, _, _ := source(t, opt)
		pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		_, err := s.Pin(testGroup, testReplica, srcDir, sinkNode)
		if !errors.Is(err, ErrTooManyPins) {
			t.Fatalf("%s: %v", name, err)
		}
		s.Unpin(pin.ID)
		testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
	}
}

func TestPinExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := source(t, ServerOptions{})
		pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		for range 5 { // silence is broken in time
			time.Sleep(119 * time.Second)
			if st, _ := ask(t, s, MethodRenew, request{pin: pin.ID}); st != statusOK {
				t.Fatal("pin gone")
			}
		}
		time.Sleep(119 * time.Second)
		synctest.Wait()
		if len(s.Live(testGroup)) != 1 {
			t.Fatal("pin gone early")
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if n := len(s.Live(testGroup)); n != 0 {
			t.Fatalf("%d pins", n)
		}
		if st, _ := ask(t, s, MethodRenew, request{pin: pin.ID}); st != statusGone {
			t.Fatal("an expired pin was renewed")
		}
		if st := s.Stats(); st.PinsExpired != 1 || st.PinnedFiles != 0 {
			t.Fatalf("%+v", st)
		}
	})
}

func TestPinEndsWithItsGeneration(t *testing.T) {
	s, _, _ := source(t, ServerOptions{})
	pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
	for _, dir := range []string{srcDir + "0", srcDir} {
		s.UnpinDir(dir)
		if st, _ := ask(t, s, MethodRenew, request{pin: pin.ID}); (st == statusGone) != (dir == srcDir) {
			t.Errorf("after the end of %s, the status is %v", dir, st)
		}
	}
}

// reads requests n bytes every d until the pin ends or limit has passed. It returns the duration.
func reads(t *testing.T, s *Server, pin uint64, n int, d, limit time.Duration) time.Duration {
	start := time.Now()
	for time.Since(start) < limit {
		if st, _ := ask(t, s, MethodChunk, request{pin: pin, length: n, name: "a.log"}); st == statusGone {
			break
		}
		time.Sleep(d)
	}
	return time.Since(start)
}

func TestPinNeedsAMinimumRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := source(t, ServerOptions{})
		slow := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		if d := reads(t, s, slow.ID, 8, time.Second, time.Hour); d < 2*time.Minute || d > 3*time.Minute {
			t.Fatalf("8 B/s kept a pin for %s", d)
		}
		steady := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		if d := reads(t, s, steady.ID, 16<<10, 10*time.Second, time.Hour); d < time.Hour {
			t.Fatalf("1.6 KB/s kept a pin only for %s", d)
		}
	})
}

func TestPinIsNotRenewedByRereading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := source(t, ServerOptions{})
		pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		if d := reads(t, s, pin.ID, ChunkBytes, time.Second, time.Hour); d < 2*time.Minute || d > 5*time.Minute {
			t.Fatalf("the same chunk again and again kept a pin for %s", d)
		}
	})
}

func TestSlotsOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := source(t, ServerOptions{MaxConcurrent: 1})
		first := testkit.Must(s.Pin(testGroup, testReplica, srcDir, 2))
		second := testkit.Must(s.Pin(testGroup, testReplica, srcDir, 3))
		chunk := func(p *Pin) status {
			st, _ := ask(t, s, MethodChunk, request{pin: p.ID, length: 1000, name: "a.log"})
			return st
		}
		if chunk(first) != statusOK {
			t.Fatal("no slot for the first")
		}
		start := time.Now()
		if chunk(second) != statusWait || time.Since(start) != longPoll {
			t.Fatalf("second was not told to wait, after %s", time.Since(start))
		}
		if ts := s.Transfers(); len(ts) != 2 || ts[0].State == ts[1].State {
			t.Fatalf("%+v", ts)
		}
		// The next pin gets the slot as soon as it is free.
		got := make(chan status)
		go func() { got <- chunk(second) }()
		synctest.Wait()
		s.Unpin(first.ID)
		if st := <-got; st != statusOK {
			t.Fatalf("status %d", st)
		}
		// A pin without requests loses the slot to a waiting pin.
		third := testkit.Must(s.Pin(testGroup, testReplica, srcDir, 4))
		time.Sleep(slotIdle)
		if chunk(third) != statusOK {
			t.Fatal("idle slot was not taken")
		}
		if chunk(second) != statusWait {
			t.Fatal("two slots were given")
		}
		s.Unpin(second.ID)
		s.Unpin(third.ID)
		if s.slots != fetch.Shares || len(s.queue) != 0 || len(s.Transfers()) != 0 {
			t.Fatalf("%d slots, %d queued", s.slots, len(s.queue))
		}
	})
}

// The hashes of a file are cached. For the next snapshot only new chunks are hashed.
func TestHashesAreRemembered(t *testing.T) {
	mem := vfs.NewCrashableMem()
	var read atomic.Int64
	fs := testkit.Watch(mem, func(op testkit.Op) error {
		if op.Kind == testkit.OpReadAt && strings.HasSuffix(op.Path, ".log") {
			read.Add(1)
		}
		return nil
	})
	files := tree{"a.log": testkit.Noise(1, 5*ChunkBytes/2)}
	files.Write(t, mem, srcDir)
	s, _, _ := source(t, ServerOptions{FS: fs})
	state(t, mem, srcDir, 100, nil, listed(files, "a.log"))
	count := func() int64 {
		read.Store(0)
		pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		defer s.Unpin(pin.ID)
		m, err := s.Manifest(pin.ID)
		testkit.NoErr(t, err)
		sum := sha256.Sum256(files["a.log"][2*ChunkBytes:])
		if m.Files[1].Chunks() != 3 || !bytes.Equal(m.Files[1].Hash(2), sum[:]) {
			t.Fatal("wrong hashes")
		}
		return read.Load()
	}
	if n := count(); n != 3 {
		t.Fatalf("%d reads for 3 chunks", n)
	}
	files["a.log"] = append(files["a.log"], testkit.Noise(5, 100)...)
	files.Write(t, mem, srcDir)
	state(t, mem, srcDir, 200, nil, listed(files, "a.log"))
	if n := count(); n != 1 {
		t.Fatalf("%d reads for the chunk that grew", n)
	}
}

// Under a rate limit replies are shorter, so that none is too late.
func TestRateLimitShortensReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := source(t, ServerOptions{MaxBytesPerSecond: 64 << 10})
		pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		start := time.Now()
		for range 32 {
			if _, b := ask(t, s, MethodChunk,
				request{pin: pin.ID, length: ChunkBytes, name: "a.log"}); len(b) != 4<<10 {
				t.Fatalf("%d bytes", len(b))
			}
		}
		if d := time.Since(start); d < 1900*time.Millisecond || d > 2100*time.Millisecond {
			t.Fatalf("128 KiB took %s", d)
		}
	})
}

func TestHashCacheIsBounded(t *testing.T) {
	var c hashCache
	const each = 1 << 20
	for i := range 20 {
		c.put(string(rune('a'+i)), make([]byte, each))
		c.get("a", 1) // stays
	}
	if c.bytes > hashCacheBytes || len(c.files) != hashCacheBytes/each || c.order.Len() != len(c.files) {
		t.Fatalf("%d bytes in %d files", c.bytes, len(c.files))
	}
	if len(c.get("a", 2)) != 64 || c.get("b", 1) != nil {
		t.Fatal("wrong file was dropped")
	}
}

func TestServerCloseEndsPins(t *testing.T) {
	s, _, _ := source(t, ServerOptions{})
	pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
	testkit.NoErr(t, s.Close())
	if st, _ := ask(t, s, MethodChunk, request{pin: pin.ID, length: 1, name: "a.log"}); st != statusGone {
		t.Fatalf("status %d", st)
	}
	_, err := s.Manifest(pin.ID)
	testkit.WantErr(t, err, ErrPinGone)
}

func TestUnpinUnused(t *testing.T) {
	s, _, _ := source(t, ServerOptions{})
	used, unused := testkit.Must(s.Pin(testGroup, testReplica, srcDir, 7)), testkit.Must(s.Pin(testGroup, testReplica,
		srcDir, 8))
	ask(t, s, MethodChunk, request{pin: used.ID, length: 1, name: "a.log"})
	for _, id := range []uint64{used.ID, unused.ID, 0} {
		s.UnpinUnused(id)
	}
	if st, _ := ask(t, s, MethodRenew, request{pin: used.ID}); st != statusOK || s.Stats().Pins != 1 {
		t.Errorf("status %d of the used pin, %d pins", st, s.Stats().Pins)
	}
}

// TestCorruptFilesAreReported: the Server reports a corrupt file when a pin, a request for bytes or hashes, or an
// upload finds it. It does not report errors that have another reason.
func TestCorruptFilesAreReported(t *testing.T) {
	for _, c := range []struct {
		what string
		op   string
		file string
		err  error
		told bool
	}{
		{"no checkpoint can be opened", testkit.OpOpen, checkpoint.FileName, syscall.EIO, true},
		{"no checkpoint can be read", testkit.OpReadAt, checkpoint.FileName, syscall.EIO, true},
		{"gone", testkit.OpOpen, "2.log", syscall.ENOENT, true},
		{"unreadable", testkit.OpReadAt, "2.log", syscall.EIO, true},
		{"no descriptor is left", testkit.OpOpen, "2.log", syscall.EMFILE, false},
		{"no descriptor is left for the checkpoint", testkit.OpOpen, checkpoint.FileName, syscall.EMFILE, false},
	} {
		t.Run(c.what, func(t *testing.T) {
			g := newRig(t, smallFiles(), threeNames...)
			s := NewServer(ServerOptions{FS: testkit.Watch(g.srcFS, func(op testkit.Op) error {
				if op.Kind == c.op && strings.HasSuffix(op.Path, c.file) {
					return c.err
				}
				return nil
			})})
			defer func() { testkit.NoErr(t, s.Close()) }()
			asks := map[string]func(){"pin": func() {}}
			var told []CorruptFile
			s.OnCorruption(func(sp CorruptFile) { told = append(told, sp) })
			pin, err := s.Pin(testGroup, testReplica, srcDir, sinkNode)
			if err == nil {
				asks = map[string]func(){
					"manifest": func() { _, err = s.Manifest(pin.ID) },
					"chunk":    func() { ask(t, s, MethodChunk, request{pin: pin.ID, length: 10, name: c.file}) },
					"prefix": func() {
						askPrefix(t, s, prefixRequest{pin: pin.ID, name: c.file, lengths: []int{10}})
					},
					"own": func() { err = s.ReadOwn(testReplica, srcDir, c.file, make([]byte, 10), 0) },
				}
				told = nil
			}
			for what, ask := range asks {
				ask()
				if c.told != (len(told) == 1) {
					t.Fatalf("%s: told %v", what, told)
				}
				if !c.told {
					continue
				}
				isFile := told[0].Replica == testReplica && told[0].Dir == srcDir && told[0].Name == c.file
				if !isFile || !errors.Is(told[0].Err, c.err) {
					t.Errorf("%s: told %+v", what, told[0])
				}
				if !strings.Contains(told[0].Err.Error(), path.Join(srcDir, c.file)) &&
					c.op == testkit.OpReadAt {
					t.Errorf("%s: %v does not name the file", what, told[0].Err)
				}
				told = nil
			}
			if err == nil {
				t.Error("nothing failed")
			}
		})
	}
}

// TestLeft checks that the rate of the first moments makes no estimate: it is far too low.
func TestLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Status{BytesDone: 1 << 20, BytesTotal: 100 << 20, Rate: 1 << 10, Started: time.Now()}
		time.Sleep(2 * time.Second)
		if left := s.Left(); left != 0 {
			t.Errorf("after two seconds: %v", left)
		}
		s.BytesDone, s.Rate = 20<<20, 10<<20
		if left := s.Left(); left != 8*time.Second {
			t.Errorf("with a fifth of the bytes: %v", left)
		}
		s.BytesDone, s.Rate = 1<<20, 1<<20
		time.Sleep(settled)
		if left := s.Left(); left != 99*time.Second {
			t.Errorf("later: %v", left)
		}
	})
}

type slowClose struct{ vfs.File }

func (f slowClose) Close() error {
	time.Sleep(time.Hour)
	return f.File.Close()
}

func TestUnpinDoesNotWaitForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := source(t, ServerOptions{})
		pin, began := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode)), time.Now()
		s.pins[pin.ID].state = slowClose{s.pins[pin.ID].state}
		s.Unpin(pin.ID)
		unpinned := time.Since(began)
		testkit.NoErr(t, s.Close())
		if closed := time.Since(began); unpinned != 0 || closed != time.Hour {
			t.Errorf("Unpin returned after %v, and Close after %v", unpinned, closed)
		}
	})
}
