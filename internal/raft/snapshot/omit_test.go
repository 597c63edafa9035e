package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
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
)

// newOmitRig returns a rig whose receiver omits two large files, and fetches a small one.
func newOmitRig(t *testing.T) *rig {
	files := tree{"0.log": testkit.Noise(1, mib+5), "1.log": testkit.Noise(2, 20_000), "2.log": testkit.Noise(3, mib)}
	g := newRig(t, files, "0.log", "1.log", "2.log")
	g.opt.Omit = func(blob []byte) ([]string, error) {
		if !bytes.Equal(blob, g.blob) {
			return nil, errors.New("another blob")
		}
		return []string{"2.log", "gone.log", checkpoint.FileName, "0.log"}, nil
	}
	return g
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
	g.recv.slots.mu.Lock()
	defer g.recv.slots.mu.Unlock()
	const all = 2 * shares
	return [2]int{all - g.server.slots, all - g.recv.slots.free}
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
		"with hashes":                func(*rig) {},
		"without hashes":             func(g *rig) { g.newReceiver(ReceiverOptions{checkedFrom: 1}) },
		"the list of files is lost":  func(g *rig) { g.wire.hook = failOnce(MethodFiles, true) },
		"the request is lost":        func(g *rig) { g.wire.hook = failOnce(MethodOmit, false) },
		"the reply is lost":          func(g *rig) { g.wire.hook = failOnce(MethodOmit, true) },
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

// A transfer that waits for a slot gets it as soon as another one has omitted its large files.
func TestOmitFreesTheSlotAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOmitRig(t)
		var pins [3]uint64
		for i := range pins {
			pins[i] = testkit.Must(g.server.Pin(testGroup, testReplica, srcDir, sinkNode)).ID
			g.askForSlot(pins[i])
		}
		omit := func(pin uint64, files ...byte) status {
			return status(testkit.Must(g.server.Handle(t.Context(), MethodOmit, omitRequest{pin, files}.encode()))[0])
		}
		if omit(pins[0]) != statusError || omit(pins[0], 2, 0) != statusError || omit(1, 2) != statusGone {
			t.Error("a request with a wrong length or pin is accepted")
		}

		omit(pins[0], 0b1010)
		omit(pins[1], 0b1010)
		if taken := g.taken()[0]; taken != 2+shares {
			t.Errorf("%d shares are in use", taken)
		}
	})
}

// A replica gets its vote while no whole slot is free on either node.
func TestOmitNeedsNoWholeSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOmitRig(t)
		g.server.slots, g.recv.slots.free = 1, 1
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
		g.opt.Omit = func([]byte) ([]string, error) { return []string{"2.log"}, nil }
		g.recv.slots.free = shares - 1
		time.AfterFunc(time.Hour, func() { g.recv.slots.release(1) })

		if got := testkit.Must(g.fetch()); got.Took < time.Hour || g.recv.slots.free != shares {
			t.Errorf("it took %v, and left %d shares free", got.Took, g.recv.slots.free)
		}
		g.checkOmitted(g.fs, "2.log")
	})
}

// Rule V5.
func TestFileWithLocalBytesIsNotOmitted(t *testing.T) {
	const donor = "/donor/g1"
	staging := checkpoint.StagingDir(sinkDir, 2)
	for _, name := range []string{
		checkpoint.GenDir(sinkDir, 1) + "/0.log", checkpoint.GenDir(sinkDir, 2) + "/0.log", donor + "/0.log",
		checkpoint.PreparedDir(sinkDir) + "/0.log", staging + "/0.log", staging + "/0.log" + checkpoint.PartSuffix,
	} {
		g := newOmitRig(t)
		g.opt.Donors = []string{donor}
		tree{path.Base(name): g.files["0.log"][:mib]}.Write(t, g.fs, path.Dir(name))
		if got := testkit.Must(g.fetch()); got.BytesReused != mib {
			t.Errorf("%d bytes of %s were used", got.BytesReused, name)
		}
		g.checkOmitted(g.fs, "2.log")
	}
}

// After a power cut at any point, the next generation is absent, or complete with its list. The next Fetch may omit the
// files again, or bring them.
func TestOmitCrash(t *testing.T) {
	for _, percent := range []int{0, 60} {
		g := newOmitRig(t)
		omit := g.opt.Omit
		for k, c := range crashes(t, g, percent) {
			if _, err := c.fs.Stat(checkpoint.GenDir(sinkDir, 2)); err == nil {
				g.checkOmitted(c.fs, "0.log", "2.log")
			} else if c.point == "snapshot.generation.durable" {
				t.Fatal("durable, and gone")
			}

			g.fs, g.opt.Omit = c.fs, omit
			omitted := []string{"0.log", "2.log"}
			if (k%2 == 0) == (percent == 0) {
				g.opt.Omit, omitted = nil, nil
			}
			g.newReceiver(ReceiverOptions{})
			g.pin = testkit.Must(g.server.Pin(testGroup, testReplica, srcDir, sinkNode))
			testkit.Must(g.fetch())
			g.checkOmitted(g.fs, omitted...)
			g.server.Unpin(g.pin.ID)
		}
	}
}

// A restarted receiver may get the same offer again, and need the files now. Then the leader must make a new one.
func TestPinEndsIfOmittedFilesAreNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOmitRig(t)
		testkit.Must(g.fetch())
		g.opt.Omit = nil
		_, err := g.fetch()
		testkit.WantErr(t, err, ErrPinGone)
		if taken := g.taken(); g.server.Stats().Pins != 0 || taken != [2]int{} {
			t.Errorf("the pin stays, with %v shares", taken)
		}
	})
}

func TestOmitFails(t *testing.T) {
	g := newOmitRig(t)
	refusal := errors.New("no state of a partition")
	g.opt.Omit = func([]byte) ([]string, error) { return nil, refusal }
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

	_, err := s.Pin(testGroup, testReplica, dir, sourceNode)
	testkit.WantErr(t, err, os.ErrNotExist)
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

// The bytes of the request are fixed: docs/internals/formats/checkpoint.md has its table.
func TestOmitRequestGolden(t *testing.T) {
	g := newOmitRig(t)
	var got string
	g.wire.hook = func(
		_ context.Context, _ ident.NodeID, method string, req []byte, next func() ([]byte, error),
	) ([]byte, error) {
		if method == MethodOmit {
			got = fmt.Sprintf("%s %x", method, req)
		}
		return next()
	}
	testkit.Must(g.fetch())
	if want := fmt.Sprintf("snapshot.omit 01%016x0a", g.pin.ID); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzDecodeOmitRequest(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(omitRequest{pin: 1, files: []byte{6, 1}}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		r, err := decodeOmitRequest(b)
		if err != nil {
			testkit.WantErr(t, err, checkpoint.ErrCorrupt)
		} else if !bytes.Equal(r.encode(), b) {
			t.Fatalf("%x became %+v", b, r)
		}
	})
}
