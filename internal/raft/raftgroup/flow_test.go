package raftgroup

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
)

const (
	flowGroups = 6
	flowEntry  = 16 << 10
	flowShare  = 128 << 10
)

// valve blocks its callers while it is shut, and delays them otherwise.
type valve struct {
	shut  atomic.Bool
	delay atomic.Int64
}

func (v *valve) pass() {
	time.Sleep(time.Duration(v.delay.Load()))
	for v.shut.Load() {
		time.Sleep(10 * time.Millisecond)
	}
}

// flowCluster has three nodes with little memory. Node 1 leads all groups. The group flowGroups has Priority.
type flowCluster struct {
	*cluster
	disks, applies [4]valve // by node
	// arrived counts the bytes of entries that have reached node 3.
	arrived atomic.Int64
}

type valvedMachine struct {
	StateMachine
	valve *valve
}

func (m valvedMachine) Apply(es []Entry) ([]Result, error) {
	m.valve.pass()
	return m.StateMachine.Apply(es)
}

func inFlowCluster(t *testing.T, test func(c *flowCluster)) {
	t.Helper()
	c := &flowCluster{}
	inCluster(t, 3, func(plain *cluster) {
		c.cluster = plain
		c.tune = c.tuneNode
	}, func(*cluster) {
		defer c.openValves()
		for g := range flowGroups + 1 {
			c.addGroup(g)
		}
		c.awaitEqual()
		c.nodes[3].setTap(func(_ transport.PeerInfo, frame []byte) {
			// The node checks the frame.
			_, _ = raftwire.Decode(frame, func(it raftwire.Item) { c.arrived.Add(int64(it.EntryBytes)) })
		})
		test(c)
		c.openValves()
		c.awaitEqual()
		for _, nd := range c.nodes {
			c.eventually("all memory is given back", func() bool {
				use := nd.host.MemoryUse()
				use.Sent = 0 // nobody asks about the last bytes
				return use == MemoryUse{}
			})
		}
	})
}

func (c *flowCluster) tuneNode(o *Options) {
	o.Memory = Memory{Proposed: flowShare, Received: flowShare, Sent: flowShare, Applying: flowShare}
	disk := testkit.Watch(vfs.NewCrashableMem(), func(op testkit.Op) error {
		if op.Kind == testkit.OpWriteAt {
			c.disks[o.Node].pass()
		}
		return nil
	})
	l, err := raftlog.Open(raftlog.Options{
		FS: disk, Dir: "/slow", DirectoryID: o.DirectoryID, Create: true, FileBytes: 1 << 20, MaxBytes: 64 << 20,
		CacheBytes: flowShare, Logger: c.log,
	})
	must(c.t, err)
	must(c.t, o.Log.Close())
	o.Log = l
	c.nodes[o.Node].log = l
}

func (c *flowCluster) addGroup(g int) {
	ms := members(3)
	for i := range ms {
		ms[i].Replica += ident.ReplicaID(100 * (g + 1))
	}
	for _, m := range ms {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			return valvedMachine{sm, &c.applies[m.Node]}, err
		}
		s := specFor(m, ms)
		s.Group = ident.RaftGroupID(100 + g)
		s.Key = fmt.Sprintf("k%d-0", g)
		s.Priority = g == flowGroups
		must(c.t, c.nodes[m.Node].host.Create([]Spec{s}))
		c.nodes[m.Node].release(s.Group)
	}
	c.eventually("node 1 leads", func() bool {
		c.on(2, g).TransferLeadership(ms[0].Replica)
		c.on(3, g).TransferLeadership(ms[0].Replica)
		return c.on(1, g).IsLeader()
	})
}

func (c *flowCluster) on(n ident.NodeID, g int) *Replica {
	return c.nodes[n].host.Replica(ident.RaftGroupID(100 + g))
}

func (c *flowCluster) openValves() {
	for n := range c.disks {
		c.disks[n].shut.Store(false)
		c.applies[n].shut.Store(false)
	}
}

func (c *flowCluster) awaitEqual() {
	c.t.Helper()
	for g := range flowGroups + 1 {
		for n := range c.nodes {
			c.eventually("applied", func() bool { return c.on(n, g).applied.Load() == c.on(1, g).lastIndex.Load() })
		}
	}
}

func (c *flowCluster) begin(g, size int) waiter {
	data := make([]byte, size)
	copy(data, "k=")
	w := make(waiter, 1)
	c.on(1, g).Propose(data, ProposeOptions{Deadline: time.Now().Add(5 * time.Second)}, w)
	return w
}

// fill commits entries in so many groups, and returns their bytes.
func (c *flowCluster) fill(groups, each int) int64 {
	c.t.Helper()
	for i := range groups * each {
		must(c.t, (<-c.begin(i%groups, flowEntry)).err)
	}
	return int64(groups * each * flowEntry)
}

func TestSlowFollowerGetsEachEntryOnce(t *testing.T) {
	for _, groups := range []int{1, flowGroups} {
		inFlowCluster(t, func(c *flowCluster) {
			c.disks[3].delay.Store(int64(200 * time.Millisecond))
			began := time.Now()
			bytes := c.fill(groups, 120/groups)
			if took := time.Since(began); took > time.Second {
				t.Errorf("the majority took %v", took)
			}
			c.awaitEqual()
			if got := c.arrived.Load(); got != bytes {
				t.Errorf("%d groups: %d bytes were sent for entries of %d bytes", groups, got, bytes)
			}
		})
	}
}

func TestHangingDiskIsSentLittle(t *testing.T) {
	inFlowCluster(t, func(c *flowCluster) {
		c.disks[3].shut.Store(true)
		// The last message may exceed the room. So the room is used up while each message has only one entry.
		c.fill(flowGroups, 1)
		time.Sleep(time.Second)
		c.fill(flowGroups, 20)
		time.Sleep(5 * time.Second)
		if got := c.arrived.Load(); got > flowShare {
			t.Errorf("%d bytes were sent to a node with room for %d", got, flowShare)
		}
		if n := c.nodes[1].host.MemoryUse().HeldFollowers; n != flowGroups {
			t.Errorf("%d followers are held", n)
		}
	})
}

func TestTurnAcknowledgesNothing(t *testing.T) {
	inFlowCluster(t, func(c *flowCluster) {
		c.disks[2].shut.Store(true)
		c.disks[3].shut.Store(true)
		r := c.on(1, 0)
		before := r.commitIndex.Load()
		for range 10 {
			c.begin(0, flowEntry)
			time.Sleep(20 * time.Millisecond)
		}
		arrived := c.arrived.Load()
		c.nodes[3].host.flow.Release(0, flowShare) // as if other groups had made room
		time.Sleep(300 * time.Millisecond)
		c.nodes[3].host.flow.Reserve(0, flowShare)
		if got := r.commitIndex.Load(); got != before || c.arrived.Load() == arrived {
			t.Errorf("the turn sent %d bytes, and committed %d entries", c.arrived.Load()-arrived, got-before)
		}
	})
}

// The leader still has credit from the time before the follower became full.
func TestFullFollowerDropsEntries(t *testing.T) {
	inFlowCluster(t, func(c *flowCluster) {
		const others = 2 * flowShare
		c.nodes[3].host.flow.Reserve(0, others)
		defer c.nodes[3].host.flow.Release(0, others)

		c.disks[3].shut.Store(true)
		c.fill(flowGroups, 20)
		time.Sleep(2 * time.Second)
		held, arrived := c.nodes[3].host.MemoryUse().Received-others, c.arrived.Load()
		if arrived < flowEntry || held >= flowEntry {
			t.Errorf("%d bytes have arrived without room, and %d are held", arrived, held)
		}
	})
}

func TestLostFramesLoseNoRoom(t *testing.T) {
	inFlowCluster(t, func(c *flowCluster) {
		for _, nd := range c.nodes {
			var n atomic.Int64
			nd.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
				return (it.EntryBytes > 0 || it.Code >= raftwire.CreditRequest) && n.Add(1)%7 == 0
			})
		}
		c.disks[3].delay.Store(int64(50 * time.Millisecond))
		c.fill(flowGroups, 20)
	})
}

func TestEntryLargerThanAllSharesPasses(t *testing.T) {
	inFlowCluster(t, func(c *flowCluster) {
		for _, w := range []waiter{c.begin(0, 3<<20), c.begin(1, 3<<20), c.begin(0, flowEntry)} {
			must(c.t, (<-w).err)
		}
	})
}

func TestElectionsAndMetadataNeedNoRoom(t *testing.T) {
	inFlowCluster(t, func(c *flowCluster) {
		c.fill(1, 1)
		for _, nd := range c.nodes {
			nd.host.flow.Reserve(0, 2*flowShare)
			defer nd.host.flow.Release(0, 2*flowShare)
			nd.host.flow.AddApplying(flowShare)
			defer nd.host.flow.AddApplying(-flowShare)
		}
		for range 10 {
			c.begin(0, flowEntry)
			time.Sleep(50 * time.Millisecond)
		}
		if n := c.nodes[1].host.MemoryUse().HeldFollowers; n != 2 {
			t.Errorf("%d followers are held", n)
		}
		must(c.t, (<-c.begin(flowGroups, flowEntry)).err)
		r := c.on(1, 1)
		before := r.applied.Load()
		r.NextTerm()
		c.eventually("it serves in a new term", func() bool { return r.applied.Load() > before && r.IsLeader() })
	})
}

func TestUnappliedEntriesStayInTheLog(t *testing.T) {
	inFlowCluster(t, func(c *flowCluster) {
		c.applies[3].shut.Store(true)
		c.fill(flowGroups, 20)
		time.Sleep(2 * time.Second)
		if got := c.nodes[3].host.MemoryUse().Applying; got > flowShare+2*20*flowEntry { // one read of each worker
			t.Errorf("%d bytes wait to be applied, with room for %d", got, flowShare)
		}
	})
}

func TestProposalsCountAfterTheirTimeout(t *testing.T) {
	inFlowCluster(t, func(c *flowCluster) {
		c.disks[1].shut.Store(true)
		h := c.nodes[1].host
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		defer cancel()
		n := 0
		for ; n < 100 && h.AwaitAdmission(ctx) == nil; n++ {
			c.begin(n%flowGroups, flowEntry)
		}
		if n != flowShare/flowEntry {
			t.Errorf("%d entries were proposed", n)
		}
		c.openValves()
		must(c.t, h.AwaitAdmission(c.t.Context()))
	})
}

func TestGroupIsLightWhileAllProposalsAre(t *testing.T) {
	inFlowCluster(t, func(c *flowCluster) {
		for i, step := range []struct {
			pause       time.Duration
			size        int
			light, want bool
		}{
			{0, 100, true, true},
			{0, 10, false, true},
			{0, 100, false, false},
			{0, 100, true, false},
			{heavyFor, 100, true, true},
		} {
			time.Sleep(step.pause)
			w := make(waiter, 1)
			c.on(1, 0).Propose(append([]byte("k="), make([]byte, step.size)...), ProposeOptions{Light: step.light}, w)
			must(t, (<-w).err)
			time.Sleep(50 * time.Millisecond)
			for n := range c.nodes {
				if got := c.on(n, 0).toRaft.light.Load(); got != step.want {
					t.Errorf("step %d: light on node %d: %v", i, n, got)
				}
			}
		}
	})
}
