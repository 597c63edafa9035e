package raftgroup

import (
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
)

// newcomer is a group on node 1, whose learner on node 2 has not been added yet.
type newcomer struct{ *cluster }

func withNewcomer(t *testing.T, test func(*newcomer)) {
	t.Helper()
	n := &newcomer{}
	inCluster(t, 2, func(c *cluster) {
		c.tune = func(o *Options) { o.Policy.KeepEntries = -1 }
	}, func(c *cluster) {
		n.cluster = c
		c.create(1)
		c.fill("k", 0, 3)
		must(t, c.nodes[2].host.Create([]Spec{specFor(members(2)[1], nil)}))
		startAll(c.nodes[2].host)
		test(n)
	})
}

func (n *newcomer) add() {
	n.nodes[1].replica().AddLearner(members(2)[1], 1, ProposeOptions{}, make(waiter, 1))
}

func (n *newcomer) checkpoint(nd *node) {
	done := make(chan error, 1)
	nd.replica().TakeCheckpoint(func(_ ident.Index, err error) { done <- err })
	must(n.t, <-done)
}

// restart boots node 2 from a disk, and returns why its replica is quarantined.
func (n *newcomer) restart(disk *vfs.MemFS) error {
	n.hold = true
	back := n.boot(2, dirIDOf(2, 0), disk)
	return back.ev.quarantine(members(2)[1].Replica)
}

func (n *newcomer) hasDirectory() bool {
	_, err := n.nodes[2].fs.Stat(n.nodes[2].replica().Dir())
	return err == nil
}

func TestInlineSnapshotNeedsNoFile(t *testing.T) {
	withNewcomer(t, func(n *newcomer) {
		n.add()
		n.fill("k", 3, 5)
		n.converge(5)
		if st := n.nodes[2].replica().Status(); n.hasDirectory() || st.SnapshotsInstalled != 1 {
			t.Fatalf("a directory: %v, snapshots: %d", n.hasDirectory(), st.SnapshotsInstalled)
		}

		must(t, n.restart(n.nodes[2].kill(0)))
		if sm := n.nodes[2].sm(); sm.Len() < 3 || len(n.nodes[2].replica().Status().Members) != 2 {
			t.Fatalf("after a power cut, it opens with %d keys: %+v", sm.Len(), n.nodes[2].replica().Status())
		}
		startAll(n.nodes[2].host)
		n.fill("k", 5, 6)
		n.converge(6)
	})
}

func TestALargeSnapshotIsNotInline(t *testing.T) {
	withNewcomer(t, func(n *newcomer) {
		n.put("k0000", strings.Repeat("x", inlineBytes))
		n.add()
		n.converge(n.nodes[1].sm().Len())
		r := n.nodes[2].replica()
		if names, err := n.nodes[2].fs.List(r.Dir()); err != nil || fmt.Sprint(names) != "[g2]" {
			t.Fatalf("the replica has the directories %v (%v)", names, err)
		}
	})
}

// Release 0.7.0 needs the checkpoint, so a request writes one even if no entry has followed the snapshot. After that,
// the install record does not hide a lost checkpoint.
func TestCheckpointSupersedesAnInlineSnapshot(t *testing.T) {
	withNewcomer(t, func(n *newcomer) {
		n.add()
		n.converge(3)
		r := n.nodes[2].replica()
		file := path.Join(r.dir.LivePath(), checkpoint.FileName)
		n.checkpoint(n.nodes[2])
		if _, err := n.nodes[2].fs.Stat(file); err != nil {
			t.Fatal(err)
		}

		first := r.Status().FirstIndex
		n.fill("k", 3, 6)
		n.converge(6)
		n.checkpoint(n.nodes[2])
		n.eventually("a trim", func() bool { return r.Status().FirstIndex > first })
		must(t, r.awaitLog(r.h.ctx))
		must(t, n.restart(n.nodes[2].kill(0)))
		if keys := n.nodes[2].sm().Len(); keys != 6 {
			t.Fatalf("it opens with %d keys", keys)
		}

		disk := n.nodes[2].kill(100)
		must(t, disk.Remove(file))
		isErr(t, n.restart(disk), ErrCorrupt)
	})
}

// A second snapshot has a generation of its own, however small it is.
func TestSnapshotAfterAnInlineOne(t *testing.T) {
	withNewcomer(t, func(n *newcomer) {
		n.add()
		n.converge(3)
		inline := make(chan bool)
		n.nodes[2].replica().onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
			inline <- r.mayInline(&snapshot.Small{})
		})
		if <-inline {
			t.Error("a batch would put a second snapshot into the first generation")
		}

		disk := n.nodes[2].kill(0)
		n.fill("k", 3, 6)
		n.eventually("a trim behind the learner", func() bool {
			n.checkpoint(n.nodes[1])
			st := n.nodes[1].replica().Status()
			return st.FirstIndex > st.LastIndex
		})
		n.put("k0000", "after the checkpoint")

		must(t, n.restart(disk))
		startAll(n.nodes[2].host)
		keys := n.nodes[1].sm().Len()
		n.converge(keys)
		must(t, n.restart(n.nodes[2].kill(0)))
		if r := n.nodes[2].replica(); r.dir.Live() != 2 || n.nodes[2].sm().Len() < 6 {
			t.Fatalf("it opens generation %d with %d keys", r.dir.Live(), n.nodes[2].sm().Len())
		}
	})
}

func TestRule13CrashAtEveryInlinePoint(t *testing.T) {
	for _, point := range []string{"raftgroup.install.durable", "raftgroup.install.switched"} {
		t.Run(point, func(t *testing.T) {
			withNewcomer(t, func(n *newcomer) {
				var left atomic.Pointer[vfs.MemFS]
				disk := n.nodes[2].fs
				cut := sync.OnceFunc(func() {
					n.net.Isolate(2)
					left.Store(disk.CrashClone(vfs.CrashCloneCfg{RNG: rand.New(rand.NewPCG(1, 1))}))
				})
				invariant.SetPointHook(func(passed string) {
					if passed == point {
						cut()
					}
				})
				defer invariant.SetPointHook(nil)
				n.add()
				n.eventually("the cut", func() bool { return left.Load() != nil })
				n.nodes[2].kill(0)
				n.net.HealAll()
				must(t, n.restart(left.Load()))
				if keys := n.nodes[2].sm().Len(); keys != 3 {
					t.Fatalf("it opens with %d keys", keys)
				}
			})
		})
	}
}

func TestSalvageOfAnInlineSnapshot(t *testing.T) {
	withNewcomer(t, func(n *newcomer) {
		n.add()
		n.converge(3)
		n.fill("k", 3, 5)
		n.converge(5)
		disk := n.nodes[2].kill(0)
		n.nodes[1].kill(0)

		fresh := dirIDOf(1, 9)
		if m := Salvage(t, disk, dirIDOf(2, 0), fresh); m.Cut != nil {
			t.Fatal(m.Cut)
		}
		nd := n.boot(1, fresh, disk)
		n.eventually("the group of one leads", func() bool { return nd.replica().IsLeader() })
		if keys := nd.sm().Len(); keys != 5 {
			t.Fatalf("it has %d keys", keys)
		}
	})
}
