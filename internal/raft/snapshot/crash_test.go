package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// The test clones the sink's disk, as a power loss would leave it, before and after each durable step of a
// Fetch. In every clone the live generation is unchanged, the next one is absent or complete, and a new Fetch
// succeeds and receives only the bytes that the clone lacks.
func TestFetchCrash(t *testing.T) {
	// Each part is larger than overhead.
	files := tree{
		"0.log": testkit.Noise(1, 20000), "1.log": testkit.Noise(2, mib+40000), "2.log": testkit.Noise(3, 20000),
	}
	local := tree{"0.log": files["0.log"], "1.log": files["1.log"][:mib+20000]}
	percents := []int{60, 0, 100}
	if testkit.Racing {
		percents = percents[:1] // repetition does not find more races
	}
	for _, percent := range percents {
		g := newRig(t, files, "0.log", "1.log", "2.log")
		local.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
		state(t, g.fs, checkpoint.GenDir(sinkDir, 1), 10, []byte("old"), listed(local, "0.log", "1.log"))
		clones := crashes(t, g, percent)
		if len(clones) < 20 {
			t.Fatalf("only %d points", len(clones))
		}
		for _, c := range clones {
			t.Logf("%d%% after %s", percent, c.point)
			g.fs = c.fs
			g.checkCrashed(t, c, local)
		}
	}
}

type crashed struct {
	point string
	fs    *vfs.MemFS
}

// crashes runs a Fetch and clones the sink's disk at every point of it.
func crashes(t *testing.T, g *rig, percent int) []crashed {
	t.Helper()
	rng := rand.New(rand.NewPCG(uint64(percent), 7))
	var mu sync.Mutex
	var clones []crashed
	invariant.SetPointHook(func(point string) {
		mu.Lock()
		defer mu.Unlock()
		clones = append(clones,
			crashed{point, g.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})})
	})
	defer invariant.SetPointHook(nil)
	testkit.Must(g.fetch())
	return clones
}

func (g *rig) checkCrashed(t *testing.T, c crashed, local tree) {
	t.Helper()
	next := checkpoint.GenDir(sinkDir, 2)
	if _, err := c.fs.Stat(next); err == nil {
		g.check(c.fs, next)
	} else if c.point == "snapshot.generation.durable" {
		t.Fatal("durable, and gone")
	}
	testkit.NoErr(t, checkpoint.RemoveOthers(c.fs, sinkDir, 1)) // as at start: the raftlog names generation 1
	if _, blob, err := checkpoint.Read(c.fs, checkpoint.GenDir(sinkDir, 1)); err != nil || string(blob) != "old" {
		t.Fatalf("the live generation: %q, %v", blob, err)
	}
	missing := g.missing(c.fs, local)
	g.newReceiver(ReceiverOptions{})
	got := testkit.Must(g.fetch())
	g.check(c.fs, got.Dir)
	if got.BytesReceived > missing+overhead {
		t.Fatalf("received %d bytes, missing were %d", got.BytesReceived, missing)
	}
	for name, want := range local {
		if b := testkit.Must(vfs.ReadFile(c.fs, path.Join(checkpoint.GenDir(sinkDir, 1), name),
			1<<30)); !bytes.Equal(b, want) {
			t.Fatalf("live %s changed", name)
		}
	}
	testkit.NoErr(t, checkpoint.RemoveOthers(c.fs, sinkDir, 2))
	g.check(c.fs, got.Dir)
	g.idle()
}

// missing returns the size of the chunks that are neither in the live generation nor in the staging
// directory. Of the chunk in which a live file ends it counts only the rest.
func (g *rig) missing(fs vfs.FS, local tree) int64 {
	m, err := g.server.Manifest(g.pin.ID)
	testkit.NoErr(g.t, err)
	var sum int64
	for i := range m.Files {
		f := &m.Files[i]
		want := g.files[f.Name]
		if f.Name == checkpoint.FileName {
			want = testkit.Must(vfs.ReadFile(g.srcFS, path.Join(srcDir, f.Name), 1<<30))
		}
		copies := [][]byte{local[f.Name]}
		for _, name := range []string{f.Name, f.Name + checkpoint.PartSuffix} {
			b, err := vfs.ReadFile(fs, path.Join(checkpoint.StagingDir(sinkDir, 2), name), 1<<30)
			if err != nil && !os.IsNotExist(err) {
				g.t.Fatal(err)
			}
			copies = append(copies, b)
		}
		for c := range f.Chunks() {
			off, n := f.Range(c)
			end := off + int64(n)
			here := false
			for _, b := range copies {
				here = here || (int64(len(b)) >= end && bytes.Equal(b[off:end], want[off:end]))
			}
			if !here {
				sum += int64(n)
				if b := copies[0]; off < int64(len(b)) && int64(len(b)) < end && bytes.HasPrefix(want, b) {
					sum -= int64(len(b)) - off
				}
			}
		}
	}
	return sum
}

// The durable steps of a Fetch, in order. A lost or misplaced sync changes the list.
func TestFetchStepOrder(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 100), "1.log": testkit.Noise(2, 100)}, "0.log", "1.log")
	tree{"0.log": testkit.Noise(1, 100)}.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
	g.newReceiver(ReceiverOptions{Parallel: 1})
	var got []string
	var mu sync.Mutex
	invariant.SetPointHook(func(p string) {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, p)
	})
	testkit.Must(g.fetch())
	invariant.SetPointHook(nil)
	file := []string{
		"snapshot.stage.create", "snapshot.stage.created", "snapshot.stage.sync", "snapshot.stage.synced",
		"snapshot.stage.rename", "snapshot.stage.renamed",
	}
	var want []string
	want = append(want, file...) // checkpoint
	want = append(want, "snapshot.stage.link", "snapshot.stage.linked")
	want = append(want, file...) // 1.log
	want = append(want, "snapshot.stage.dir-sync", "snapshot.generation.rename", "snapshot.generation.renamed",
		"snapshot.generation.durable")
	if len(got) != len(want) {
		t.Fatalf("got %v", got)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("step %d is %s, want %s", i, got[i], want[i])
		}
	}
}

// The source crashes while it replaces its checkpoint. The checkpoint that it pins after the crash can be
// fetched.
func TestSourceCrash(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 1000)}, "0.log")
	rng := rand.New(rand.NewPCG(5, 5))
	var clones []*vfs.MemFS
	invariant.SetPointHook(func(string) {
		clones = append(clones, g.srcFS.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng}))
	})
	state(t, g.srcFS, srcDir, 200, []byte("new"), listed(g.files, "0.log"))
	invariant.SetPointHook(nil)
	for _, fs := range clones {
		s := NewServer(ServerOptions{FS: fs})
		pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		if i := pin.Point.Index; i != 100 && i != 200 {
			t.Fatalf("index %d", i)
		}
		g.wire.servers[sourceNode] = s
		sink := vfs.NewCrashableMem()
		got := testkit.Must(NewReceiver(ReceiverOptions{FS: sink}).Fetch(t.Context(), pin.Offer(sourceNode), g.opt,
			g.wire))
		ck, blob, err := checkpoint.Read(sink, got.Dir)
		testkit.NoErr(t, err)
		want := map[ident.Index][]byte{100: g.blob, 200: []byte("new")}
		if !bytes.Equal(blob, want[ck.Point.Index]) {
			t.Fatalf("index %d with another blob", ck.Point.Index)
		}
		testkit.NoErr(t, s.Close())
	}
}

// A power loss in the middle of a large file costs only the bytes after its last sync.
func TestFetchCrashInLargeFile(t *testing.T) {
	if testkit.Racing {
		t.Skip("a large file: slow, and the other tests have the same goroutines")
	}
	const syncEvery = 8 * mib
	const size = 2*syncEvery + 4*mib
	g := newRig(t, tree{"0.log": testkit.Noise(1, size)}, "0.log")
	g.newReceiver(ReceiverOptions{syncEvery: syncEvery})
	var clones []*vfs.MemFS
	var mu sync.Mutex
	invariant.SetPointHook(func(p string) {
		mu.Lock()
		defer mu.Unlock()
		if p == "snapshot.stage.part-sync" {
			clones = append(clones, g.fs.CrashClone(vfs.CrashCloneCfg{}))
		}
	})
	testkit.Must(g.fetch())
	invariant.SetPointHook(nil)
	if len(clones) != 2 {
		t.Fatalf("%d syncs", len(clones))
	}
	g.fs = clones[1]
	g.newReceiver(ReceiverOptions{})
	got := testkit.Must(g.fetch())
	g.check(g.fs, got.Dir)
	// Chunks that other workers wrote during the sync may be durable or not.
	if got.BytesReceived > size-syncEvery+overhead {
		t.Fatalf("received %d bytes again", got.BytesReceived)
	}
}

// A Fetch syncs a live file before it links it, because the owner need not have synced it.
func TestFetchSyncsWhatItLinks(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 1000)}, "0.log")
	testkit.Mkdirs(t, g.fs, checkpoint.GenDir(sinkDir, 1))
	f := testkit.Must(g.fs.Create(checkpoint.GenDir(sinkDir, 1) + "/0.log"))
	testkit.Must(f.Write(testkit.Noise(1, 1000)))
	testkit.NoErr(t, f.Close())
	if got := testkit.Must(g.fetch()); got.BytesReused != 1000 {
		t.Fatalf("%+v", got)
	}
	g.check(g.fs.CrashClone(vfs.CrashCloneCfg{}), checkpoint.GenDir(sinkDir, 2))
}

// A killed transfer may leave a part file that is complete, but only in the page cache.
func TestFetchSyncsWhatAKilledOneWrote(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 1000)}, "0.log")
	testkit.Mkdirs(t, g.fs, checkpoint.StagingDir(sinkDir, 2))
	f := testkit.Must(g.fs.Create(checkpoint.StagingDir(sinkDir, 2) + "/0.log" + checkpoint.PartSuffix))
	testkit.Must(f.Write(testkit.Noise(1, 1000)))
	testkit.NoErr(t, f.Close())
	if got := testkit.Must(g.fetch()); got.BytesReused != 1000 {
		t.Fatalf("%+v", got)
	}
	g.check(g.fs.CrashClone(vfs.CrashCloneCfg{}), checkpoint.GenDir(sinkDir, 2))
}

// A failed sync is not repeated, because the kernel then counts the pages as written. The next Fetch writes
// the file again.
func TestFetchAfterAFailedSync(t *testing.T) {
	for _, tt := range []struct {
		name string
		size int
	}{{"at the end", 1000}, {"on the way", 5 * mib}} {
		t.Run(tt.name, func(t *testing.T) {
			if testkit.Racing && tt.size > mib {
				t.Skip("a large file: slow, and the small one has the same goroutines")
			}
			g := newRig(t, tree{"0.log": testkit.Noise(1, tt.size)}, "0.log")
			fs := &oneBadSync{FS: g.fs, target: checkpoint.StagingDir(sinkDir, 2) + "/0.log" + checkpoint.PartSuffix}
			g.recv = NewReceiver(ReceiverOptions{FS: fs, Parallel: 1, syncEvery: 4 * mib})
			_, err := g.fetch()
			testkit.WantErr(t, err, syscall.EIO)
			got := testkit.Must(g.fetch())
			g.check(g.fs.CrashClone(vfs.CrashCloneCfg{}), got.Dir)
		})
	}
}

// The write of a part of an unreadable block fails as long as the file exists.
func TestFetchLeavesAPartWithABadBlock(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 1000)}, "0.log")
	part := checkpoint.StagingDir(sinkDir, 2) + "/0.log" + checkpoint.PartSuffix
	var removed atomic.Bool
	g.recv = NewReceiver(ReceiverOptions{Parallel: 1, FS: testkit.Watch(g.fs, func(op testkit.Op) error {
		if op.Path == part && op.Kind == testkit.OpRemove {
			removed.Store(true)
		}
		if op.Path == part && op.Kind == testkit.OpWriteAt && !removed.Load() {
			return syscall.EIO
		}
		return nil
	})})
	_, err := g.fetch()
	testkit.WantErr(t, err, syscall.EIO)
	g.check(g.fs, testkit.Must(g.fetch()).Dir)
}

// oneBadSync fails the first sync of one file. Later syncs succeed without any effect, as in a kernel, until
// the file is created again.
type oneBadSync struct {
	vfs.FS
	target string
	mu     sync.Mutex
	failed bool
	lost   bool
	onFail func()
}

func (o *oneBadSync) OpenReadWrite(name string) (vfs.File, error) {
	f, err := o.FS.OpenReadWrite(name)
	if err != nil || name != o.target {
		return f, err
	}
	return &badSyncFile{f, o}, nil
}

func (o *oneBadSync) Open(name string) (vfs.File, error) {
	f, err := o.FS.Open(name)
	if err != nil || name != o.target {
		return f, err
	}
	return &badSyncFile{f, o}, nil
}

func (o *oneBadSync) hasFailed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failed
}

func (o *oneBadSync) Remove(name string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if name == o.target {
		o.lost = false
	}
	return o.FS.Remove(name)
}

type badSyncFile struct {
	vfs.File
	o *oneBadSync
}

func (f *badSyncFile) Sync() error     { return f.try(f.File.Sync) }
func (f *badSyncFile) SyncData() error { return f.try(f.File.SyncData) }

func (f *badSyncFile) try(sync func() error) error {
	f.o.mu.Lock()
	defer f.o.mu.Unlock()
	switch {
	case !f.o.failed:
		f.o.failed, f.o.lost = true, true
		if f.o.onFail != nil {
			f.o.onFail()
		}
		return syscall.EIO
	case f.o.lost:
		return nil
	}
	return sync()
}

// TestDonorAfterAFailedSync: the sync of a complete local file fails. After that the file is never linked, even
// if a later sync succeeds. Its bytes are copied, also by another Receiver, as after a restart.
func TestDonorAfterAFailedSync(t *testing.T) {
	for _, tt := range []struct{ name, dir string }{
		{"the live generation's", checkpoint.GenDir(sinkDir, 1)},
		{"a donor's", "/donor/g1"},
		{"an earlier fetch's", checkpoint.StagingDir(sinkDir, 2)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			files := tree{"0.log": testkit.Noise(1, 1000), "1.log": testkit.Noise(2, 1000)}
			g := newRig(t, files, "0.log", "1.log")
			g.opt.Donors = []string{"/donor/g1"}
			testkit.Mkdirs(t, g.fs, tt.dir)
			testkit.NoErr(t, vfs.SyncDir(g.fs, path.Dir(tt.dir)))
			f := testkit.Must(g.fs.Create(tt.dir + "/0.log"))
			testkit.Must(f.Write(bytes.Clone(files["0.log"])))
			testkit.NoErr(t, f.Close())
			testkit.NoErr(t, vfs.SyncDir(g.fs, tt.dir))
			fs := &oneBadSync{FS: g.fs, target: tt.dir + "/0.log"}
			g.recv = NewReceiver(ReceiverOptions{FS: fs, Parallel: 1})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			fs.onFail = cancel // before it has a copy
			_, err := g.recv.Fetch(ctx, g.offer(), g.opt, g.wire)
			if err == nil || !fs.hasFailed() {
				t.Fatalf("failed %v: %v", fs.hasFailed(), err)
			}
			g.recv = NewReceiver(ReceiverOptions{FS: fs, Parallel: 1})
			got := testkit.Must(g.fetch())
			if got.BytesReused < 1000 {
				t.Errorf("%d bytes reused", got.BytesReused)
			}
			g.check(g.fs, got.Dir)
			g.check(g.fs.CrashClone(vfs.CrashCloneCfg{}), got.Dir)
		})
	}
}

// TestDonorWhoseOwnerCouldNotSync: the owner of the files reported the failed sync. The files in its directory are
// copied, by this process and by the next.
func TestDonorWhoseOwnerCouldNotSync(t *testing.T) {
	for _, dir := range []string{checkpoint.GenDir(sinkDir, 1), "/donor/g1"} {
		for _, restarted := range []bool{false, true} {
			t.Run(fmt.Sprint(dir, restarted), func(t *testing.T) {
				files := tree{"0.log": testkit.Noise(1, 1000)}
				g := newRig(t, files, "0.log")
				g.opt.Donors = []string{"/donor/g1"}
				testkit.Mkdirs(t, g.fs, dir)
				f := testkit.Must(g.fs.Create(dir + "/0.log"))
				testkit.Must(f.Write(bytes.Clone(files["0.log"])))
				testkit.NoErr(t, f.Close())
				fs := &oneBadSync{FS: g.fs, target: dir + "/0.log", failed: true, lost: true}
				g.recv = NewReceiver(ReceiverOptions{FS: fs})
				g.recv.MarkUnsynced(dir)
				if restarted {
					g.recv = NewReceiver(ReceiverOptions{FS: fs})
				}
				got := testkit.Must(g.fetch())
				if got.BytesReused != 1000 {
					t.Errorf("%d bytes reused", got.BytesReused)
				}
				g.check(g.fs.CrashClone(vfs.CrashCloneCfg{}), got.Dir)
				testkit.NoErr(t, checkpoint.RemoveOthers(g.fs, sinkDir, 2))
				if left := testkit.Must(vfs.List(g.fs, sinkDir)); !slices.Equal(left, []string{"g2"}) {
					t.Errorf("left %v", left)
				}
			})
		}
	}
}

// TestStagingAfterAFailedDirectorySync: after a failed sync of a directory, the staging directory is made again.
func TestStagingAfterAFailedDirectorySync(t *testing.T) {
	for _, dir := range []string{checkpoint.StagingDir(sinkDir, 2), sinkDir} {
		t.Run(dir, func(t *testing.T) {
			g := newRig(t, tree{"0.log": testkit.Noise(1, 1000)}, "0.log")
			testkit.Mkdirs(t, g.fs, sinkDir)
			testkit.NoErr(t, vfs.SyncDir(g.fs, "/"))
			fs := &oneBadDirSync{FS: g.fs, target: dir}
			g.recv = NewReceiver(ReceiverOptions{FS: fs})
			_, err := g.fetch()
			testkit.WantErr(t, err, syscall.EIO)
			g.recv = NewReceiver(ReceiverOptions{FS: fs})
			got := testkit.Must(g.fetch())
			g.check(g.fs, got.Dir)
			if fs.made == 0 {
				t.Fatal("the directory whose names were lost was used again")
			}
			if left := testkit.Must(vfs.List(g.fs, sinkDir)); !slices.Equal(left, []string{"g2"}) {
				t.Errorf("left %v", left)
			}
		})
	}
}

// oneBadDirSync fails the first sync of a directory. Then it counts how often the staging directory is made again.
type oneBadDirSync struct {
	vfs.FS
	target string
	failed bool
	made   int
}

func (o *oneBadDirSync) OpenDir(name string) (vfs.File, error) {
	f, err := o.FS.OpenDir(name)
	if err == nil && name == o.target && !o.failed {
		f = &badDir{f, o}
	}
	return f, err
}

func (o *oneBadDirSync) MkdirAll(name string, perm os.FileMode) error {
	if _, err := o.FS.Stat(name); o.failed && errors.Is(err, os.ErrNotExist) &&
		name == checkpoint.StagingDir(sinkDir, 2) {
		o.made++
	}
	return o.FS.MkdirAll(name, perm)
}

type badDir struct {
	vfs.File
	o *oneBadDirSync
}

func (d *badDir) Sync() error {
	d.o.failed = true
	return syscall.EIO
}
