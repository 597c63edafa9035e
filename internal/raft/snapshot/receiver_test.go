package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

const mib = ChunkBytes

func threeFiles() tree {
	return tree{
		"0.log": testkit.Noise(1, 2*mib), "1.log": testkit.Noise(2, 2*mib+500), "2.log": testkit.Noise(3, mib/2),
		"z.idx": nil,
	}
}

// smallFiles are threeFiles for tests in which only the second chunk of 1.log matters.
func smallFiles() tree {
	return tree{
		"0.log": testkit.Noise(1, 20000), "1.log": testkit.Noise(2, mib+500), "2.log": testkit.Noise(3, 10000),
		"z.idx": nil,
	}
}

var threeNames = []string{"0.log", "1.log", "2.log", "z.idx"}

// overhead limits the bytes of the manifest and the checkpoint, which are always fetched.
const overhead = 4096

// A Fetch receives only missing bytes, and at most one chunk more for each place where the local bytes
// differ. A local file that is only shorter does not cost that chunk.
func TestFetchDelta(t *testing.T) {
	all := threeFiles()
	total := int64(4*mib + mib/2 + 500)
	short, tail := all["2.log"], all["1.log"]
	but := func(name string, b []byte) tree {
		tr := maps.Clone(all)
		tr[name] = b
		return tr
	}
	others := func(name string) []string {
		return slices.DeleteFunc(slices.Clone(threeNames), func(n string) bool { return n == name })
	}
	with := func(b []byte, seed uint64, n int) []byte { return append(bytes.Clone(b), testkit.Noise(seed, n)...) }
	for _, c := range []struct {
		name   string
		local  tree
		donor  tree
		kept   []checkpoint.DataFile // in the live generation's checkpoint
		missed int64                 // bytes that are not local, or at another place
		linked []string
		race   bool // also under the race detector: one case for each way to get a chunk
	}{
		{name: "empty", missed: total, race: true},
		{name: "all there", local: all, linked: threeNames},
		{
			name:   "intact tail behind",
			local:  tree{"0.log": all["0.log"], "1.log": all["1.log"][:mib+7]},
			missed: mib - 7 + 500 + mib/2,
			linked: []string{"0.log"},
		},
		{name: "older copy", local: tree{"0.log": all["0.log"][:mib]}, missed: total - mib},
		{
			name:   "one flipped byte",
			local:  tree{"0.log": testkit.Flip(all["0.log"], mib+5), "1.log": all["1.log"], "2.log": all["2.log"]},
			missed: mib,
			linked: []string{"1.log", "2.log"},
		},
		{
			name:   "flipped in the short tail",
			local:  tree{"0.log": all["0.log"], "1.log": testkit.Flip(all["1.log"], 2*mib+1), "2.log": all["2.log"]},
			missed: 500,
			linked: []string{"0.log", "2.log"},
		},
		{
			name: "local file longer",
			local: tree{
				"0.log": append(bytes.Clone(all["0.log"]), 1, 2, 3), "1.log": all["1.log"],
				"2.log": append(bytes.Clone(all["2.log"]), 9),
			},
			linked: []string{"1.log"},
		},
		{name: "other bytes of the same length", local: tree{"0.log": testkit.Noise(50, 2*mib)}, missed: total},
		{name: "donor has all", donor: all, linked: threeNames},
		{
			name:   "donor completes",
			local:  tree{"0.log": all["0.log"], "1.log": all["1.log"][:mib]},
			donor:  tree{"1.log": testkit.Flip(all["1.log"], 3), "2.log": all["2.log"]},
			linked: []string{"0.log", "2.log"},
			race:   true,
		},
		{name: "donor is longer", donor: tree{"2.log": append(bytes.Clone(all["2.log"]), 7)}, missed: 4*mib + 500},
		{
			name:   "prefix within the only chunk",
			local:  but("2.log", short[:15000]),
			missed: mib/2 - 15000,
			linked: others("2.log"),
		},
		{name: "prefix of one byte", local: but("2.log", short[:1]), missed: mib/2 - 1, linked: others("2.log")},
		{
			name:   "prefix within the last chunk of several",
			local:  but("1.log", tail[:2*mib+200]),
			missed: 300,
			linked: others("1.log"),
		},
		{
			name:   "prefix within a middle chunk",
			local:  but("1.log", tail[:mib+200]),
			missed: mib + 300,
			linked: others("1.log"),
			race:   true,
		},
		{
			name:   "longer, parts behind the checkpoint",
			local:  but("2.log", with(short[:300000], 70, mib)),
			kept:   []checkpoint.DataFile{{Name: "2.log", Size: 300000}},
			missed: mib/2 - 300000,
			linked: others("2.log"),
		},
		{
			name:   "longer, parts, no checkpoint",
			local:  but("2.log", with(short[:300000], 70, mib)),
			missed: mib / 2,
			linked: others("2.log"),
		},
		{
			name:   "garbage behind the checkpointed length",
			local:  but("2.log", with(short[:200001], 71, 99999)),
			kept:   []checkpoint.DataFile{{Name: "0.log", Size: 5}, {Name: "2.log", Size: 200001}},
			missed: mib/2 - 200001,
			linked: others("2.log"),
			race:   true,
		},
		{
			name:   "garbage in another chunk than the length",
			local:  but("1.log", with(tail[:mib+77], 71, mib)),
			kept:   []checkpoint.DataFile{{Name: "1.log", Size: mib + 77}},
			missed: mib - 77 + 500,
			linked: others("1.log"),
		},
		{
			name:   "garbage, no checkpoint",
			local:  but("2.log", with(short[:200000], 71, 100000)),
			missed: mib/2 - 150000,
			linked: others("2.log"),
		},
		{
			name:   "checkpoint beyond the file",
			local:  but("2.log", short[:1000]),
			kept:   []checkpoint.DataFile{{Name: "2.log", Size: 2000}},
			missed: mib/2 - 1000,
			linked: others("2.log"),
		},
		{
			name:   "flipped first byte of the prefix",
			local:  but("2.log", testkit.Flip(short[:15000], 0)),
			missed: mib / 2,
			linked: others("2.log"),
		},
		{
			name:   "flipped byte near the end of the prefix",
			local:  but("2.log", testkit.Flip(short[:15000], 14000)),
			missed: mib/2 - 7500,
			linked: others("2.log"),
		},
		{
			name:   "flipped byte before the checkpointed length",
			local:  but("2.log", testkit.Flip(short[:15000], 11000)),
			kept:   []checkpoint.DataFile{{Name: "2.log", Size: 12000}},
			missed: mib/2 - 7500,
			linked: others("2.log"),
		},
		{
			name:   "donor has the longer prefix",
			local:  but("2.log", short[:1000]),
			donor:  tree{"2.log": short[:5000]},
			missed: mib/2 - 5000,
			linked: others("2.log"),
		},
		{
			name:   "donor has the right prefix",
			local:  but("2.log", testkit.Flip(short[:9000], 5)),
			donor:  tree{"2.log": short[:5000]},
			missed: mib/2 - 5000,
			linked: others("2.log"),
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if testkit.Racing && !c.race {
				t.Skip("other bytes, but the same goroutines")
			}
			g := newRig(t, all, threeNames...)
			c.local.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
			state(t, g.fs, checkpoint.GenDir(sinkDir, 1), 10, nil, c.kept)
			c.donor.Write(t, g.fs, "/donor/g5")
			g.opt.Donors = []string{"/nothing", "/donor/g5"}
			got, err := g.fetch()
			testkit.NoErr(t, err)
			g.check(g.fs, got.Dir)
			g.check(g.fs.CrashClone(vfs.CrashCloneCfg{}), checkpoint.GenDir(sinkDir, 2)) // durable when Fetch returns
			ckBytes := testkit.Must(g.fs.Stat(got.Dir + "/checkpoint")).Size()
			if got.BytesReceived > c.missed+ckBytes+overhead || got.BytesReceived < c.missed {
				t.Errorf("received %d bytes, missing were %d", got.BytesReceived, c.missed)
			}
			if got.BytesReused != total-c.missed || got.Files != 5 || got.Generation != 2 ||
				got.Checkpoint.Point.Index != 100 {
				t.Errorf("%+v, reusable were %d", got, total-c.missed)
			}
			// The live generation and the donor are unchanged.
			for dir, files := range map[string]tree{checkpoint.GenDir(sinkDir, 1): c.local, "/donor/g5": c.donor} {
				for name, want := range files {
					if b := testkit.Must(vfs.ReadFile(g.fs, path.Join(dir, name), 1<<30)); !bytes.Equal(b, want) {
						t.Errorf("%s/%s changed", dir, name)
					}
				}
			}
			if linked := g.linked(c.local, c.donor); !slices.Equal(linked, c.linked) {
				t.Errorf("linked %v, want %v", linked, c.linked)
			}
			g.idle()
		})
	}
}

// linked returns the files of the new generation that are hard links to the old one or the donor. It changes
// the bytes there to find out.
func (g *rig) linked(local, donor tree) []string {
	var names []string
	for _, name := range threeNames {
		shared := false
		for dir, files := range map[string]tree{checkpoint.GenDir(sinkDir, 1): local, "/donor/g5": donor} {
			if _, ok := files[name]; !ok {
				continue
			}
			before := testkit.Must(vfs.ReadFile(g.fs, path.Join(checkpoint.GenDir(sinkDir, 2), name), 1<<30))
			f := testkit.Must(g.fs.OpenReadWrite(path.Join(dir, name)))
			testkit.Must(f.WriteAt([]byte("changed"), 0))
			testkit.NoErr(g.t, f.Close())
			after := testkit.Must(vfs.ReadFile(g.fs, path.Join(checkpoint.GenDir(sinkDir, 2), name), 1<<30))
			shared = shared || !bytes.Equal(before, after)
		}
		if shared {
			names = append(names, name)
		}
	}
	return names
}

func TestFetchThenInstall(t *testing.T) {
	g := newRig(t, smallFiles(), threeNames...)
	testkit.Mkdirs(t, g.fs, checkpoint.GenDir(sinkDir, 1))
	testkit.Must(g.fetch())
	testkit.NoErr(t, g.recv.Done(t.Context(), g.offer(), g.wire))
	if g.server.Stats().Pins != 0 {
		t.Fatal("pin left")
	}
	testkit.NoErr(t, checkpoint.RemoveOthers(g.fs, sinkDir, 2))
	if got := testkit.Must(vfs.List(g.fs, sinkDir)); !slices.Equal(got, []string{"g2"}) {
		t.Fatal(got)
	}
	g.check(g.fs, checkpoint.GenDir(sinkDir, 2))
	if st := g.recv.Stats(); st.Completed != 1 || st.Failed != 0 || st.Live != 0 {
		t.Fatalf("%+v", st)
	}
}

// The next Fetch uses the bytes of a complete generation that never became live, and of a staging directory,
// also for another snapshot.
func TestFetchRetargets(t *testing.T) {
	g := newRig(t, threeFiles(), threeNames...)
	testkit.Must(g.fetch())
	// The source continues: 2.log grows and 3.log is new.
	g.files["2.log"] = append(g.files["2.log"], testkit.Noise(8, mib)...)
	g.files["3.log"] = testkit.Noise(9, 100)
	g.files.Write(t, g.srcFS, srcDir)
	g.blob = testkit.Noise(10, 3000)
	g.ck = state(t, g.srcFS, srcDir, 150, g.blob, listed(g.files, "1.log", "2.log", "3.log"))
	g.pin = testkit.Must(g.server.Pin(testGroup, testReplica, srcDir, sinkNode))
	got := testkit.Must(g.fetch())
	g.check(g.fs, got.Dir)
	// The staged bytes of 2.log are now a prefix of its first chunk.
	if missing := int64(mib + 100); got.BytesReceived > missing+2*overhead {
		t.Fatalf("received %d, missing were %d", got.BytesReceived, missing)
	}
	if gens := testkit.Must(vfs.List(g.fs, sinkDir)); !slices.Equal(gens, []string{"g2"}) {
		t.Fatal(gens)
	}
	// A part file that is too long does no harm.
	testkit.NoErr(t, g.fs.Rename(got.Dir, checkpoint.StagingDir(sinkDir, 2)))
	testkit.NoErr(t, g.fs.Rename(path.Join(checkpoint.StagingDir(sinkDir, 2), "2.log"),
		path.Join(checkpoint.StagingDir(sinkDir, 2), "3.log.part")))
	testkit.NoErr(t, g.fs.Remove(path.Join(checkpoint.StagingDir(sinkDir, 2), "3.log")))
	g.check(g.fs, testkit.Must(g.fetch()).Dir)
}

// A staged file that is a link into the live generation is never written.
func TestFetchDoesNotWriteThroughLinks(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 1000)}, "0.log")
	g.files.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
	testkit.Must(g.fetch())
	g.files["0.log"] = append(g.files["0.log"], testkit.Noise(2, 500)...)
	g.files.Write(t, g.srcFS, srcDir)
	g.ck = state(t, g.srcFS, srcDir, 150, g.blob, listed(g.files, "0.log"))
	g.pin = testkit.Must(g.server.Pin(testGroup, testReplica, srcDir, sinkNode))
	g.check(g.fs, testkit.Must(g.fetch()).Dir)
	if b := testkit.Must(vfs.ReadFile(g.fs, checkpoint.GenDir(sinkDir, 1)+"/0.log", 1<<20)); !bytes.Equal(b,
		testkit.Noise(1, 1000)) {
		t.Fatalf("the live file has %d bytes now", len(b))
	}
}

func TestFetchRefusesAnotherSnapshot(t *testing.T) {
	for name, change := range map[string]func(*Offer){
		"index": func(o *Offer) { o.Index++ },
		"term":  func(o *Offer) { o.Term++ },
		"group": func(o *Offer) { o.Group++ },
	} {
		g := newRig(t, tree{"0.log": testkit.Noise(1, 10)}, "0.log")
		o := g.offer()
		change(&o)
		_, err := g.recv.Fetch(t.Context(), o, g.opt, g.wire)
		if !errors.Is(err, ErrMismatch) {
			t.Fatalf("%s: %v", name, err)
		}
		if _, err := g.fs.Stat(checkpoint.GenDir(sinkDir, 2)); err == nil {
			t.Fatalf("%s: generation was made", name)
		}
		g.idle()
	}
}

func TestFetchArguments(t *testing.T) {
	g := newRig(t, tree{})
	g.opt.Next = 1
	if _, err := g.fetch(); err == nil {
		t.Error("next = live accepted")
	}
	g.opt.Next = 2
	if _, err := g.recv.Fetch(t.Context(), Offer{}, g.opt, g.wire); err == nil {
		t.Error("offer without source accepted")
	}
	g.idle()
}

func TestFetchChecksDiskSpace(t *testing.T) {
	all := threeFiles()
	for _, c := range []struct {
		name    string
		avail   uint64
		reserve int64
		local   tree
		want    error
	}{
		{name: "room", avail: 100 * mib},
		{name: "too full", avail: 3 * mib, want: fetch.ErrNoSpace},
		{name: "the reserve is kept", avail: 100 * mib, reserve: 97 * mib, want: fetch.ErrNoSpace},
		{name: "less than the reserve", avail: 1, reserve: 2, want: fetch.ErrNoSpace},
		{
			name:    "it frees more than it needs",
			avail:   20 * mib,
			reserve: 97 * mib,
			local:   tree{"9.log": testkit.Noise(61, 20*mib)},
		},
		{
			name:    "it needs more than half of the room",
			avail:   4 * mib,
			reserve: 97 * mib,
			local:   tree{"9.log": testkit.Noise(61, 20*mib)},
			want:    fetch.ErrNoSpace,
		},
		{name: "links take none", avail: mib, local: all},
		{
			name:  "a link that is none",
			avail: 2*mib - 1,
			local: tree{"0.log": testkit.Noise(60, 2*mib), "1.log": all["1.log"], "2.log": all["2.log"]},
			want:  fetch.ErrNoSpace,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := newRig(t, all, threeNames...)
			g.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: c.avail, TotalBytes: 1 << 40})
			c.local.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
			g.opt.Reserve = c.reserve
			calls := g.wire.calls.Load()
			got, err := g.fetch()
			if !errors.Is(err, c.want) {
				t.Fatal(err)
			}
			if c.want == nil {
				g.check(g.fs, got.Dir)
			} else if c.name == "less than the reserve" && g.wire.calls.Load() != calls {
				t.Fatal("the source was asked before the disk")
			}
			g.idle()
		})
	}
}

// The disk becomes full during a Fetch. The error is clear, and the next Fetch continues.
func TestFetchDiskFull(t *testing.T) {
	g := newRig(t, threeFiles(), threeNames...)
	writes := 0
	full := true
	fs := testkit.Watch(g.fs, func(op testkit.Op) error {
		if op.Kind == testkit.OpWriteAt {
			writes++
			if full && writes > 3 {
				return errNoSpaceForTest
			}
		}
		return nil
	})
	g.recv = NewReceiver(ReceiverOptions{FS: fs, Parallel: 1})
	_, err := g.fetch()
	testkit.WantErr(t, err, fetch.ErrNoSpace)
	g.idle()
	full = false
	got := testkit.Must(g.fetch())
	g.check(g.fs, got.Dir)
	if got.BytesReused < 2*mib {
		t.Fatalf("only %d bytes of the first attempt were kept", got.BytesReused)
	}
}

// The disk is full at each write in turn. Each time the error is clear and the live generation is unchanged.
// With space again the next Fetch continues from the staging directory.
func TestFetchDiskFullAtEachStep(t *testing.T) {
	files := tree{
		"0.log": testkit.Noise(1, mib+2000), "1.log": testkit.Noise(2, 2000), "2.log": testkit.Noise(3, 2000),
	}
	local := tree{"1.log": files["1.log"], "2.log": files["2.log"][:1000]}
	refused := 0
	for step := 0; ; step++ {
		g := newRig(t, files, "0.log", "1.log", "2.log")
		local.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
		state(t, g.fs, checkpoint.GenDir(sinkDir, 1), 10, []byte("old"), listed(local, "1.log", "2.log"))
		var mu sync.Mutex // the planner and the worker both write
		n, hit := 0, ""
		full := true
		fs := testkit.Watch(g.fs, func(op testkit.Op) error {
			if !op.Writes() || !full {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			n++
			if n > step {
				hit = fmt.Sprint(op.Kind, " ", op.Path)
				return errNoSpaceForTest
			}
			return nil
		})
		g.recv = NewReceiver(ReceiverOptions{FS: fs, Parallel: 1})
		_, err := g.fetch()
		if hit == "" {
			testkit.NoErr(t, err)
			break // every step was tried
		}
		testkit.WantErr(t, err, fetch.ErrNoSpace)
		refused++
		g.idle()
		if _, blob, err := checkpoint.Read(g.fs, checkpoint.GenDir(sinkDir, 1)); err != nil || string(blob) != "old" {
			t.Fatalf("step %d, %s: the live generation: %q, %v", step, hit, blob, err)
		}
		for name, want := range local {
			if b := testkit.Must(vfs.ReadFile(g.fs, path.Join(checkpoint.GenDir(sinkDir, 1), name),
				1<<30)); !bytes.Equal(b, want) {
				t.Fatalf("step %d, %s: live %s changed", step, hit, name)
			}
		}
		full = false
		g.check(g.fs, testkit.Must(g.fetch()).Dir)
	}
	if refused < 12 {
		t.Fatalf("only %d steps", refused)
	}
}

func TestFetchTwiceAtOnceIsRefused(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 10)}, "0.log")
	var inner, discard error
	g.wire.hook = hookOnce(MethodFiles, func() {
		_, inner = g.fetch()
		discard = g.recv.Discard(testGroup, sinkDir, 1)
	})
	testkit.Must(g.fetch())
	testkit.WantErr(t, inner, ErrBusy)
	testkit.WantErr(t, discard, ErrBusy)
	g.idle()
	testkit.NoErr(t, g.recv.Discard(testGroup, sinkDir, 1))
	if left := testkit.Must(vfs.List(g.fs, sinkDir)); len(left) != 0 {
		t.Fatal(left)
	}
}

// The operating system refuses links between file systems. Then bytes are copied.
func TestFetchCopiesWhereLinksFail(t *testing.T) {
	g := newRig(t, smallFiles(), threeNames...)
	g.files.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
	fs := testkit.Watch(g.fs, func(op testkit.Op) error {
		if op.Kind == testkit.OpLink {
			return errors.New("cross-device link")
		}
		return nil
	})
	g.recv = NewReceiver(ReceiverOptions{FS: fs})
	got := testkit.Must(g.fetch())
	g.check(g.fs, got.Dir)
	if got.BytesReceived > 2*overhead {
		t.Fatalf("received %d bytes", got.BytesReceived)
	}
}

func TestFetchUnreadableLocalBytesAreFetched(t *testing.T) {
	for _, kind := range []string{testkit.OpReadAt, testkit.OpSyncData, testkit.OpOpen} {
		g := newRig(t, smallFiles(), threeNames...)
		g.files.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
		fs := testkit.Watch(g.fs, func(op testkit.Op) error {
			if op.Kind == kind && strings.HasPrefix(op.Path, checkpoint.GenDir(sinkDir, 1)) {
				return errors.New("input/output error")
			}
			return nil
		})
		g.recv = NewReceiver(ReceiverOptions{FS: fs})
		g.check(g.fs, testkit.Must(g.fetch()).Dir)
	}
}

// A restored disk has a sealed segment, and the beginning of one that has grown.
func TestLocalBytesAreReadOnce(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 2*mib), "1.log": testkit.Noise(2, 4*mib)}, "0.log", "1.log")
	old := checkpoint.GenDir(sinkDir, 1)
	tree{"0.log": g.files["0.log"], "1.log": g.files["1.log"][:3*mib]}.Write(t, g.fs, old)
	var reads atomic.Int64
	g.recv = NewReceiver(ReceiverOptions{FS: testkit.Watch(g.fs, func(op testkit.Op) error {
		if op.Kind == testkit.OpReadAt && strings.HasPrefix(op.Path, old+"/") && strings.HasSuffix(op.Path, ".log") {
			reads.Add(1)
		}
		return nil
	})})

	got := testkit.Must(g.fetch())
	g.check(g.fs, got.Dir)
	if got.BytesReused != 5*mib || reads.Load() != 5 {
		t.Errorf("%d bytes are reused, with %d reads of a chunk", got.BytesReused, reads.Load())
	}
}

// A chunk that is wrong on the disk is found before the file gets its final name.
func TestFetchReadsBack(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 1000)}, "0.log")
	corruption := false
	fs := testkit.Watch(g.fs, func(op testkit.Op) error {
		if op.Kind == testkit.OpSync && strings.HasSuffix(op.Path, "0.log.part") && corruption {
			f := testkit.Must(g.fs.OpenReadWrite(op.Path))
			testkit.Must(f.WriteAt([]byte{1, 2, 3, 4}, 500))
			testkit.Must(0, f.Close())
		}
		return nil
	})
	g.recv = NewReceiver(ReceiverOptions{FS: fs})
	corruption = true
	_, err := g.fetch()
	testkit.WantErr(t, err, checkpoint.ErrCorrupt)
	if !strings.Contains(err.Error(), "0.log") {
		t.Fatalf("%v names no file", err)
	}
	corruption = false
	g.check(g.fs, testkit.Must(g.fetch()).Dir)
}

// Chunks of an earlier Fetch are hashed after the sync, because a right hash before it does not prove that
// the disk has the bytes.
func TestFetchHashesWhatAnEarlierOneWrote(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 5*mib)}, "0.log")
	g.newReceiver(ReceiverOptions{Parallel: 1})
	ctx, cancel := context.WithCancel(t.Context())
	var n atomic.Int64
	g.wire.hook = hookEvery(MethodChunk, func() {
		if n.Add(1) == 11 {
			cancel()
		}
	})
	_, err := g.recv.Fetch(ctx, g.offer(), g.opt, g.wire)
	testkit.WantErr(t, err, context.Canceled)
	g.wire.hook = nil
	corruption := true
	fs := testkit.Watch(g.fs, func(op testkit.Op) error {
		if op.Kind == testkit.OpSync && strings.HasSuffix(op.Path, "0.log.part") && corruption {
			f := testkit.Must(g.fs.OpenReadWrite(op.Path))
			testkit.Must(f.WriteAt([]byte{1, 2, 3, 4}, 500)) // in the chunk that was kept
			testkit.Must(0, f.Close())
		}
		return nil
	})
	g.recv = NewReceiver(ReceiverOptions{FS: fs})
	_, err = g.fetch()
	testkit.WantErr(t, err, checkpoint.ErrCorrupt)
	corruption = false
	got := testkit.Must(g.fetch())
	g.check(g.fs, got.Dir)
	if got.BytesReused < 3*mib {
		t.Fatalf("%+v", got)
	}
}

func TestTransfersAreSeen(t *testing.T) {
	g := newRig(t, threeFiles(), threeNames...)
	var in, out Status
	n := 0
	g.wire.hook = hookEvery(MethodChunk, func() {
		n++
		if n == 6 {
			in, out = g.recv.Transfers()[0], g.server.Transfers()[0]
		}
	})
	g.newReceiver(ReceiverOptions{Parallel: 1})
	testkit.Must(g.fetch())
	isFetch := in.Group == testGroup && in.Direction == Incoming && in.Peer == sourceNode && in.Index == 100
	halfDone := in.BytesTotal == g.pin.Bytes && in.BytesDone > 0 && in.BytesDone < in.BytesTotal
	if !isFetch || !halfDone || in.Attempts != 1 || in.State != StateTransferring {
		t.Errorf("%+v", in)
	}
	if out.Direction != Outgoing || out.Peer != sinkNode || out.BytesDone <= 0 || out.State != StateTransferring {
		t.Errorf("%+v", out)
	}
	g.idle()
	g.server.Unpin(g.pin.ID)
	if ts := g.server.Transfers(); len(ts) != 0 {
		t.Errorf("%+v", ts)
	}
}

// The error of a failed Fetch has its progress, and still wraps the reason.
func TestFailedFetchHasItsProgress(t *testing.T) {
	g := newRig(t, threeFiles(), threeNames...)
	g.server.Attempt(g.pin.ID, 3)
	g.server.Attempt(g.pin.ID+1, 4) // no such pin: nothing happens
	ctx, cancel := context.WithCancel(t.Context())
	var out Status
	n := 0
	g.wire.hook = hookEvery(MethodChunk, func() {
		n++
		if n == 6 {
			out = g.server.Transfers()[0]
			cancel()
		}
	})
	g.newReceiver(ReceiverOptions{Parallel: 1})
	_, err := g.recv.Fetch(ctx, g.offer(), g.opt, g.wire)
	testkit.WantErr(t, err, context.Canceled)
	if got := FetchedBefore(err); got.Received <= 0 || got.Received >= g.pin.Bytes || got.Reused != 0 || got.Took <= 0 {
		t.Errorf("%+v of %d bytes", got, g.pin.Bytes)
	}
	if got := FetchedBefore(errors.New("another")); got != (Fetched{}) {
		t.Errorf("%+v of an error that is none of a Fetch", got)
	}
	if out.Attempts != 3 {
		t.Errorf("%d attempts of the outgoing transfer, want 3", out.Attempts)
	}
}
