package raftgroup

import (
	"context"
	"errors"
	"path"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/repairstate"
)

var errFlipped = errors.New("a flipped bit")

// repairsEndWith makes each repair return this error.
func repairsEndWith(err error) func(*cluster) {
	return func(c *cluster) {
		c.tune = func(o *Options) {
			o.Repair = func(context.Context, *Replica, bool) (int, error) { return 0, err }
		}
	}
}

func (nd *node) wantsReplacement() bool {
	nd.ev.mu.Lock()
	defer nd.ev.mu.Unlock()
	return len(nd.ev.replace) > 0
}

// Rule 35: the intact voter gets the leadership at the first attempt, and keeps it. When it is corrupt too, it stays.
func TestCorruptVoterIsNoSuccessor(t *testing.T) {
	inCluster(t, 3, repairsEndWith(replicastate.ErrNoIntactCopy), func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		first, next := c.leader(), c.follower() // the lowest id: with equal logs it is the first candidate
		term := first.replica().Status().Term
		next.replica().ReportCorruption(errFlipped)
		time.Sleep(2 * slowInterval)
		first.replica().ReportCorruption(errFlipped)
		time.Sleep(3 * repairstate.RequestInterval)
		intact := c.leader()
		intact.replica().ReportCorruption(errFlipped)
		time.Sleep(3 * repairstate.RequestInterval)
		if st := intact.replica().Status(); intact == first || intact == next || !st.Serving || st.Term != term+1 {
			t.Errorf("node %d leads, %d terms later", c.leader().id, st.Term-term)
		}
		c.fill("k", 10, 20)
		for _, nd := range c.nodes {
			if nd.wantsReplacement() || nd.replica().Status().Causes != replicastate.CauseNoIntactCopy {
				t.Errorf("node %d gives up its copy, or has the reason %q", nd.id, nd.replica().Status().Reason)
			}
		}
	})
}

// Rule 35: a replica whose repair fails is replaced, but not the last one that can lead.
func TestFailedRepair(t *testing.T) {
	inCluster(t, 3, repairsEndWith(syscall.EIO), func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		for _, nd := range c.nodes {
			must(t, nd.replica().dir.Anchor()) // as with files
		}
		for range c.nodes {
			c.leader().replica().ReportCorruption(errFlipped)
			time.Sleep(3 * repairstate.RequestInterval)
		}
		for _, nd := range c.nodes {
			if nd.wantsReplacement() == (nd == c.leader()) {
				t.Errorf("node %d leads; node %d wants a replacement: %v", c.leader().id, nd.id, nd.wantsReplacement())
			}
			dir := checkpoint.GenDir(nd.replica().dir.Path(), firstGeneration)
			if _, err := nd.fs.Stat(dir + checkpoint.UnsyncedSuffix); err != nil {
				t.Errorf("a successor on node %d may link the files (rule 13): %v", nd.id, err)
			}
		}
		c.fill("k", 10, 20)
	})
}

// Corruption that no repair finds does not start repairs for ever.
func TestRepairsThatFindNothing(t *testing.T) {
	inCluster(t, 3, repairsEndWith(nil), func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		hurt := c.follower()
		for i := range repairstate.MaxEmptyAttempts + 1 {
			hurt.replica().ReportCorruption(errFlipped)
			time.Sleep(slowInterval)
			if hurt.wantsReplacement() != (i == repairstate.MaxEmptyAttempts) {
				t.Errorf("report %d: wants a replacement: %v", i+1, hurt.wantsReplacement())
			}
		}
	})
}

// repairCall is a call of a RepairFunc. It returns the error that it is sent.
type repairCall struct {
	onlyKnown bool
	end       chan error
}

// steeredRepairs hands each call of the RepairFunc to the test.
func steeredRepairs(calls chan repairCall) func(*cluster) {
	return func(c *cluster) {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			return rotten{sm, fs, new(atomic.Pointer[vfs.FS])}, err
		}
		c.tune = func(o *Options) {
			o.Policy = Policy{ThresholdEntries: 20, KeepEntries: 2}
			o.Repair = func(ctx context.Context, _ *Replica, onlyKnown bool) (int, error) {
				call := repairCall{onlyKnown, make(chan error)}
				select {
				case calls <- call:
				case <-ctx.Done():
				}
				select {
				case err := <-call.end:
					return 1, err
				case <-ctx.Done():
					return 0, ctx.Err()
				}
			}
		}
	}
}

func (nd *node) hasRepairMark() bool {
	synctest.Wait()
	_, err := nd.fs.Stat(path.Join(nd.replica().dir.LivePath(), repairMark))
	return err == nil
}

// Each source of a report reaches the state machine while corruption is known (invariant I1 of package repairstate).
func TestSecondCorruptionIsSearchedFor(t *testing.T) {
	for what, second := range map[string]func(c *cluster, hurt *node) *node{
		"a read": func(_ *cluster, hurt *node) *node { hurt.replica().ReportCorruption(errFlipped); return hurt },
		"a peer": func(_ *cluster, hurt *node) *node { hurt.replica().Suspect(); return hurt },
		"a snapshot": func(c *cluster, hurt *node) *node {
			c.net.Isolate(hurt.id)
			c.fill("k", 30, 90)
			c.trimmedLeader(60)
			c.net.HealAll()
			c.eventually("installed", func() bool { return hurt.replica().Status().SnapshotsInstalled == 1 })
			return hurt
		},
		"a restart": func(c *cluster, hurt *node) *node { return c.boot(hurt.id, hurt.dirID, hurt.kill(0)) },
	} {
		t.Run(what, func(t *testing.T) {
			var calls chan repairCall
			inCluster(t, 3, func(c *cluster) { calls = make(chan repairCall); steeredRepairs(calls)(c) }, func(c *cluster) {
				c.create(3)
				c.fill("k", 0, 30)
				c.waitIdle()
				hurt := c.follower()
				must(t, hurt.replica().dir.Anchor())
				hurt.replica().ReportCorruption(errFlipped)
				search := <-calls
				time.Sleep(time.Minute)
				search.end <- replicastate.ErrNoIntactCopy
				retry := <-calls
				if search.onlyKnown || !retry.onlyKnown {
					t.Fatalf("calls: %+v, %+v", search, retry)
				}

				after := second(c, hurt)
				if synctest.Wait(); after == hurt {
					retry.end <- nil
				}
				if !after.hasRepairMark() || !after.replica().Status().Flaws.Any(replicastate.Corrupt) {
					t.Fatalf("marked: %v; status: %+v", after.hasRepairMark(), after.replica().Status())
				}
				search = <-calls
				search.end <- nil
				if marked := after.hasRepairMark(); search.onlyKnown || marked || after.replica().Status().Reason != "" {
					t.Errorf("marked: %v, after %+v; status: %+v", marked, search, after.replica().Status())
				}
			})
		})
	}
}
