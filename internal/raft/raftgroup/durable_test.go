package raftgroup

import (
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// hooked is a state machine whose steps a test observes or delays.
type hooked struct {
	*MemoryStateMachine
	install       func() error
	sync, publish func()
}

func (h *hooked) Install(dir string, blob []byte) error {
	if h.install != nil {
		if err := h.install(); err != nil {
			return err
		}
	}
	return h.MemoryStateMachine.Install(dir, blob)
}

func (h *hooked) Capture() (Capture, error) {
	c, err := h.MemoryStateMachine.Capture()
	return &hookedCapture{Capture: c, h: h}, err
}

type hookedCapture struct {
	Capture
	h *hooked
}

func (c *hookedCapture) Sync() error {
	if c.h.sync != nil {
		c.h.sync()
	}
	return c.Capture.Sync()
}

func (c *hookedCapture) Published() {
	if c.h.publish != nil {
		c.h.publish()
	}
	c.Capture.Published()
}

// openHooked wraps every state machine in h.
func (c *cluster) openHooked(h hooked) {
	c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
		sm, err := OpenMemory(fs, dir, blob, files)
		own := h
		own.MemoryStateMachine, _ = sm.(*MemoryStateMachine)
		return &own, err
	}
}

func powerCut(fs *vfs.MemFS) *vfs.MemFS {
	return fs.CrashClone(vfs.CrashCloneCfg{RNG: rand.New(rand.NewPCG(1, 1))})
}

// Rule 12: the state machine may delete dropped files only when the new checkpoint would survive a power cut. Its
// files are synced while the old one would still be found.
func TestRule12PublishedFollowsTheCheckpoint(t *testing.T) {
	var h hooked
	inCluster(t, 1, func(c *cluster) { c.openHooked(h) }, func(c *cluster) {
		c.create(1)
		nd := c.nodes[1]
		r := nd.replica()
		sm := r.StateMachine().(*hooked)
		found := func() ident.Index {
			ck, err := checkpoint.ReadHeader(powerCut(nd.fs), checkpoint.GenDir(r.dir.Path(), 1))
			if err != nil {
				return 0
			}
			return ck.Point.Index
		}
		var steps []string
		sm.sync = func() { steps = append(steps, fmt.Sprint("sync ", found())) }
		sm.publish = func() { steps = append(steps, fmt.Sprint("published ", found())) }
		var want []string
		old := ident.Index(0)
		for k := range 3 {
			c.fill(fmt.Sprintf("k%d", k), 0, 5)
			done := make(chan ident.Index, 1)
			r.TakeCheckpoint(func(i ident.Index, err error) { must(t, err); done <- i })
			at := <-done
			want = append(want, fmt.Sprint("sync ", old), fmt.Sprint("published ", at))
			old = at
		}
		if got := strings.Join(steps, ", "); got != strings.Join(want, ", ") {
			t.Fatalf("got %s\nwant %s", got, strings.Join(want, ", "))
		}
	})
}

// Rule 14: a membership change is applied while a checkpoint is being written;
// the checkpoint has the configuration as of its own index.
func TestRule14ConfStateIsThatAtTheIndex(t *testing.T) {
	var h hooked
	inCluster(t, 1, func(c *cluster) { c.openHooked(h) }, func(c *cluster) {
		c.create(1)
		c.put("a", "1")
		r := c.nodes[1].replica()
		gate, at := make(chan struct{}), make(chan struct{})
		sm := r.StateMachine().(*hooked)
		sm.sync = func() { close(at); <-gate; sm.sync = nil }
		done := make(chan ident.Index, 1)
		r.TakeCheckpoint(func(i ident.Index, err error) { must(t, err); done <- i })
		<-at
		c.change(func(l *Replica, w Waiter) {
			l.AddLearner(Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}, 3, ProposeOptions{}, w)
		})
		close(gate)
		index := <-done
		ck, err := checkpoint.ReadHeader(c.nodes[1].fs, checkpoint.GenDir(r.dir.Path(), 1))
		must(t, err)
		m, err := etcdraft.MembershipAt(ck)
		must(t, err)
		if ck.Point.Index != index || len(m.Members()) != 1 || len(m.Conf().GetLearners()) != 0 ||
			ck.Point.ConfGeneration != 0 {
			t.Fatalf("checkpoint at %d (%d): %v, %+v", ck.Point.Index, index, m.Conf(), m.Members())
		}
	})
}

// away makes a follower whose log ends before the leader's begins, and that has no checkpoint yet. It returns a
// function that boots the follower again.
func (c *cluster) away() (id ident.NodeID, dirID ident.DirectoryID, disk *vfs.MemFS) {
	c.t.Helper()
	c.create(3)
	c.fill("k", 0, 10)
	f := c.follower()
	id, dirID, disk = f.id, f.dirID, f.kill(0)
	c.fill("k", 10, 90)
	c.trimmedLeader(60)
	left := c.follower() // it may become leader
	c.eventually("the follower's log is trimmed too", func() bool { return left.replica().Status().FirstIndex > 60 })
	return id, dirID, disk
}

// A full disk delays an install like any entry: later entries wait for it.
func TestInstallWaitsForDiskSpace(t *testing.T) {
	var mu sync.Mutex
	full := 3
	inCluster(t, 3, func(c *cluster) {
		smallSteps(c)
		c.openHooked(hooked{install: func() error {
			mu.Lock()
			defer mu.Unlock()
			full--
			if full >= 0 {
				return fmt.Errorf("install: %w", syscall.ENOSPC)
			}
			return nil
		}})
	}, func(c *cluster) {
		back := c.boot(c.away())
		c.fill("k", 90, 95)
		c.eventually("all applied", func() bool {
			return back.replica().StateMachine().(*hooked).Len() == 95 && back.replica().Status().State == StateRunning
		})
		mu.Lock()
		defer mu.Unlock()
		if full >= 0 {
			t.Fatalf("%d failures left", full+1)
		}
	})
}

// Rule 13: the state machine switches only when the log's record of the install is
// durable, however slow the disk is: else the old state could go too early.
func TestRule13StateFollowsTheRecord(t *testing.T) {
	var check func()
	inCluster(t, 3, func(c *cluster) {
		smallSteps(c)
		c.openHooked(hooked{install: func() error { check(); return nil }})
	}, func(c *cluster) {
		id, dirID, disk := c.away()
		found := make(chan ident.Index, 1)
		check = func() { found <- installedOn(t, powerCut(disk), dirID, members(3)[id-1].Replica) }
		invariant.SetPointHook(func(point string) {
			if point == "raftlog/batch-encoded" {
				time.Sleep(20 * time.Millisecond)
			}
		})
		defer invariant.SetPointHook(nil)
		c.boot(id, dirID, disk)
		if got := <-found; got < 60 {
			t.Fatalf("the disk has an install at %d", got)
		}
	})
}

// Rule 16: a leader hears that a snapshot is installed only when a power cut
// would leave the receiver with it.
func TestRule16DoneIsDurable(t *testing.T) {
	inCluster(t, 3, smallSteps, func(c *cluster) {
		id, dirID, disk := c.away()
		var done atomic.Int32
		for _, nd := range c.nodes {
			nd.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
				if it.Kind != raftwire.KindStatus || it.Code != raftwire.TransferDone {
					return false
				}
				done.Add(1)
				if got := installedOn(t, powerCut(disk), dirID, it.From); got < it.Index {
					t.Errorf("done at index %d, the disk has %d", it.Index, got)
				}
				return false
			})
		}
		c.boot(id, dirID, disk)
		c.converge(90)
		time.Sleep(time.Second)
		if n := done.Load(); n != 1 {
			t.Fatalf("%d reports", n)
		}
	})
}

// installedOn returns the index of a replica's install record on a disk, 0 if there is none.
func installedOn(t *testing.T, fs *vfs.MemFS, dirID ident.DirectoryID, r ident.ReplicaID) (index ident.Index) {
	l, err := raftlog.Open(raftlog.Options{
		FS: fs, Dir: "/data/raftlog", DirectoryID: dirID, FileBytes: 1 << 20, MaxBytes: 8 << 20,
	})
	if err != nil {
		t.Error(err)
		return 0
	}
	if in := l.Replica(r).Install(); in != nil {
		index = in.Index
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	return index
}

// Rule 15: the answer to an offer that is not needed acknowledges the entries that are durable here, not all that
// raft knows as committed.
func TestRule15AcknowledgesWhatIsDurable(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 20)
		c.converge(20)
		l, f := c.leader(), c.follower()
		time.Sleep(time.Second)
		var mu sync.Mutex
		var acks []uint64
		l.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			if it.Kind == raftwire.KindMessage && it.From == f.replica().ID() && it.Message.GetType() == pb.MsgAppResp {
				mu.Lock()
				defer mu.Unlock()
				acks = append(acks, it.Message.GetIndex())
			}
			return false
		})
		r := f.replica()
		done := make(chan ident.Index, 1)
		r.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) {
			r.durable.Commit -= 3 // the last appends are still on their way to the disk
			body := raftwire.Offer{First: 2, Snapshot: snapshot.Offer{
				Group: testGroup,
				Index: r.hs.Commit,
				Term:  r.hs.Term,
				Files: 1,
				Node:  l.id, Pin: 1,
			}}
			r.takeOffer(o, &raftwire.Item{
				Kind:   raftwire.KindOffer,
				From:   l.replica().ID(),
				To:     r.spec.Replica,
				Group:  testGroup,
				Term:   r.hs.Term,
				Offer:  body.Encode(),
				Source: &raftwire.Source{Node: l.id, DirectoryID: l.dirID},
			})
			done <- r.durable.Commit
		})
		durable := <-done
		c.eventually("an acknowledgement", func() bool { mu.Lock(); defer mu.Unlock(); return len(acks) > 0 })
		mu.Lock()
		defer mu.Unlock()
		if acks[0] != uint64(durable) {
			t.Fatalf("acknowledged %d, durable is %d", acks[0], durable)
		}
	})
}

// Rule 10: a membership change that apply handed over just before a snapshot
// with a later configuration was taken does not reach raft.
func TestRule10MembershipChangeBelowTheFence(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.leader()
		r := c.nodes[1].replica()
		c.eventually("an applied entry", func() bool { return r.applied.Load() > 1 })
		done := make(chan struct{})
		r.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) {
			defer close(done)
			// No snapshot follows, so the fence must not skip an entry.
			before, at := r.rn.Status().Config.String(), ident.Index(r.applied.Load())
			data := testkit.Must(ConfChange{
				Generation: 1, AddLearner: []Member{{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}},
			}.Encode())
			cc := testkit.Must(etcdraft.DecodeConfChange(&pb.Entry{Type: pb.EntryConfChangeV2.Enum(), Data: data}))
			after, err := r.membership().Next(proto.CloneOf(cc), at)
			if err != nil {
				t.Error(err)
				return
			}
			r.fence.Store(uint64(at))
			r.confChanged(o, &confApplied{index: at, cc: cc, after: after})
			if got := r.rn.Status().Config.String(); got != before || len(r.membership().Members()) != 3 {
				t.Errorf("raft has %s, before %s; %d members", got, before, len(r.membership().Members()))
			}
		})
		<-done
	})
}

// Rule 15: a receiver that waits for a slot longer than a transfer may be silent reports that it is alive: the leader
// does not repeat its offer.
func TestRule15QueuedReceiverLives(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		smallSteps(c)
		c.tune = holdingSlots(c.tune, 10*time.Second) // twice as long as a transfer may be silent
	}, func(c *cluster) {
		back := c.boot(c.away())
		offers := func() int { return strings.Count(c.logText.String(), "offered snapshot") }
		c.eventually("receiving", func() bool { return back.replica().Status().State == StateReceiving })
		time.Sleep(2 * time.Second)
		before := offers()
		c.converge(90)
		if got := back.replica().Status().SnapshotsInstalled; got != 1 {
			t.Fatalf("%d snapshots installed", got)
		}
		if n := offers(); n != before || strings.Contains(c.logText.String(), "shows no life") {
			t.Fatalf("%d offers, %d at first", n, before)
		}
	})
}

// TestCrashInRemove cuts the power while a retired replica with a trimmed log is removed: afterwards it is there or
// not, but never corrupt.
func TestCrashInRemove(t *testing.T) {
	for _, keep := range []int{0, 100} {
		inCluster(t, 1, smallSteps, func(c *cluster) {
			c.create(1)
			c.fill("k", 0, 60)
			nd := c.nodes[1]
			c.eventually("the log is trimmed", func() bool { return nd.replica().Status().FirstIndex > 2 })
			id := nd.replica().ID()
			var left *vfs.MemFS
			invariant.SetPointHook(func(point string) {
				if strings.HasPrefix(point, "raftgroup.remove.") {
					left = nd.fs.CrashClone(vfs.CrashCloneCfg{
						UnsyncedDataPercent: keep, RNG: rand.New(rand.NewPCG(1, 1)),
					})
				}
			})
			defer invariant.SetPointHook(nil)
			must(t, nd.host.Remove(id))
			invariant.SetPointHook(nil)
			if left == nil {
				t.Fatal("no point was passed")
			}
			nd.kill(0)
			back := c.boot(1, nd.dirID, left)
			if err := back.ev.quarantine(id); err != nil {
				t.Errorf("%d %% left: %v", keep, err)
			}
		})
	}
}

// TestFirstDirectoryIsDurable: an earlier process was killed between the making of a replica's directories and their
// sync. Everything that this process reports as durable must survive a power loss.
func TestFirstDirectoryIsDurable(t *testing.T) {
	base := "/data/replicas/aa-0.11"
	for _, left := range []string{base, base + "/g1"} {
		t.Run(path.Base(left), func(t *testing.T) {
			inCluster(t, 1, smallSteps, func(c *cluster) {
				nd := c.nodes[1]
				must(t, nd.fs.MkdirAll(left, 0o755))
				c.create(1)
				c.fill("k", 0, 100)
				c.trimmedLeader(50)
				id, dirID := nd.id, nd.dirID
				nd = c.boot(id, dirID, nd.kill(0))
				if err := nd.ev.quarantine(nd.replica().ID()); err != nil {
					t.Fatal(err)
				}
				c.converge(100)
			})
		})
	}
}
