package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// newOmitRig returns a rig whose receiver omits two large files, and fetches a small one.
func newOmitRig(t *testing.T) *rig {
	files := tree{"0.log": testkit.Noise(1, mib+5), "1.log": testkit.Noise(2, 20_000), "2.log": testkit.Noise(3, mib)}
	g := newRig(t, files, "0.log", "1.log", "2.log")
	g.opt.Plan = g.planWithout("0.log", "2.log")
	return g
}

// planWithout plans to fetch all other files. It knows their bytes, and so it can check them.
func (g *rig) planWithout(omit ...string) PlanFunc {
	return func(_ context.Context, staging string, ck checkpoint.Checkpoint, blob []byte) (*Plan, error) {
		if !bytes.Equal(blob, g.blob) {
			return nil, errors.New("another blob")
		}
		wanted := slices.DeleteFunc(slices.Clone(ck.Files), func(f checkpoint.DataFile) bool {
			return slices.Contains(omit, f.Name)
		})
		plan := &Plan{GivesVote: len(omit) > 0, Release: func() {}}
		for _, f := range wanted {
			plan.Lacks += f.Size
		}

		plan.Build = func(_ context.Context, from *fetch.Job) ([]checkpoint.DataFile, error) {
			for _, name := range testkit.Must(vfs.List(g.fs, staging)) {
				testkit.NoErr(g.t, g.fs.Remove(path.Join(staging, name)))
			}
			for _, f := range wanted {
				if !slices.ContainsFunc(from.Known(), func(src *fetch.Copy) bool { return g.delivers(src, f) }) {
					return nil, ErrNoFile
				}
				testkit.NoErr(g.t, vfs.WriteFileSync(g.fs, path.Join(staging, f.Name), g.files[f.Name]))
			}
			return listed(g.files, omit...), nil
		}
		return plan, nil
	}
}

func (g *rig) delivers(src *fetch.Copy, f checkpoint.DataFile) bool {
	r := testkit.Must(src.Open(g.t.Context(), f.Name, 0, f.Size))
	got, err := io.ReadAll(r)
	testkit.NoErr(g.t, r.Close())
	if err == nil && !bytes.Equal(got, g.files[f.Name]) {
		src.Blame(g.t.Context(), checkpoint.ErrCorrupt)
		return false
	}
	return err == nil
}

// changePlan changes each plan of the rig.
func (g *rig) changePlan(change func(*Plan)) {
	planner := g.opt.Plan
	g.opt.Plan = func(ctx context.Context, dir string, ck checkpoint.Checkpoint, blob []byte) (*Plan, error) {
		plan := testkit.Must(planner(ctx, dir, ck, blob))
		change(plan)
		return plan, nil
	}
}

// checkOmitted is check for a generation that lacks and lists these files.
func (g *rig) checkOmitted(fs *vfs.MemFS, omitted ...string) {
	g.t.Helper()
	fs, dir := fs.CrashClone(vfs.CrashCloneCfg{}), checkpoint.GenDir(sinkDir, 2)
	if got := testkit.Must(checkpoint.ReadMissing(fs, dir)); !slices.Equal(got, listed(g.files, omitted...)) {
		g.t.Fatalf("the list has %v, want %v", got, omitted)
	}
	for _, name := range omitted {
		if _, err := fs.Stat(path.Join(dir, name)); err == nil {
			g.t.Fatalf("%s is listed, and exists", name)
		}
		tree{name: g.files[name]}.Write(g.t, fs, dir)
	}
	testkit.NoErr(g.t, vfs.RemoveIfExists(fs, path.Join(dir, checkpoint.MissingName)))
	g.check(fs, dir)
}

// taken returns the shares that are in use at the source and at the receiver.
func (g *rig) taken() [2]int {
	g.server.mu.Lock()
	defer g.server.mu.Unlock()
	return [2]int{2*fetch.Shares - g.server.slots, g.recv.Fetcher.Stats().Shares}
}

// askForSlot sends the source a request that needs one.
func (g *rig) askForSlot(pin uint64) {
	testkit.Must(g.server.Handle(g.t.Context(), MethodChunk, request{pin: pin, name: "1.log", length: 1}.encode()))
}

// serveFrom replaces the rig's source.
func (g *rig) serveFrom(opt ServerOptions) {
	s := NewServer(opt)
	g.t.Cleanup(func() { testkit.NoErr(g.t, s.Close()) })
	testkit.NoErr(g.t, g.server.Close())
	g.server, g.wire.servers[sourceNode] = s, s
	g.pin = testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
}

// failOnce lets the first call of a method fail. With answered, only its reply is lost.
func failOnce(method string, answered bool) hook {
	var failed atomic.Bool
	return func(_ context.Context, _ ident.NodeID, m string, _ []byte, next func() ([]byte, error)) ([]byte, error) {
		if m != method || failed.Swap(true) {
			return next()
		}
		if answered {
			testkit.Must(next())
		}
		return nil, errors.New("the connection has ended")
	}
}

func TestOmittedFilesAreNotRead(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"nothing fails":              func(*rig) {},
		"the list of files is lost":  func(g *rig) { g.wire.hook = failOnce(MethodFiles, true) },
		"the reply is lost":          func(g *rig) { g.wire.hook = failOnce(MethodLacks, true) },
		"the disk has room for less": func(g *rig) { g.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 30_000}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newOmitRig(t)
				g.serveFrom(ServerOptions{FS: testkit.Watch(g.srcFS, func(op testkit.Op) error {
					if op.Kind == testkit.OpReadAt && len(g.files[path.Base(op.Path)]) >= mib {
						t.Errorf("the source reads %s", op.Path)
					}
					return nil
				})})
				prepare(g)
				got := testkit.Must(g.fetch())

				g.checkOmitted(g.fs, "0.log", "2.log")
				if sent := g.server.Transfers()[0]; max(got.BytesReceived, sent.BytesTotal) > 20_000+2*overhead {
					t.Errorf("%d bytes were received, and the source shows %+v", got.BytesReceived, sent)
				}
				if taken := g.taken(); taken != [2]int{1, 0} {
					t.Errorf("%v shares are in use", taken)
				}
				g.idle()
			})
		})
	}
}

// TestOmitReturnsItsSlots ends a transfer in different ways before each of its calls.
func TestOmitReturnsItsSlots(t *testing.T) {
	for name, end := range map[string]func(*rig, context.CancelFunc){
		"the receiver gives up": func(_ *rig, cancel context.CancelFunc) { cancel() },
		"the pin ends":          func(g *rig, _ context.CancelFunc) { g.server.Unpin(g.pin.ID) },
		"the slot goes to others": func(g *rig, _ context.CancelFunc) {
			time.Sleep(slotIdle)
			for range 2 {
				other := testkit.Must(g.server.Pin(testGroup, testReplica, srcDir, sinkNode))
				defer g.server.Unpin(other.ID)
				g.askForSlot(other.ID)
			}
		},
	} {
		for call := range int64(8) {
			t.Run(fmt.Sprint(name, " ", call), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					g := newOmitRig(t)
					g.newReceiver(ReceiverOptions{ProgressTimeout: time.Minute})
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					var calls atomic.Int64
					g.wire.hook = func(
						_ context.Context, _ ident.NodeID, method string, _ []byte, next func() ([]byte, error),
					) ([]byte, error) {
						if taken := g.taken(); method == MethodChunk && taken[1] != 1 {
							t.Errorf("%v shares are in use for the rest", taken)
						}
						if calls.Add(1) == call+1 {
							end(g, cancel)
						}
						return next()
					}
					_, _ = g.recv.Fetch(ctx, g.offer(), g.opt, g.wire) // it may fail

					g.server.Unpin(g.pin.ID)
					if taken := g.taken(); taken != [2]int{} {
						t.Errorf("%v shares are in use", taken)
					}
					g.idle()
				})
			})
		}
	}
}

// A replica gets its vote while no whole slot is free on either node.
func TestOmitNeedsNoWholeSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOmitRig(t)
		g.server.slots = 1
		g.occupy(2*fetch.Shares - 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		_, err := g.recv.Fetch(ctx, g.offer(), g.opt, g.wire)
		testkit.NoErr(t, err)
		g.checkOmitted(g.fs, "0.log", "2.log")
	})
}

// The wait is no lack of progress.
func TestLargeRestWaitsForAWholeSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOmitRig(t)
		g.opt.Plan = g.planWithout("2.log")
		time.AfterFunc(time.Hour, g.occupy(fetch.Shares + 1)[0])

		if got := testkit.Must(g.fetch()); got.Took < time.Hour || g.taken()[1] != fetch.Shares {
			t.Errorf("it took %v, and left %v shares in use", got.Took, g.taken())
		}
		g.checkOmitted(g.fs, "2.log")
	})
}

// After a power cut at any point, the next generation is absent, or complete with its list. The next Fetch may omit the
// files again, or bring them.
func TestOmitCrash(t *testing.T) {
	for _, percent := range []int{0, 60} {
		g := newOmitRig(t)
		omit := g.opt.Plan
		for k, c := range crashes(t, g, percent) {
			if _, err := c.fs.Stat(checkpoint.GenDir(sinkDir, 2)); err == nil {
				g.checkOmitted(c.fs, "0.log", "2.log")
			} else if c.point == "snapshot.generation.durable" {
				t.Fatal("durable, and gone")
			}

			g.fs, g.opt.Plan = c.fs, omit
			omitted := []string{"0.log", "2.log"}
			if (k%2 == 0) == (percent == 0) {
				g.opt.Plan, omitted = nil, nil
			}
			g.newReceiver(ReceiverOptions{})
			g.pin = testkit.Must(g.server.Pin(testGroup, testReplica, srcDir, sinkNode))
			testkit.Must(g.fetch())
			g.checkOmitted(g.fs, omitted...)
			g.server.Unpin(g.pin.ID)
		}
	}
}

func TestPlannerFails(t *testing.T) {
	g := newOmitRig(t)
	refusal := errors.New("no state of a partition")
	g.opt.Plan = func(context.Context, string, checkpoint.Checkpoint, []byte) (*Plan, error) { return nil, refusal }
	_, err := g.fetch()
	testkit.WantErr(t, err, refusal)
	g.idle()
}

// Rule V4: a missing file cannot be sent, but it is no corruption. Another absent file is.
func TestMissingFileIsNoCorruption(t *testing.T) {
	g := newOmitRig(t)
	dir := testkit.Must(g.fetch()).Dir
	s := NewServer(ServerOptions{FS: g.fs})
	defer func() { testkit.NoErr(t, s.Close()) }()
	var corrupt []string
	s.OnCorruption(func(f CorruptFile) { corrupt = append(corrupt, f.Name) })

	offered := testkit.Must(s.Pin(testGroup, testReplica, dir, sourceNode)) // by a witness
	if reply := s.chunkReply(t.Context(), request{pin: offered.ID, name: "2.log", length: 1}); status(reply[0]) != statusError {
		t.Errorf("the reply is %q", reply)
	}
	testkit.WantErr(t, s.ReadOwn(testReplica, dir, "2.log", make([]byte, 1), 0), os.ErrNotExist)
	if len(corrupt) > 0 {
		t.Fatalf("reported are %v", corrupt)
	}

	tree{"0.log": g.files["0.log"]}.Write(t, g.fs, dir)
	testkit.NoErr(t, g.fs.Remove(dir+"/1.log"))
	if _, err := s.Pin(testGroup, testReplica, dir, sourceNode); err == nil || fmt.Sprint(corrupt) != "[1.log]" {
		t.Errorf("reported are %v: %v", corrupt, err)
	}
}

func TestSourcesOfAPlan(t *testing.T) {
	backup := func(read fetch.ReadFunc) func(*rig) {
		return func(g *rig) { g.backups = []fetch.Backup{{Confirmed: read}} }
	}
	for name, tc := range map[string]struct {
		prepare func(*rig)
		// first sends the first file, and last the last one.
		first, last string
	}{
		"only the leader":  {func(*rig) {}, "node 1", "node 1"},
		"a peer":           {func(g *rig) { g.follower(2, g.files) }, "node 2", "node 2"},
		"a peer that lags": {func(g *rig) { g.follower(2, tree{"0.log": g.files["0.log"]}) }, "node 2", "node 1"},
		"a peer with wrong bytes": {
			func(g *rig) { g.follower(2, tree{"0.log": testkit.Noise(9, mib+5), "2.log": g.files["2.log"]}) },
			"node 1", "node 1",
		},
		"a peer that is down": {func(g *rig) { g.peers = []ident.NodeID{2} }, "node 1", "node 1"},
		"a backup that hangs": {backup(func(ctx context.Context, _ fetch.Range, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}), "node 1", "node 1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newOmitRig(t)
				g.opt.Plan = g.planWithout()
				tc.prepare(g)
				got := testkit.Must(g.fetch())

				g.check(g.fs, got.Dir)
				want := map[string]int64{tc.first: mib}
				want[tc.last] += mib
				for source, least := range want {
					sent := func(s fetch.SourceBytes) bool { return s.Source == source && s.Bytes >= least }
					if !slices.ContainsFunc(got.From, sent) || !got.Planned || got.Took > 10*time.Second {
						t.Errorf("after %v, the bytes are from %v; want %v", got.Took, got.From, want)
					}
				}
				g.idle()
			})
		})
	}
}

// The leader checks its files if it learns that they are wrong.
func TestPlanReportsWrongBytesOfTheLeader(t *testing.T) {
	g := newOmitRig(t)
	g.files["1.log"] = testkit.Noise(9, 20_000)
	_, err := g.fetch()
	testkit.WantErr(t, err, fetch.ErrWrongBytes)
	g.idle()
}

func TestSourceOfWrongBytesIsSuspected(t *testing.T) {
	g := newOmitRig(t)
	g.opt.Plan = g.planWithout()
	g.follower(2, tree{"0.log": testkit.Noise(9, mib+5)})
	var suspects []ident.NodeID
	g.newReceiver(ReceiverOptions{
		Suspect: func(_ context.Context, n ident.NodeID, _ ident.RaftGroupID) { suspects = append(suspects, n) },
	})
	g.check(g.fs, testkit.Must(g.fetch()).Dir)
	if !slices.Equal(suspects, []ident.NodeID{2}) {
		t.Errorf("the suspects are %v", suspects)
	}
}

// Rule J2: after a failed sync, the page cache may have bytes that the disk lacks.
func TestNoPlanAfterAFailedSync(t *testing.T) {
	g := newOmitRig(t)
	released := 0
	g.changePlan(func(p *Plan) {
		p.Release = func() { released++ }
		p.Build = func(context.Context, *fetch.Job) ([]checkpoint.DataFile, error) { return nil, ErrMustCopy }
	})
	_, err := g.fetch()
	testkit.WantErr(t, err, ErrMustCopy)

	got := testkit.Must(g.fetch())
	if g.check(g.fs, got.Dir); got.Planned || released != 1 {
		t.Errorf("planned: %v; %d plans were released", got.Planned, released)
	}
}

// A plan may take a file for proof of how much of another one is checked. So that file goes before any other changes.
func TestHashesRemoveTheNotesOfAPlanFirst(t *testing.T) {
	g := newOmitRig(t)
	staging := checkpoint.StagingDir(sinkDir, 2)
	tree{"0.idx": []byte("note")}.Write(t, g.fs, staging)
	g.opt.Plan = nil
	g.wire.hook = func(_ context.Context, _ ident.NodeID, m string, _ []byte, next func() ([]byte, error)) ([]byte, error) {
		if _, err := g.fs.CrashClone(vfs.CrashCloneCfg{}).Stat(staging + "/0.idx"); m == MethodChunk && err == nil {
			t.Error("the note is still there")
		}
		return next()
	}
	testkit.Must(g.fetch())
}

// The bytes of the request are fixed: docs/internals/formats/checkpoint.md has its table.
func TestLacksRequestGolden(t *testing.T) {
	g := newOmitRig(t)
	var got string
	g.wire.hook = func(_ context.Context, _ ident.NodeID, m string, req []byte, next func() ([]byte, error)) ([]byte, error) {
		if m == MethodLacks {
			got = fmt.Sprintf("%s %x", m, req)
		}
		return next()
	}
	testkit.Must(g.fetch())
	if want := fmt.Sprintf("snapshot.lacks 01%016x%016x0000000100", g.pin.ID, 20_000); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
