package raftgroup

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

const firstLogFile = "/data/raftlog/00000001.log"

// logNow returns a function that takes from a disk all that the node's Raft log gets from now on.
func (nd *node) logNow() func(*vfs.MemFS) *vfs.MemFS {
	time.Sleep(time.Second)
	old := testkit.Must(vfs.ReadFile(nd.fs, firstLogFile, 1<<20))
	return func(disk *vfs.MemFS) *vfs.MemFS {
		must(nd.c.t, vfs.WriteFileSync(disk, firstLogFile, old))
		return disk
	}
}

// crash ends a node when its progress is durable.
func (nd *node) crash() *vfs.MemFS {
	time.Sleep(time.Second)
	return nd.kill(0)
}

func (c *cluster) bootAgain(nd *node, disk *vfs.MemFS) *node { return c.boot(nd.id, nd.dirID, disk) }

func (c *cluster) wantNoLeader() {
	c.t.Helper()
	for range 300 {
		time.Sleep(100 * time.Millisecond)
		if nd := c.leads(); nd != nil {
			c.t.Fatalf("node %d leads", nd.id)
		}
	}
}

func (c *cluster) wantAllSure() {
	c.t.Helper()
	for _, nd := range c.nodes {
		c.eventually("a sure replica", func() bool { return !nd.replica().Status().Unsure })
		if err := nd.ev.quarantine(nd.replica().ID()); err != nil {
			c.t.Errorf("node %d: %v", nd.id, err)
		}
	}
}

func countLosses(n *atomic.Int32) func(*cluster) {
	return func(c *cluster) {
		c.tune = func(o *Options) { o.OnUnsureMajority = func(_ Spec, noted func()) { n.Add(1); noted() } }
	}
}

// Rule Y6, with a lost vote and without. The doubt outlives a restart, although the log has grown by then.
func TestUnsureReplicaAndStaleOneElectNobody(t *testing.T) {
	for _, losesVote := range []bool{false, true} {
		var losses atomic.Int32
		inCluster(t, 3, countLosses(&losses), func(c *cluster) {
			c.create(3)
			c.put("early", "1")
			stale, unsure := c.leader(), c.follower()
			intact := c.nodes[6-stale.id-unsure.id]
			if !losesVote {
				stale, intact = intact, stale
			}
			loseEnd := unsure.logNow()
			staleDisk := stale.crash()
			c.fill("late", 0, 20)
			intactDisk := intact.crash()

			unsure = c.bootAgain(unsure, loseEnd(unsure.crash()))
			c.bootAgain(stale, staleDisk)
			c.wantNoLeader()
			for range 50 {
				unsure.log.PutNode(nil, nil)
			}
			unsure = c.bootAgain(unsure, unsure.crash())
			c.wantNoLeader()
			if !unsure.replica().Status().Unsure {
				t.Error("the status is sure")
			}

			intact = c.bootAgain(intact, intactDisk)
			c.converge(21)
			c.wantAllSure()
			intact.crash()
			c.put("without the intact one", "1")
			if losses.Load() != 0 {
				t.Error("a loss was reported")
			}
		})
	}
}

// Rule Y5: the leader remembers entries of the follower, and the follower's checkpoint is ahead of its log.
func TestUnsureFollowerCatchesUp(t *testing.T) {
	for _, hasCheckpoint := range []bool{false, true} {
		inCluster(t, 3, nil, func(c *cluster) {
			c.create(3)
			c.put("early", "1")
			f := c.follower()
			loseEnd := f.logNow()
			c.fill("late", 0, 20)
			c.converge(21)
			if hasCheckpoint {
				f.stop(context.Background())
			} else {
				f.fs = f.crash()
			}

			term := c.leader().replica().Status().Term
			c.hold = true // in the leader's term, the two would reject each other without an end
			f = c.bootAgain(f, loseEnd(f.fs))
			if got := f.replica().Status().Term; got <= term {
				t.Fatalf("it begins in term %d, in which it may have voted", got)
			}
			c.hold = false
			startAll(f.host)
			if got := f.replica().Status().AppliedIndex; (got > 20) != hasCheckpoint {
				t.Fatalf("it begins at %d", got)
			}
			c.put("last", "1")
			c.converge(22)
			c.wantAllSure()
		})
	}
}

// Rules Y6 and Y7. Node 1 has the longest log in each case.
func TestUnsureVotersGoOnWithTheBestLog(t *testing.T) {
	for _, tc := range []struct {
		voters  int
		unsure  []ident.NodeID
		keys    int
		mayLose bool
	}{
		{voters: 1, unsure: []ident.NodeID{1}, keys: 1, mayLose: true},
		{voters: 2, unsure: []ident.NodeID{2}, keys: 3},
		{voters: 3, unsure: []ident.NodeID{2, 3}, keys: 3, mayLose: true},
		{voters: 3, unsure: []ident.NodeID{1, 2, 3}, keys: 2, mayLose: true},
	} {
		var losses atomic.Int32
		inCluster(t, tc.voters, countLosses(&losses), func(c *cluster) {
			c.create(tc.voters)
			var nodes []*node
			var loseEnds []func(*vfs.MemFS) *vfs.MemFS
			for id := ident.NodeID(tc.voters); id > 0; id-- {
				c.put(map[bool]string{false: "all", true: "only on 1"}[id == 1], "1")
				nodes, loseEnds = append(nodes, c.nodes[id]), append(loseEnds, c.nodes[id].logNow())
			}
			c.put("all", "2")
			c.put("last", "1")
			c.converge(3)

			for i, nd := range nodes {
				nd.fs = nd.crash()
				if slices.Contains(tc.unsure, nd.id) {
					loseEnds[i](nd.fs)
				}
			}
			for _, nd := range nodes {
				c.wantNoLeader()
				c.bootAgain(nd, nd.fs)
			}
			c.leader()
			c.converge(tc.keys)
			c.wantAllSure()
			if (losses.Load() > 0) != tc.mayLose {
				t.Errorf("%+v: %d losses were reported", tc, losses.Load())
			}
		})
	}
}

// Rule Y7.
func TestUnsureMajorityWaitsForItsNote(t *testing.T) {
	var isNoted atomic.Bool
	inCluster(t, 1, func(c *cluster) {
		c.tune = func(o *Options) {
			o.OnUnsureMajority = func(_ Spec, noted func()) {
				if isNoted.Load() {
					noted()
				}
			}
		}
	}, func(c *cluster) {
		c.create(1)
		nd := c.leader()
		loseEnd := nd.logNow()
		c.put("a", "1")
		c.bootAgain(nd, loseEnd(nd.crash()))
		c.wantNoLeader()
		isNoted.Store(true)
		c.put("b", "1")
	})
}

// A replica that is created after the loss is like any other.
func TestNewReplicaOfAnUnsureNodeIsSure(t *testing.T) {
	inCluster(t, 1, nil, func(c *cluster) {
		c.create(1)
		nd := c.leader()
		loseEnd := nd.logNow()
		c.put("a", "1")
		nd = c.bootAgain(nd, loseEnd(nd.crash()))

		m := Member{Replica: 50, Node: 1, DirectoryID: nd.dirID}
		spec := specFor(m, []Member{m})
		spec.Group, spec.Key = testGroup+1, "bb-0"
		must(t, nd.host.Create([]Spec{spec}))
		if s := nd.host.ByID(50).Status(); s.Unsure || s.Term != 1 {
			t.Errorf("%+v", s)
		}
	})
}
