package partition

import (
	"bytes"
	"errors"
	"path"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport/transporttest"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// placeFrom is the size from which the tests write batches once.
const placeFrom = 8 << 10

// largeBatch returns a batch of two records and some blocks; id < 0: no producer.
func largeBatch(seed uint64, ts, id int64, seq int32, transactional bool) []byte {
	b := record.Builder{Transactional: transactional}
	if id >= 0 {
		b.SetProducer(id, 0, seq)
	}
	b.Append(record.Record{Timestamp: ts, Value: testkit.Noise(seed, 9000+int(seed%3)*2500)})
	b.Append(record.Record{Timestamp: ts})
	return testkit.Must(b.Build())
}

// trio is a group of three nodes whose leader is node 1. Its batches are large.
type trio struct {
	t     *testing.T
	net   *transporttest.Network
	nodes map[ident.NodeID]*node
	sent  int32
}

func inTrio(t *testing.T, test func(g *trio)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		net, nodes, stop := startGroup(t, 0)
		defer stop()
		g := &trio{t: t, net: net, nodes: nodes}
		g.leadAtNode1()
		g.write(1)
		time.Sleep(2 * time.Second) // a new leadership begins without places
		test(g)
	})
}

func (g *trio) leadAtNode1() {
	eventually(g.t, "node 1 leads", func() bool {
		for _, n := range g.nodes {
			n.host.Replica(orders).TransferLeadership(11)
		}
		return g.nodes[1].host.Replica(orders).IsLeader()
	})
}

func (g *trio) batch(seq int32) []byte { return largeBatch(uint64(seq), 1000, 42, seq, false) }

func (g *trio) write(n int) {
	g.t.Helper()
	for range n {
		if r := put(g.t, g.nodes, g.batch(g.sent)); r.BaseOffset != int64(g.sent) {
			g.t.Fatalf("sequence %d at offset %d: %v", g.sent, r.BaseOffset, r.Err)
		}
		g.sent += 2
		synctest.Wait() // also the third node gets each batch alone
	}
}

func (g *trio) agree() {
	g.t.Helper()
	eventually(g.t, "all have the same bytes", func() bool { return agree(g.t, g.nodes, int64(g.sent)) })
}

// places reports whether the next batches are written once on a node.
func (g *trio) places(id ident.NodeID) bool {
	before := g.nodes[id].log.Stats().PlacedBytes
	g.write(10) // a follower applies some entries together
	return g.nodes[id].log.Stats().PlacedBytes > before
}

// restartAll cuts the power of all nodes.
func (g *trio) restartAll() {
	disks := map[ident.NodeID]*vfs.MemFS{}
	for id, n := range g.nodes {
		disks[id] = n.kill(g.net)
	}
	for id, disk := range disks {
		g.nodes[id] = boot(g.t, g.net, id, disk)
	}
}

// stallFollower stops the data loop of node 3 before a write of blocks. The node stays connected.
func (g *trio) stallFollower() (release func()) {
	if !g.places(3) {
		g.t.Fatal("node 3 gives no places")
	}
	gate := make(chan struct{})
	g.nodes[3].before.Store(new(func(op testkit.Op) error {
		if op.Kind == "write" && strings.HasSuffix(op.Path, ".seg") {
			<-gate
		}
		return nil
	}))
	g.write(1)
	return sync.OnceFunc(func() { close(gate) })
}

func (n *node) checkpoint() {
	done := make(chan error, 1)
	n.host.Replica(orders).TakeCheckpoint(func(_ ident.Index, err error) { done <- err })
	must(n.t, <-done)
}

func (n *node) hasFirstSegment() bool {
	dir := n.partition().sm.view.Load().dir
	_, err := n.fs.Stat(path.Join(dir, segment.FileName(0)))
	return err == nil
}

// TestRuleO2RefusedBatch: a duplicate is in flight before new batches, which therefore lie too far behind.
func TestRuleO2RefusedBatch(t *testing.T) {
	inTrio(t, func(g *trio) {
		g.write(3)
		answers := make(chan AppendResult, 4)
		for _, seq := range []int32{g.sent - 2, g.sent, g.sent + 2, g.sent + 4} {
			g.nodes[1].partition().Append(g.batch(seq), AppendOptions{Acks: -1}, func(r AppendResult) { answers <- r })
		}
		began := time.Now()
		testkit.WantErr(g.t, (<-answers).Err, ErrDuplicateSequence)
		must(g.t, errors.Join((<-answers).Err, (<-answers).Err, (<-answers).Err))
		g.sent += 6
		if took := time.Since(began); took >= time.Second {
			g.t.Errorf("apply has waited for %v", took)
		}
		g.agree()
		for id, n := range g.nodes {
			if s := n.log.Stats(); s.MisplacedBytes == 0 || s.MisplacedBytes == s.PlacedBytes {
				g.t.Errorf("node %d: %d of %d placed bytes were written again", id, s.MisplacedBytes, s.PlacedBytes)
			}
		}
		if g.places(1) {
			g.t.Error("there is no pause after a wrong forecast")
		}
		time.Sleep(time.Second)
		if !g.places(1) || !g.places(2) {
			g.t.Error("the pause does not end")
		}
		g.restartAll()
		g.write(1)
		g.agree()
	})
}

// dropFirstSegment has retention drop the first segment while node 3 needs entries that refer to it.
func (g *trio) dropFirstSegment() {
	leader := g.nodes[1].partition()
	must(g.t, leader.SetConfig(g.t.Context(), Config{SegmentBytes: 64 << 10}))
	g.write(8)
	must(g.t, leader.SetLogStart(g.t.Context(), int64(g.sent)-2))
	g.nodes[1].checkpoint()
	time.Sleep(3 * time.Second)
	if !g.nodes[1].hasFirstSegment() {
		g.t.Fatal("the leader has removed a file to which its log refers")
	}
}

// TestRuleO2DroppedSegment: the file stays for a follower that needs its entries, and then goes.
func TestRuleO2DroppedSegment(t *testing.T) {
	inTrio(t, func(g *trio) {
		release := g.stallFollower()
		defer release()
		g.dropFirstSegment()
		release()
		eventually(g.t, "the file is removed", func() bool { return !g.nodes[1].hasFirstSegment() })
		if n := g.nodes[3].host.Replica(orders).Status().SnapshotsInstalled; n > 0 {
			g.t.Errorf("the follower has needed %d snapshots", n)
		}
	})
}

// TestRuleO14FullDiskHoldsNoLog: a follower that lags keeps no dropped file on a disk that is short of space.
func TestRuleO14FullDiskHoldsNoLog(t *testing.T) {
	inTrio(t, func(g *trio) {
		defer g.stallFollower()()
		g.dropFirstSegment()
		g.nodes[1].short.Store(true)
		eventually(g.t, "the file is removed", func() bool { return !g.nodes[1].hasFirstSegment() })
	})
}

// TestFullDiskAfterTheForecast: the blocks find no room, and then apply finds none. The replica is not corrupt.
func TestFullDiskAfterTheForecast(t *testing.T) {
	inTrio(t, func(g *trio) {
		g.write(10)
		n := g.nodes[3]
		n.crowded.Store(true)
		n.before.Store(new(func(op testkit.Op) error {
			if op.Kind == "write" && strings.HasSuffix(op.Path, ".seg") {
				return syscall.ENOSPC
			}
			return nil
		}))
		if g.places(3) || n.partition().HighWatermark() > int64(g.sent)-20 {
			g.t.Fatal("the full disk has taken batches")
		}
		n.before.Store(nil)
		if !g.places(3) {
			g.t.Error("no places behind the entries that wait")
		}
		n.crowded.Store(false)
		g.agree()
		g.restartAll()
		g.write(1)
		g.agree()
	})
}

// TestRuleO13TransferWaitsForBlocks: a follower hashes its files only when no blocks are on their way to them.
func TestRuleO13TransferWaitsForBlocks(t *testing.T) {
	inTrio(t, func(g *trio) {
		n := g.nodes[3]
		release := g.stallFollower()
		defer release()
		g.net.Isolate(3)
		g.write(120)
		time.Sleep(2 * time.Second)
		g.net.HealAll()
		status := n.host.Replica(orders).Status
		eventually(g.t, "an offer", func() bool { return status().State == raftgroup.StateReceiving })
		time.Sleep(time.Second)
		if names := testkit.Must(n.fs.List("/data/replicas/aa-0.13")); len(names) > 1 {
			g.t.Fatalf("the transfer has begun: %v", names)
		}
		release()
		g.agree()
		time.Sleep(2 * time.Second)
		if status().SnapshotsInstalled != 1 || !g.places(3) {
			g.t.Errorf("no places in the new generation: %+v", status())
		}
		g.restartAll()
		g.write(1)
		g.agree()
	})
}

// TestRuleO13TwoReplicasOnANode: the successor of a replica may link its last file, and both append to it.
func TestRuleO13TwoReplicasOnANode(t *testing.T) {
	inTrio(t, func(g *trio) {
		host := g.nodes[3].host
		must(g.t, host.Create([]raftgroup.Spec{{Group: orders, Replica: 23, Name: "orders-0", Key: "aa-0"}}))
		if g.places(3) {
			g.t.Error("the old replica gives places beside its successor")
		}
		must(g.t, host.Remove(23))
		if !g.places(3) {
			g.t.Errorf("a replica that is alone again gives no places: %+v", host.Replica(orders).Status())
		}
	})
}

// TestFailedSyncOfBlocksHalts: the replica stores the later entries whole, and after a restart it has all records.
func TestFailedSyncOfBlocksHalts(t *testing.T) {
	inTrio(t, func(g *trio) {
		g.write(3)
		n := g.nodes[3]
		n.mayHalt.Store(true)
		n.before.Store(new(func(op testkit.Op) error {
			if op.Kind == "sync" && strings.HasSuffix(op.Path, ".seg") {
				return syscall.EIO
			}
			return nil
		}))
		g.write(3)
		eventually(g.t, "the replica halts with all entries", func() bool {
			s := n.host.Replica(orders).Status()
			return s.State == raftgroup.StateHalted && s.LastIndex == g.nodes[1].host.Replica(orders).Status().LastIndex
		})
		if _, err := n.fs.Stat("/data/replicas/aa-0.13/g1.unsynced"); err != nil {
			g.t.Errorf("a successor could link the files: %v", err)
		}
		g.restartAll()
		g.write(1)
		g.agree()
	})
}

// The batches of a source get places, too: behind gaps and markers, and after an entry that apply refuses.
func TestPlacesInAMirror(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, nodes, stop := startGroup(t, mirrorTerm)
		defer stop()
		g := &trio{t: t, net: net, nodes: nodes}
		g.leadAtNode1()
		p := nodes[1].partition()
		must(t, p.BeginMirror(t.Context()))
		large := func(from int64) Fetched {
			aborted := foreign{base: from + 1, next: from + 2, producer: 7, txn: true}
			f := answer(from, 0, aborted, marker(from+2, 7, "abort"))
			b := largeBatch(uint64(from), time.Now().UnixMilli(), -1, 0, false)
			record.Stamp(b, from+3, 0)
			f.Batches = append(f.Batches, b...)
			return f
		}
		follow := func(n int) {
			for range n {
				must(t, copyOf(p, large(int64(g.sent))))
				g.sent += 5
				synctest.Wait()
			}
		}
		follow(1)
		time.Sleep(2 * time.Second)
		follow(10)
		for id, n := range nodes {
			if s := n.log.Stats(); s.PlacedBytes == 0 || s.MisplacedBytes > 0 {
				t.Errorf("node %d: %d of %d placed bytes were written again", id, s.MisplacedBytes, s.PlacedBytes)
			}
		}
		wantErr(t, "an entry behind a lost one", copyOf(p, large(int64(g.sent+5))), ErrMirrorEnd)
		if nodes[1].log.Stats().MisplacedBytes == 0 {
			t.Error("the refused batch keeps its place") // rule O2
		}
		follow(3)
		want := testkit.Must(p.Digest(t.Context(), -1, -1))
		g.restartAll()
		for _, n := range nodes {
			eventually(t, "equal records", func() bool {
				d, _ := n.partition().Digest(t.Context(), -1, -1)
				return d == want
			})
			must(t, n.partition().Scrub(t.Context(), nil))
		}
	})
}

// TestRunsInAMirror: the batches of a source share their writes, and keep their offsets and epochs.
func TestRunsInAMirror(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, nodes, stop := startGroup(t, mirrorTerm)
		defer stop()
		g := &trio{t: t, net: net, nodes: nodes}
		g.leadAtNode1()
		p := nodes[1].partition()
		must(t, p.BeginMirror(t.Context()))
		var want []byte
		for from := int64(0); nodes[1].log.Stats().PlacedBytes%vfs.BlockBytes == 0; time.Sleep(time.Second) {
			if from > 2000 {
				t.Fatal("the raftlog refers to no shared block")
			}
			var answers []Fetched
			for range 16 {
				b := largeBatch(uint64(from), time.Now().UnixMilli(), -1, 0, false)
				record.Stamp(b, from, 1)
				answers = append(answers, Fetched{From: from, Batches: b})
				want = append(want, b...)
				from += 2
			}
			for _, f := range answers {
				testkit.Must(p.Mirror(f, func(error) {}))
			}
		}
		if again := nodes[1].log.Stats().MisplacedBytes; again > 0 {
			t.Errorf("%d bytes were written again", again)
		}
		g.restartAll()
		for _, n := range nodes {
			eventually(t, "the batches of the source", func() bool {
				v := n.partition().sm.view.Load()
				got, err := v.log.Read(segment.Query{Limit: v.next, MaxBytes: len(want)})
				return err == nil && bytes.Equal(got.Data, want)
			})
		}
	})
}
