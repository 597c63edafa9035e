package raftgroup

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// installPoints are the fault points that a receiver passes, from the first file it
// stages to the last trace of the old generation, on both sides of every durable step.
var installPoints = []string{
	"snapshot.stage.create", "snapshot.stage.created", "snapshot.stage.sync", "snapshot.stage.synced",
	"snapshot.stage.rename", "snapshot.stage.renamed", "snapshot.stage.dir-sync",
	"snapshot.generation.rename", "snapshot.generation.renamed", "snapshot.generation.durable",
	"raftgroup.append.submit", "raftlog/batch-encoded", "raftlog/batch-written", "raftlog/batch-synced",
	"raftgroup.install.durable", "raftgroup.install.state", "raftgroup.install.switched",
	"snapshot.generation.remove", "snapshot.generation.removed", "snapshot.generation.gone",
}

// Rule 13: the power is cut at each point, at its first passing and, if there
// is one, at its second. The disk keeps none or half of the unsynced bytes. It then
// opens as exactly the old state or exactly the new one, and the replica catches up with
// the others.
func TestRule13CrashAtEveryInstallPoint(t *testing.T) {
	seen := map[string]bool{}
	for i, point := range installPoints {
		if testkit.Racing && i%4 != 0 {
			continue // the same goroutines
		}
		cuts := []cutAt{{point, 1, 50}, {point, 1, 0}, {point, 2, 50}}
		if testkit.Racing {
			cuts = cuts[:1] // repetition does not find more races
		}
		for k, cut := range cuts {
			t.Run(fmt.Sprintf("%s-%d", strings.ReplaceAll(point, "/", "."), k), func(t *testing.T) {
				for _, p := range cut.run(t) {
					seen[p] = true
				}
			})
		}
	}
	for p := range seen {
		if !slices.Contains(installPoints, p) {
			t.Errorf("an install passes %s and no power is cut there", p)
		}
	}
}

// cutAt cuts a receiver's power when it passes a point for the times-th time.
type cutAt struct {
	point string
	times int
	keep  int // percent of the unsynced bytes
}

// isInstallPoint reports whether a fault point belongs to an install, not to a checkpoint of another replica.
func isInstallPoint(point string) bool {
	return strings.HasPrefix(point, "snapshot.stage.") || strings.HasPrefix(point, "snapshot.generation.") ||
		strings.HasPrefix(point, "raftgroup.install.")
}

// run returns the install's points that were passed. A point that is passed less
// often is not cut at.
func (cut cutAt) run(t *testing.T) []string {
	var mu sync.Mutex
	var passed []string
	inCluster(t, 3, func(c *cluster) { smallSteps(c); c.open = openFileMachine }, func(c *cluster) {
		id, dirID, disk := c.away()
		var left *vfs.MemFS
		begun, n := false, 0
		invariant.SetPointHook(func(point string) {
			mu.Lock()
			defer mu.Unlock()
			begun = begun || point == "snapshot.stage.create"
			if begun && isInstallPoint(point) {
				passed = append(passed, point)
			}
			if !begun || left != nil || point != cut.point {
				return
			}
			n++
			if n == cut.times {
				c.net.Isolate(id) // first: everything acknowledged until now must be on the disk
				left = disk.CrashClone(vfs.CrashCloneCfg{
					UnsyncedDataPercent: cut.keep, RNG: rand.New(rand.NewPCG(1, 1)),
				})
			}
		})
		defer invariant.SetPointHook(nil)
		clone := func() *vfs.MemFS { mu.Lock(); defer mu.Unlock(); return left }
		wasCut := func() bool { return clone() != nil }
		back := c.boot(id, dirID, disk)
		c.eventually("a cut at "+cut.point, func() bool {
			return wasCut() || (cut.times > 1 && back.replica().Status().SnapshotsInstalled > 0)
		})
		invariant.SetPointHook(nil)
		if !wasCut() {
			return
		}
		back.kill(0)
		c.net.HealAll()
		c.hold = true
		back = c.boot(id, dirID, clone())
		c.oldOrNew(back)
		startAll(back.host)
		c.same(awayBytes)
		if err := back.ev.quarantine(back.replica().ID()); err != nil {
			t.Error(err)
		}
	})
	mu.Lock()
	defer mu.Unlock()
	return passed
}

// awayBytes is the size of cluster.away's writes: 10 entries of "k0=v", 80 of "k10=v".
const awayBytes = 10*4 + 80*5

// oldOrNew checks a replica that was opened and not started: its state is the one from
// before it left, or the snapshot.
func (c *cluster) oldOrNew(nd *node) {
	c.t.Helper()
	r := nd.replica()
	st := r.Status()
	m, ok := r.StateMachine().(*fileMachine)
	if st.State != StateHeld || !ok {
		c.t.Fatalf("opened as %+v", st)
	}
	l := c.leader().replica()
	want, err := vfs.ReadFile(c.leader().fs, path.Join(l.dir.LivePath(), machineFile), 1<<30)
	must(c.t, err)
	size := m.size.Load()
	got, err := vfs.ReadFile(nd.fs, m.name, 1<<30)
	must(c.t, err)
	if int64(len(got)) < size || !bytes.Equal(got[:size], want[:size]) {
		c.t.Fatalf("the state has %d bytes that are not the group's first", size)
	}
	gens, err := checkpoint.Generations(nd.fs, r.dir.Path())
	must(c.t, err)
	for _, g := range gens {
		if g.N < r.dir.Live() || (!g.Staging && g.N > r.dir.Live()) {
			c.t.Fatalf("generation %d is live, and %s is there after the start", r.dir.Live(), g.Dir)
		}
	}
	switch r.dir.Live() {
	case firstGeneration: // old: at most the entries that away had applied
		if st.AppliedIndex > 30 || st.FirstIndex > 30 || st.LastIndex > 30 {
			c.t.Fatalf("the old generation with another log: %+v", st)
		}
	default:
		at := st.CheckpointIndex
		begins := st.AppliedIndex == at && st.FirstIndex == at+1 && st.LastIndex >= at
		if !begins || at < 60 || size < 60*4 {
			c.t.Fatalf("the new generation is not the snapshot: %+v, %d bytes", st, size)
		}
	}
}

// Under load a follower that returns needs one snapshot per absence. During the
// transfer the leader takes others and trims, but keeps the entries behind the
// follower's snapshot.
func TestOneSnapshotAnAbsenceUnderLoad(t *testing.T) {
	inCluster(t, 3, func(c *cluster) { smallSteps(c); c.open = openFileMachine }, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 20)
		c.net.SetDelay(20*time.Millisecond, 30*time.Millisecond)
		stop, ended := make(chan struct{}), make(chan struct{})
		var written atomic.Int64
		go func() { // a write each 10 ms
			defer close(ended)
			for {
				select {
				case <-stop:
					return
				case <-time.After(10 * time.Millisecond):
				}
				c.mu.Lock()
				l := c.leads()
				c.mu.Unlock()
				if l != nil {
					l.replica().Propose([]byte("k=vvvvvvvv"), ProposeOptions{}, ignored{&written})
				}
			}
		}()
		for round := range 3 {
			c.mu.Lock()
			f := c.follower()
			id, dirID := f.id, f.dirID
			disk := f.kill(0)
			c.mu.Unlock()
			gone := written.Load()
			c.eventually("away for long", func() bool { return written.Load() > gone+100 })
			c.trimmedLeader(f.replica().Status().LastIndex + 20)
			c.mu.Lock()
			back := c.boot(id, dirID, disk)
			c.mu.Unlock()
			trims := c.leader().replica().Status().FirstIndex
			c.eventually("installed", func() bool { return back.replica().Status().SnapshotsInstalled > 0 })
			now := written.Load()
			c.eventually("caught up under load", func() bool {
				st := back.replica().Status()
				return written.Load() > now+100 && st.State == StateRunning &&
					st.AppliedIndex+50 > c.leader().replica().Status().AppliedIndex
			})
			if st := back.replica().Status(); st.SnapshotsInstalled != 1 || back.rcv.Stats().Completed != 1 {
				t.Errorf("round %d: %d snapshots installed, %+v", round, st.SnapshotsInstalled, back.rcv.Stats())
			}
			if c.leader().replica().Status().FirstIndex < trims+40 {
				t.Errorf("round %d: the leader did not trim on: this proves nothing", round)
			}
		}
		close(stop)
		<-ended
	})
}

// ignored counts the applied entries.
type ignored struct{ n *atomic.Int64 }

func (i ignored) Applied(_ ident.Index, _ ident.Term, _ Result, err error) {
	if err == nil {
		i.n.Add(1)
	}
}

// slowDone is a network on which the receiver's Done is never answered.
type slowDone struct{ transport.Sender }

func (s slowDone) Call(ctx context.Context, n ident.NodeID, method string, req []byte) ([]byte, error) {
	if method == snapshot.MethodDone {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s.Sender.Call(ctx, n, method, req)
}

// TestRule13LateCleanUp: a second snapshot is installed before the first one's remains are removed.
func TestRule13LateCleanUp(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		smallSteps(c)
		tune := c.tune
		c.tune = func(o *Options) { tune(o); o.Policy.HoldBytes = 1; o.Sender = slowDone{o.Sender} }
	}, func(c *cluster) {
		c.create(3)
		f := c.follower()
		for n := range 2 {
			c.net.Isolate(f.id)
			c.fill("k", 60*n, 60*n+60)
			c.trimmedLeader(ident.Index(60*n + 40))
			c.net.HealAll()
			c.eventually("installed", func() bool { return f.replica().Status().SnapshotsInstalled == uint64(n+1) })
		}
		<-time.After(10 * time.Second)
		names, err := vfs.List(f.fs, f.replica().dir.Path())
		must(t, err)
		if !slices.Equal(names, []string{"g3"}) {
			t.Errorf("left %v", names)
		}
		id, dirID := f.id, f.dirID
		f = c.boot(id, dirID, f.kill(100))
		if err := f.ev.quarantine(f.replica().ID()); err != nil {
			t.Error(err)
		}
		c.converge(120)
	})
}

// TestRule13InstalledAndCutOff: a follower installs a snapshot and is cut off before it reports that to the leader. The
// leader learns it from the follower's acknowledgement, and does not keep its log for that snapshot.
func TestRule13InstalledAndCutOff(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		smallSteps(c)
		tune := c.tune
		c.tune = func(o *Options) { tune(o); o.Policy.HoldBytes = 1; o.Sender = slowDone{o.Sender} }
	}, func(c *cluster) {
		c.create(3)
		f := c.follower()
		c.net.Isolate(f.id)
		c.fill("k", 0, 60)
		l := c.trimmedLeader(40)
		l.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			return it.Kind == raftwire.KindStatus && it.Code == raftwire.TransferDone
		})
		c.net.HealAll()
		c.eventually("installed", func() bool { return f.replica().Status().SnapshotsInstalled == 1 })
		c.net.Isolate(f.id)
		c.fill("k", 60, 120)
		c.trimmedLeader(100)
		c.net.HealAll()
		c.converge(120)
	})
}

// slowToProve makes the verification of a received snapshot last for d, or until it is cancelled, which ended counts.
func slowToProve(c *cluster, d time.Duration, begun, ended *atomic.Int64) {
	smallSteps(c)
	tune := c.tune
	c.tune = func(o *Options) {
		tune(o)
		o.Verify = func(ctx context.Context, _ vfs.FS, _ Spec, _ Staged) error {
			begun.Add(1)
			select {
			case <-time.After(d):
				return nil
			case <-ctx.Done():
				ended.Add(1)
				return ctx.Err()
			}
		}
	}
}

// TestPinLastsUntilSnapshotIsProved: verifying a large snapshot takes longer than a pin that is not renewed. Without
// the pin the log behind the snapshot would be gone, and the next transfer would fail the same way.
func TestPinLastsUntilSnapshotIsProved(t *testing.T) {
	var begun, ended atomic.Int64
	inCluster(t, 3, func(c *cluster) { slowToProve(c, 5*time.Minute, &begun, &ended) }, func(c *cluster) {
		back := c.boot(c.away())
		n := 90
		for end := time.Now().Add(6 * time.Minute); time.Now().Before(end); <-time.After(2 * time.Second) {
			c.fill("k", n, n+1)
			n++
		}
		c.converge(n)
		if got := back.replica().Status().SnapshotsInstalled; got != 1 || begun.Load() != 1 {
			t.Errorf("%d snapshots installed, %d looked at", got, begun.Load())
		}
	})
}

// TestProvingEnds: a look at a received snapshot, or at the own state, is ended by a stop and by a removal.
func TestProvingEnds(t *testing.T) {
	for what, end := range map[string]func(nd *node){
		"stop":   func(nd *node) { nd.stop(context.Background()) },
		"remove": func(nd *node) { must(t, nd.host.Remove(nd.replica().ID())) },
		"own": func(nd *node) {
			r := nd.replica()
			r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.verifySelf() })
			<-time.After(time.Second)
			must(t, nd.host.Remove(r.ID()))
		},
	} {
		t.Run(what, func(t *testing.T) {
			var begun, ended atomic.Int64
			inCluster(t, 3, func(c *cluster) {
				slowToProve(c, time.Hour, &begun, &ended)
				c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
					sm, err := OpenMemory(fs, dir, blob, files)
					return endless{sm.(*MemoryStateMachine), &ended}, err
				}
			}, func(c *cluster) {
				back := c.boot(c.away())
				c.eventually("it looks", func() bool { return begun.Load() == 1 })
				start, want := time.Now(), int64(1)
				end(back)
				if what == "own" {
					want = 2
				}
				c.eventually("it ends", func() bool { return ended.Load() >= want })
				if took := time.Since(start); took > time.Minute {
					t.Errorf("took %v", took)
				}
			})
		})
	}
}

// endless never finishes verifying its state.
type endless struct {
	*MemoryStateMachine
	ended *atomic.Int64
}

func (s endless) Verify(ctx context.Context) error {
	select {
	case <-time.After(time.Hour):
	case <-ctx.Done():
		s.ended.Add(1)
	}
	return ctx.Err()
}

// slowSync is a state machine whose captures wait for a gate before they are synced.
type slowSync struct {
	*MemoryStateMachine
	gate chan struct{}
	shut *atomic.Bool
}

type slowCapture struct {
	Capture
	s *slowSync
}

func (s *slowSync) Capture() (Capture, error) {
	c, err := s.MemoryStateMachine.Capture()
	return slowCapture{c, s}, err
}

func (c slowCapture) Sync() error {
	if c.s.shut.Load() {
		<-c.s.gate
	}
	return c.Capture.Sync()
}

// While a checkpoint for a follower is being written, other attempts ask for one, too. One is enough, even if more
// entries are applied meanwhile.
func TestOneCheckpointForAFollower(t *testing.T) {
	var gate chan struct{}
	var shut atomic.Bool
	inCluster(t, 3, func(c *cluster) {
		gate = make(chan struct{})
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			return &slowSync{MemoryStateMachine: sm.(*MemoryStateMachine), gate: gate, shut: &shut}, err
		}
	}, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		l := c.leader().replica()
		created := func() uint64 { return l.Status().CheckpointsCreated }
		before := created()
		shut.Store(true)
		ask := func() {
			l.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
				senderPort{workerPort{&r.raftDriver}}.TakeCheckpoint(r.leastSnapshot(), func(ident.Index, error) {})
			})
			time.Sleep(time.Second)
		}
		ask()
		c.fill("more", 0, 10)
		ask()
		ask()
		shut.Store(false)
		close(gate)
		c.eventually("the checkpoint", func() bool { return created() > before })
		time.Sleep(time.Minute)
		if n := created() - before; n != 1 {
			t.Errorf("%d checkpoints, want 1", n)
		}
		tm := c.leader().host.Timings()
		if tm.Created.Count != created() || tm.Stall.Count != created() ||
			tm.ApplyQuiet.Count+tm.ApplyWriting.Count == 0 {
			t.Errorf("%d created, %d stalls, %d and %d applies; %d were created",
				tm.Created.Count, tm.Stall.Count, tm.ApplyQuiet.Count, tm.ApplyWriting.Count, created())
		}
	})
}

// The leader changes while a follower receives a snapshot, or before it hears of it. Then the follower is removed, as
// after a cancelled move. No node keeps a pin until its lease ends.
func TestPinsEndAfterALeaderChange(t *testing.T) {
	for name, heard := range map[string]bool{"receiving": true, "not heard": false} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, smallSteps, func(c *cluster) {
				c.create(3)
				c.fill("k", 0, 20)
				f := c.follower()
				id, dirID := f.id, f.dirID
				disk := f.kill(0)
				c.fill("k", 20, 90)
				l := c.trimmedLeader(80)
				c.net.SetDelay(100*time.Millisecond, 150*time.Millisecond)
				back := c.boot(id, dirID, disk)
				if !heard {
					back.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
						return it.Kind == raftwire.KindOffer
					})
				}
				c.eventually("the snapshot is offered", func() bool {
					return l.srv.Stats().Pins > 0 && heard == (back.replica().Status().State == StateReceiving)
				})
				for _, o := range c.nodes {
					if o != l && o != back {
						l.replica().TransferLeadership(o.replica().ID())
					}
				}
				c.eventually("another leader", func() bool { o := c.leads(); return o != nil && o != l })
				must(t, back.host.Remove(back.replica().ID()))
				time.Sleep(10 * time.Second)
				if n := l.srv.Stats().Pins; n > 0 {
					t.Errorf("%d pins at the old leader", n)
				}
			})
		})
	}
}
