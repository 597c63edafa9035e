package raftgroup

import (
	"strings"
	"testing"
	"time"

	"chronik/internal/base/vfs"
)

// The main case: a node was away for longer than the log reaches back, and returns with its disk.
func TestRejoinWithDiskThroughSnapshot(t *testing.T) {
	inCluster(t, 3, smallSteps, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 50)
		f := c.follower()
		id, dirID := f.id, f.dirID
		disk := f.kill(0)
		c.fill("k", 50, 150)
		l := c.trimmedLeader(100)
		back := c.boot(id, dirID, disk)
		c.converge(150)
		st := back.replica().Status()
		if st.SnapshotsInstalled != 1 {
			t.Fatalf("%d snapshots installed, want 1", st.SnapshotsInstalled)
		}
		if st.FirstIndex != st.CheckpointIndex+1 {
			t.Fatalf("first index %d, snapshot index %d", st.FirstIndex, st.CheckpointIndex)
		}
		if st.EntriesReplayed > 60 {
			t.Fatalf("%d entries replayed", st.EntriesReplayed)
		}
		for _, want := range []string{"Received", "Installing", "Successfully installed"} {
			if !strings.Contains(c.logText.String(), want+" snapshot for orders-0") {
				t.Fatalf("no log line %q", want)
			}
		}
		c.fill("k", 150, 160)
		c.converge(160)
		// The pin ends, the staging is gone, one generation is left.
		time.Sleep(5 * time.Second)
		if n := l.srv.Stats().Pins; n != 0 {
			t.Fatalf("%d pins left", n)
		}
		names, err := back.fs.List("/data/replicas/" + ReplicaDir("", back.replica().Spec()))
		must(t, err)
		if len(names) != 1 || names[0] != "g2" {
			t.Fatalf("generations left: %v", names)
		}
		// And the installed generation survives a power cut.
		disk = back.kill(0)
		c.fill("k", 160, 165)
		c.boot(id, dirID, disk)
		c.converge(165)
	})
}

// A wiped disk comes back under a fresh replica id: learner, snapshot, one joint change.
func TestRejoinWipedThroughFreshReplica(t *testing.T) {
	inCluster(t, 3, smallSteps, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 60)
		f := c.follower()
		old := f.replica().ID()
		id := f.id
		f.kill(0)
		c.fill("k", 60, 80)
		dirID := dirIDOf(id, 1)
		nd := c.boot(id, dirID, vfs.NewCrashableMem())
		fresh := Member{Replica: 99, Node: id, DirectoryID: dirID}
		must(t, nd.host.Create([]Spec{specFor(fresh, nil)}))
		nd.release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 5, ProposeOptions{}, w) })
		c.converge(80)
		if got := nd.replica().Status().Role; got != RoleLearner {
			t.Fatalf("role %v before the swap", got)
		}
		c.change(func(l *Replica, w Waiter) { l.ReplaceVoter(fresh, old, 5, ProposeOptions{}, w) })
		c.eventually("the joint configuration is left", func() bool {
			st := c.leader().replica().Status()
			return len(st.Members) == 3 && nd.replica().Status().Role == RoleFollower
		})
		// The newcomer counts now: with the other follower away, writes go on.
		for _, o := range c.nodes {
			if o.id != id && o != c.leader() {
				o.kill(0)
				break
			}
		}
		c.put("after", "1")
	})
}

// Rule 14: a checkpoint from before a membership change is not offered.
func TestRule14SnapshotHoldsTheNewcomer(t *testing.T) {
	inCluster(t, 4, smallSteps, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 45)
		l := c.leader()
		c.eventually("trimmed", func() bool { return l.replica().Status().FirstIndex > 10 })
		before := l.replica().Status().CheckpointIndex
		fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
		must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
		c.nodes[4].release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 1, ProposeOptions{}, w) })
		c.eventually("the learner has it all", func() bool { return c.nodes[4].sm().Len() == 45 })
		st := c.nodes[4].replica().Status()
		if st.FirstIndex-1 <= before || st.SnapshotsInstalled != 1 {
			t.Fatalf("installed %d snapshots, at %d; the one from before the change was at %d", st.SnapshotsInstalled,
				st.FirstIndex-1, before)
		}
	})
}
