package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftgroup/snapsend"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// crowd is a number of groups on node 1. Each gets a learner on node 2.
type crowd struct {
	*cluster
	data []string // by group
}

// inCrowd runs a test with n groups of size bytes. before sees each use of a disk, except by the raftlog.
func inCrowd(t *testing.T, n, size int, before func(ident.NodeID, testkit.Op) error, test func(*crowd)) {
	t.Helper()
	inCluster(t, 2, func(c *cluster) {
		c.open = openFileMachine
		c.tune = func(o *Options) {
			o.Policy.KeepEntries = -1
			if before != nil {
				o.FS = testkit.Watch(o.FS, func(op testkit.Op) error { return before(o.Node, op) })
				o.Receiver = snapshot.NewReceiver(snapshot.ReceiverOptions{FS: o.FS})
			}
			o.Verify = func(_ context.Context, fs vfs.FS, _ Spec, staged Staged) error {
				if b, err := vfs.ReadFile(fs, path.Join(staged.Dir, machineFile), 1<<30); err != nil || b[0] == '!' {
					return ErrCorrupt
				}
				return nil
			}
		}
	}, func(c *cluster) {
		cr := &crowd{c, make([]string, n)}
		for i := range n {
			must(t, c.nodes[1].host.Create([]Spec{crowdSpec(i, 1, []Member{crowdMember(i, 1)})}))
			must(t, c.nodes[2].host.Create([]Spec{crowdSpec(i, 2, nil)}))
		}
		startAll(c.nodes[1].host)
		startAll(c.nodes[2].host)
		for i := range n {
			c.eventually("a leader", cr.at(1, i).IsLeader)
			cr.grow(i, size)
		}
		test(cr)
	})
}

func crowdMember(i int, node ident.NodeID) Member {
	return Member{Replica: ident.ReplicaID(1000*int(node) + i), Node: node, DirectoryID: dirIDOf(node, 0)}
}

func crowdSpec(i int, node ident.NodeID, ms []Member) Spec {
	name := fmt.Sprint("crowd-", i)
	return Spec{
		Group: ident.RaftGroupID(100 + i), Replica: crowdMember(i, node).Replica, Name: name, Key: name, Members: ms,
	}
}

func (c *crowd) at(node ident.NodeID, i int) *Replica {
	return c.nodes[node].host.Replica(ident.RaftGroupID(100 + i))
}

func (c *crowd) grow(i, size int) {
	data := strings.Repeat(fmt.Sprintf("%04d", i), size/4)
	w := make(waiter, 1)
	c.at(1, i).Propose([]byte(data), ProposeOptions{}, w)
	must(c.t, (<-w).err)
	c.data[i] += data
}

func (c *crowd) addLearners(from, to int) {
	for i := from; i < to; i++ {
		c.at(1, i).AddLearner(crowdMember(i, 2), 1, ProposeOptions{}, make(waiter, 1))
	}
}

func (c *crowd) file(node ident.NodeID, i int) string {
	return path.Join(c.at(node, i).dir.LivePath(), machineFile)
}

func (c *crowd) has(i int) bool {
	b, _ := vfs.ReadFile(c.nodes[2].fs, c.file(2, i), 1<<30) // an error is a difference
	return string(b) == c.data[i] && c.at(2, i).applied.Load() > 0
}

func (c *crowd) await(from, to int) {
	c.t.Helper()
	for i := from; i < to; i++ {
		c.eventually(fmt.Sprint("the learner of group ", i), func() bool { return c.has(i) })
	}
}

func (c *crowd) logged(text string) int { return strings.Count(c.logText.String(), text) }

// onCalls lets both nodes call f before they answer.
func (c *crowd) onCalls(f func(method string) error) {
	c.nodes[1].setRefuse(f)
	c.nodes[2].setRefuse(f)
}

func isSync(op testkit.Op) bool { return op.Kind == testkit.OpSync || op.Kind == testkit.OpSyncData }

func TestSmallSnapshotsShareTheirCosts(t *testing.T) {
	const n = 150
	var syncs [3]atomic.Int64
	var lists, calls atomic.Int64
	inCrowd(t, n, 100, func(node ident.NodeID, op testkit.Op) error {
		if isSync(op) && strings.Contains(op.Path, "replicas") {
			syncs[node].Add(1)
		}
		if op.Kind == testkit.OpList && op.Path == "/data/replicas" {
			lists.Add(1)
		}
		return nil
	}, func(c *crowd) {
		c.onCalls(func(string) error { calls.Add(1); time.Sleep(time.Second); return nil })
		c.addLearners(0, n)
		c.await(0, n)
		// Two files, two directories, and the removal of the old generation, which has a file here. Each batch syncs
		// the directory of all replicas.
		if syncs[1].Load() > 0 || syncs[2].Load() > 5*n+3 || calls.Load() > 6 || lists.Load() > 1 {
			t.Errorf("%d syncs at the leader, %d at the receiver, %d calls, %d lists of all replicas", syncs[1].Load(),
				syncs[2].Load(), calls.Load(), lists.Load())
		}
	})
}

// A node of an older release gets offers. They wait in the queue for much longer than any timeout.
func TestSnapshotsWaitWithoutPins(t *testing.T) {
	const n = 80
	inCrowd(t, n, 100, nil, func(c *crowd) {
		leader := c.nodes[1].srv
		var tooMany atomic.Bool
		c.nodes[2].setRefuse(func(string) error { return errors.New("unknown method") })
		c.nodes[1].setRefuse(func(string) error {
			tooMany.CompareAndSwap(false, leader.Stats().Pins > 32)
			time.Sleep(time.Second)
			return nil
		})
		c.addLearners(0, n)
		c.await(0, n)
		if tooMany.Load() || c.logged("offered snapshot") != n || c.logged("level=WARN") > 0 {
			t.Errorf("too many pins: %v; %d offers, %d warnings", tooMany.Load(), c.logged("offered snapshot"),
				c.logged("level=WARN"))
		}
	})
}

// Large snapshots take all slots, and no report of their receiver arrives for a while.
func TestSlowSnapshotsFinishAndLetSmallOnesPass(t *testing.T) {
	inCrowd(t, 10, 100, nil, func(c *crowd) {
		for range 9 {
			c.grow(0, 128<<10)
			c.grow(1, 128<<10)
		}
		until := time.Now().Add(15 * time.Second)
		c.nodes[1].setRefuse(func(string) error { time.Sleep(min(time.Until(until), 4*time.Second)); return nil })
		c.nodes[1].setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			return it.Kind == raftwire.KindStatus && it.Code == raftwire.TransferAlive
		})
		c.addLearners(0, 2)
		time.Sleep(time.Second)
		c.addLearners(2, 10)
		c.await(2, 10)
		if time.Now().After(until) {
			t.Error("the small snapshots have waited for the large ones")
		}
		c.await(0, 2)
		if st := c.nodes[2].rcv.Stats(); st.Failed > 0 || c.logged("shows no life") > 0 {
			t.Errorf("transfers were given up: %+v", st)
		}
	})
}

func TestBatchBringsOnlyMissingBytes(t *testing.T) {
	const size = 40_000
	inCrowd(t, 4, size, nil, func(c *crowd) {
		fs := c.nodes[2].fs
		for i, old := range []string{c.data[0], c.data[1][:30_000], "wrong", c.data[3] + "remains"} {
			dir := fmt.Sprintf("/data/replicas/crowd-%d.7/g3", i)
			must(t, vfs.MkdirAllSync(fs, dir))
			must(t, vfs.WriteFileSync(fs, path.Join(dir, machineFile), []byte(old)))
		}
		c.addLearners(0, 4)
		c.await(0, 4)
		for i, reused := range []uint64{size, 30_000, 0, size} {
			st := c.at(2, i).Status()
			if st.SnapshotBytesReused != reused || st.SnapshotBytesReceived > size-reused+500 {
				t.Errorf("group %d: %d bytes reused, %d received", i, st.SnapshotBytesReused, st.SnapshotBytesReceived)
			}
		}
		if c.logged("offered snapshot") > 0 {
			t.Error("not all came in a batch")
		}
	})
}

func TestCorruptionInABatchIsRefused(t *testing.T) {
	inCrowd(t, 4, 100, nil, func(c *crowd) {
		must(t, vfs.WriteFileSync(c.nodes[1].fs, c.file(1, 0), []byte("!"+c.data[0][1:])))
		c.addLearners(0, 4)
		c.await(1, 4)
		c.eventually("the corruption is reported", func() bool { return c.logged(snaprecv.ErrSenderCorrupt.Error()) > 1 })
		if c.at(2, 0).Status().SnapshotsInstalled > 0 {
			t.Error("the corrupt snapshot was installed")
		}
	})
}

// Rule 13: nothing of a snapshot is used after one of its syncs has failed.
func TestRule13FailedSyncInABatch(t *testing.T) {
	for _, name := range []string{machineFile, checkpoint.FileName, "g2.staging", "crowd-0.2000"} {
		var failed atomic.Bool
		inCrowd(t, 1, 100, func(node ident.NodeID, op testkit.Op) error {
			if node == 2 && isSync(op) && path.Base(op.Path) == name && !failed.Swap(true) {
				return syscall.EIO
			}
			return nil
		}, func(c *crowd) {
			c.addLearners(0, 1)
			c.await(0, 1)
			if st := c.at(2, 0).Status(); c.logged("offered snapshot") != 1 || st.SnapshotBytesReused > 0 {
				t.Errorf("%s: %d offers, %d bytes reused", name, c.logged("offered snapshot"), st.SnapshotBytesReused)
			}
		})
	}
}

// Rule 13: after a power cut at any step of a batch, each replica is empty or has its whole snapshot.
func TestRule13CrashAtEveryBatchPoint(t *testing.T) {
	for _, point := range []string{
		"snapshot.batch.write", "snapshot.batch.written", "snapshot.batch.synced", "snapshot.batch.renamed",
		"snapshot.batch.durable", "raftgroup.install.durable", "raftgroup.install.switched",
	} {
		for _, keep := range []int{0, 40, 70} {
			t.Run(fmt.Sprint(point, "-", keep), func(t *testing.T) {
				inCrowd(t, 8, 10_000, nil, func(c *crowd) { c.cutAt(point, keep) })
			})
		}
	}
}

func (c *crowd) cutAt(point string, keep int) {
	var left atomic.Pointer[vfs.MemFS]
	disk := c.nodes[2].fs
	cut := sync.OnceFunc(func() {
		c.net.Isolate(2)
		left.Store(disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keep, RNG: rand.New(rand.NewPCG(1, 1))}))
	})
	invariant.SetPointHook(func(passed string) {
		if passed == point {
			cut()
		}
	})
	defer invariant.SetPointHook(nil)
	c.addLearners(0, len(c.data))
	c.eventually("the cut", func() bool { return left.Load() != nil })
	c.nodes[2].kill(0)
	c.net.HealAll()
	c.hold = true
	back := c.boot(2, dirIDOf(2, 0), left.Load())
	for i := range c.data {
		must(c.t, back.ev.quarantine(c.at(2, i).ID()))
		if c.at(2, i).applied.Load() > 0 && !c.has(i) {
			c.t.Errorf("group %d has a part of its snapshot", i)
		}
	}
	startAll(back.host)
	c.await(0, len(c.data))
}

func TestManyEmptyReplicasTakeNoCheckpoints(t *testing.T) {
	inCrowd(t, 260, 8, nil, func(c *crowd) {
		host := c.nodes[1].host
		for i, reason := range []func(*raftSide, *raftwire.Outbox){
			func(r *raftSide, _ *raftwire.Outbox) { r.onLogPressure(r.last, false) },
			func(r *raftSide, o *raftwire.Outbox) { r.nextCkpt = r.now.Add(-time.Second); r.slowTick(o) },
		} {
			c.grow(i, 100<<10)
			for _, r := range host.Replicas() {
				r.onRaftWorker(reason)
			}
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		idle := c.at(1, 9)
		for range ignoredPressureRequests + 1 {
			host.onLogPressure([]raftlog.Holder{{Replica: idle.ID(), UpTo: 2}}, false)
		}
		time.Sleep(time.Millisecond)
		if st := idle.Status(); !st.Idle || st.FirstIndex <= 2 {
			t.Errorf("after repeated requests of the raftlog: idle %v, first index %d", st.Idle, st.FirstIndex)
		}
		c.grow(2, 100<<10)
		c.nodes[1].stop(context.Background())
		if n := host.Timings().Created.Count; n != 4 {
			t.Errorf("%d checkpoints, want two for the log, one for the interval and one for the stop", n)
		}
	})
}

// A node returns with its disk. It fetches a few snapshots, and the others come in batches. Meanwhile the groups go on
// and take checkpoints, but keep the log after the snapshots.
func TestAbsentNodeGetsEachSnapshotOnce(t *testing.T) {
	const n, size = 24, 40_000
	inCrowd(t, n, size, nil, func(c *crowd) {
		c.addLearners(0, n)
		c.await(0, n)
		disk := c.nodes[2].kill(0)
		outrun := func() {
			for i := range n {
				c.grow(i, 100)
				c.grow(i, 100)
				c.at(1, i).TakeCheckpoint(nil)
			}
			time.Sleep(2 * time.Second)
		}
		outrun()
		slow := func(string) error { time.Sleep(2 * time.Second); return nil }
		c.hold = true
		back := c.boot(2, dirIDOf(2, 0), disk)
		c.onCalls(slow)
		startAll(back.host)
		time.Sleep(2 * time.Second)
		outrun()
		c.await(0, n)
		if st := back.rcv.Stats(); st.Completed != n || st.BytesReused != n*size ||
			c.logged("offered") > snapsend.FewOffers {
			t.Errorf("%+v, %d offers", st, c.logged("offered"))
		}
	})
}
