package raftgroup

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// Salvaged describes a salvaged replica: the checkpoint's index, the commit index, the last
// entry, and why entries were left out.
type Salvaged struct {
	From, Commit, Last ident.Index
	Cut                error
}

// Salvage makes a group of one replica from the test group's remains on a disk, on the same disk. Package
// salvage imports this one, so a test of the external test package sets it.
var Salvage func(t *testing.T, fs *vfs.MemFS, old, fresh ident.DirectoryID) Salvaged

// TestSalvage: of three disks only one follower's is left. Its replica becomes a group of its own with every
// acknowledged entry, also one that this disk does not know as committed. Its term lies above the old ones
// (correctness rule 24), and another replica joins through a snapshot.
func TestSalvage(t *testing.T) {
	for _, threshold := range []uint64{3, 1000} { // with a checkpoint and without
		t.Run(fmt.Sprint("threshold ", threshold), func(t *testing.T) {
			inCluster(t, 3, func(c *cluster) {
				c.tune = func(o *Options) { o.Policy.ThresholdEntries, o.Policy.KeepEntries = threshold, -1 }
			}, func(c *cluster) { testSalvage(c, threshold < 1000) })
		})
	}
}

func testSalvage(c *cluster, checkpoint bool) {
	t := c.t
	c.create(3)
	c.nodes[1].replica().toRaft.raise(flagCampaign)
	c.fill("k", 0, 10)
	c.converge(10)
	c.eventually("node 2 or 3 leads", func() bool {
		if l := c.leads(); l != nil && l.id == 1 {
			l.replica().TransferLeadership(0)
			return false
		}
		return c.leads() != nil
	})
	// Node 1 receives the entry and never learns that it is committed: the commit index comes
	// with the leader's next message, which does not arrive.
	survivor := c.nodes[1]
	var cut atomic.Bool
	survivor.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
		if it.Message != nil && len(it.Message.GetEntries()) > 0 {
			return cut.Swap(true)
		}
		return cut.Load()
	})
	c.put("last", "acknowledged")
	c.eventually("the entry is on node 1", func() bool {
		st := survivor.replica().Status()
		return cut.Load() && st.LastIndex > st.CommitIndex
	})
	time.Sleep(2 * c.nodes[1].host.opt.HeartbeatInterval) // a commit index alone waits for the next batch
	was := survivor.replica().Status()
	disk := survivor.kill(0)
	for _, nd := range c.nodes {
		nd.kill(0)
	}
	fresh := dirIDOf(1, 9)
	m := Salvage(t, disk, dirIDOf(1, 0), fresh)
	if m.Commit != was.CommitIndex || m.Last != was.LastIndex || m.Last <= m.Commit || m.Cut != nil {
		t.Fatalf("found commit %d and last %d (%v), the replica had %d and %d", m.Commit, m.Last, m.Cut,
			was.CommitIndex, was.LastIndex)
	}
	if checkpoint != (m.From > 1) {
		t.Fatalf("continues from %d", m.From)
	}
	nd := c.boot(1, fresh, disk)
	c.eventually("the group of one leads", func() bool { return nd.replica().IsLeader() })
	st := nd.replica().Status()
	if nd.sm().Get("last") != "acknowledged" || nd.sm().Len() != 11 {
		t.Fatalf("%d keys, last %q", nd.sm().Len(), nd.sm().Get("last"))
	}
	if st.Replica != 99 || len(st.Members) != 1 ||
		st.Members[0] != (Member{Replica: 99, Node: 1, DirectoryID: fresh}) ||
		st.Term <= was.Term {
		t.Fatalf("the new group: %+v", st)
	}
	c.put("more", "v")
	two := c.boot(2, dirIDOf(2, 9), vfs.NewCrashableMem())
	must(t, two.host.Create([]Spec{
		{Group: testGroup, Replica: 100, Name: "orders-0", Key: "aa-0", Topic: "orders", CreatedAt: 8},
	}))
	two.release(testGroup)
	w := make(waiter, 1)
	nd.replica().ProposeConfChange(ConfChange{
		Generation: 1, AddLearner: []Member{{Replica: 100, Node: 2, DirectoryID: dirIDOf(2, 9)}},
	}, ProposeOptions{Deadline: time.Now().Add(5 * time.Second)}, w)
	must(t, (<-w).err)
	c.converge(12)
	if got := two.replica().Status().SnapshotsInstalled; got != 1 {
		t.Fatalf("joined with %d snapshots", got)
	}
}
