package raftgroup

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
)

// arrivals counts the messages to a node's replica of the test group.
type arrivals struct{ entries, commits, heartbeats atomic.Int64 }

func (a *arrivals) watch(nd *node) {
	nd.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
		if it.Message == nil {
			return false
		}
		switch it.Message.GetType() { //nolint:exhaustive // the others are not counted
		case pb.MsgApp:
			if len(it.Message.GetEntries()) > 0 {
				a.entries.Add(1)
			} else {
				a.commits.Add(1)
			}
		case pb.MsgHeartbeat:
			a.heartbeats.Add(1)
		}
		return false
	})
}

// While entries follow each other, a follower gets only entries. Soon after the last one it learns the commit index.
func TestBusyGroupSendsEntriesAlone(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		f := c.follower()
		time.Sleep(2 * time.Second) // the first commit of the leadership is sent at once
		var got arrivals
		c.put("wake", "up")
		got.watch(f)
		for i := range 100 {
			c.put(fmt.Sprint("m", i), "v")
			time.Sleep(10 * time.Millisecond)
		}
		if e, n, b := got.entries.Load(), got.commits.Load(), got.heartbeats.Load(); e < 100 || n > 3 || b > 2 {
			t.Errorf("%d appends with entries, %d without, %d heartbeats", e, n, b)
		}
		time.Sleep((liveness.AckValidTicks + 2) * 100 * time.Millisecond)
		st, l := f.replica().Status(), c.leader().replica().Status()
		if st.CommitIndex != l.LastIndex || st.AppliedIndex != l.LastIndex {
			t.Errorf("commit %d, applied %d, the leader's last is %d", st.CommitIndex, st.AppliedIndex, l.LastIndex)
		}
	})
}

// counted counts the applied runs.
type counted struct {
	*MemoryStateMachine
	runs *atomic.Int64
}

func (m counted) Apply(es []Entry) ([]Result, error) {
	m.runs.Add(1)
	return m.MemoryStateMachine.Apply(es)
}

// A follower applies a stream of entries in few runs, and the last of them soon.
func TestFollowersApplyInRuns(t *testing.T) {
	var runs atomic.Int64
	inCluster(t, 3, func(c *cluster) {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			m, _ := sm.(*MemoryStateMachine)
			return counted{m, &runs}, err
		}
	}, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		time.Sleep(2 * time.Second) // the first commit of the leadership is sent at once
		runs.Store(0)
		for i := range 100 {
			c.put(fmt.Sprint("m", i), "v")
			time.Sleep(20 * time.Millisecond)
		}
		// the leader applies each entry by itself, the followers those of five ticks at once
		if n := runs.Load(); n > 100+2*8 {
			t.Errorf("%d runs of 100 entries on three nodes", n)
		}
		time.Sleep((liveness.AckValidTicks + 2) * 100 * time.Millisecond)
		if f, l := c.follower().replica().Status(), c.leader().replica().Status(); f.AppliedIndex != l.LastIndex {
			t.Errorf("applied %d, the leader's last is %d", f.AppliedIndex, l.LastIndex)
		}
	})
}

// Consecutive entries make one run, up to a size. Items without entries keep their place.
func TestJoined(t *testing.T) {
	entry := func(index uint64, size int) applyItem {
		spare := make([]*pb.Entry, 1, 8) // as raft's arrays have
		spare[0] = &pb.Entry{Index: &index, Data: make([]byte, size)}
		return applyItem{entries: spare, responses: []*pb.Message{{Index: &index}}}
	}
	items := []applyItem{
		entry(1, 10), entry(2, 10), entry(3, 10),
		{fn: func(*applySide) {}},
		entry(4, 10),
		entry(5, joinBytes), entry(6, 1), entry(7, joinBytes-1),
		{install: &snaprecv.Snapshot{}},
		entry(8, 1),
	}
	first := items[0].entries
	var got []string
	for _, it := range joined(items) {
		s := ""
		for i, e := range it.entries {
			s += fmt.Sprint(e.GetIndex())
			if it.responses[i].GetIndex() != e.GetIndex() {
				t.Errorf("entry %d with the answer to %d", e.GetIndex(), it.responses[i].GetIndex())
			}
		}
		got = append(got, s)
	}
	if want := []string{"123", "", "4", "5", "67", "", "8"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if first[:2][1] != nil {
		t.Error("raft's array was written to")
	}
}

// Sent entries do not replace heartbeats: a follower whose entries are delayed still hears its leader.
func TestHeldUpEntriesAreNoHeartbeat(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		l, f := c.leader(), c.follower()
		term := l.replica().Status().Term
		var heartbeats atomic.Int64
		f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			if it.Message != nil && it.Message.GetType() == pb.MsgHeartbeat {
				heartbeats.Add(1)
			}
			return it.Message != nil && it.Message.GetType() == pb.MsgApp
		})
		for i := range 80 {
			c.put(fmt.Sprint("m", i), "v")
			time.Sleep(10 * time.Millisecond)
		}
		if n := heartbeats.Load(); n < 4 {
			t.Errorf("%d heartbeats in 8 ticks", n)
		}
		if st := l.replica().Status(); st.Term != term {
			t.Errorf("term %d, was %d", st.Term, term)
		}
	})
}

// A silently lost append is detected, even if no entry follows it.
func TestLostAppendIsFoundOut(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		f := c.follower()
		for round := range 5 {
			var lost atomic.Bool
			f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
				return it.Message != nil && len(it.Message.GetEntries()) > 0 && lost.CompareAndSwap(false, true)
			})
			// With an entry before or after it, and alone.
			for i := range round%3 + 1 {
				c.put(fmt.Sprintf("r%d-%d", round, i), "v")
			}
			start := time.Now()
			c.eventually("the follower has it", func() bool {
				return lost.Load() && f.replica().Status().AppliedIndex == c.leader().replica().Status().LastIndex
			})
			if took := time.Since(start); took > time.Second {
				t.Errorf("round %d: after %v", round, took)
			}
		}
	})
}

// Work on which a client waits does not wait for a tick: a write to all replicas, and a read on a follower that has
// left entries unapplied.
func TestNobodyWaitsForATick(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		l, f := c.leader(), c.follower()
		var writes, reads time.Duration
		const n = 20
		for i := range n {
			start := time.Now()
			must(t, l.propose(fmt.Sprintf("w%d=1", i),
				ProposeOptions{MinReplicas: 3, Deadline: start.Add(5 * time.Second)}).err)
			writes += time.Since(start)
			start = time.Now()
			done := make(chan error, 1)
			f.replica().ReadIndex(time.Time{}, func(_ ident.Index, err error) { done <- err })
			must(t, <-done)
			reads += time.Since(start)
			if f.sm().Get(fmt.Sprintf("w%d", i)) != "1" {
				t.Fatalf("read %d came before it was applied", i)
			}
		}
		if writes > n*20*time.Millisecond || reads > n*20*time.Millisecond {
			t.Errorf("%d writes took %v, %d reads %v", n, writes, n, reads)
		}
	})
}

// Nodes wait for the metadata: its followers learn of a commit and apply it at once.
func TestMetadataIsAppliedAtOnce(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		ms := members(3)
		for _, m := range ms {
			s := specFor(m, ms)
			s.Priority = true
			must(t, c.nodes[m.Node].host.Create([]Spec{s}))
			c.nodes[m.Node].release(testGroup)
		}
		c.fill("k", 0, 5)
		f := c.follower()
		for i := range 20 {
			key := fmt.Sprint("m", i)
			c.put(key, "v")
			time.Sleep(20 * time.Millisecond)
			if f.sm().Get(key) != "v" {
				t.Fatalf("%s is not applied on node %d", key, f.id)
			}
		}
	})
}

// A follower that has much to catch up with gets it at the speed of its disk, although every acknowledgement is for
// committed entries.
func TestCatchingUpDoesNotWaitForTicks(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		c.tune = func(o *Options) { o.MaxInflightBytes, o.Policy.HoldBytes = etcdraft.MaxSizePerMsg, 64<<20 }
	}, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		f := c.follower()
		f.setFilter(func(transport.PeerInfo, raftwire.Item) bool { return true })
		for i := range 36 {
			c.put(fmt.Sprint("big", i), strings.Repeat("x", 100<<10))
		}
		f.setFilter(nil)
		last := c.leader().replica().Status().LastIndex
		c.eventually("it hears of it", func() bool { return f.replica().Status().LastIndex > last-34 })
		start := time.Now()
		c.eventually("it has caught up", func() bool { return f.replica().Status().LastIndex >= last })
		if took := time.Since(start); took > 50*time.Millisecond { // three windows, a tick is 100 ms
			t.Errorf("after %v", took)
		}
	})
}

// Under log pressure, a group whose checkpoint lies beyond the file that must become free takes no new one: it only
// trims the entries in that file.
func TestPressureWithinTheCheckpointTrimsOnly(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		c.tune = func(o *Options) { o.Policy = Policy{ThresholdEntries: 40, KeepEntries: 30} }
	}, func(c *cluster) {
		c.create(1)
		c.fill("k", 0, 50)
		nd := c.nodes[1]
		c.eventually("checkpoint", func() bool { return nd.replica().Status().CheckpointIndex >= 40 })
		time.Sleep(2 * time.Second)
		was := nd.replica().Status()
		up := was.FirstIndex + 5
		nd.host.onLogPressure([]raftlog.Holder{{Replica: nd.replica().ID(), UpTo: up}}, false)
		time.Sleep(time.Second)
		if st := nd.replica().Status(); st.CheckpointIndex != was.CheckpointIndex || st.FirstIndex != up+1 {
			t.Fatalf("snapshot %d, then %d; first index %d, then %d, wanted %d",
				was.CheckpointIndex, st.CheckpointIndex,
				was.FirstIndex, st.FirstIndex, up+1)
		}
	})
}

// Rule 5: a commit index that came without entries is in the log, a tick later at most, although no client waits for
// it.
func TestRule5CommitAloneIsLogged(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		time.Sleep(c.nodes[1].host.opt.HeartbeatInterval)
		for id, nd := range c.nodes {
			was := nd.replica().Status()
			disk := nd.kill(0)
			if m := Salvage(t, disk, nd.dirID, dirIDOf(id, 9)); m.Commit != was.CommitIndex || m.Last != m.Commit {
				t.Errorf("node %d: the log has commit %d and last %d, the replica had %d", id, m.Commit, m.Last,
					was.CommitIndex)
			}
		}
	})
}

// A follower takes its checkpoint as early as its leader: a node that is killed after that has one to start from.
func TestCheckpointsDoNotWait(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		c.tune = func(o *Options) { o.Policy.ThresholdEntries = 100 }
	}, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 150)
		time.Sleep(time.Millisecond)
		for id, nd := range c.nodes {
			if at := nd.replica().Status().CheckpointIndex; at < 100 {
				t.Errorf("node %d has a checkpoint at %d", id, at)
			}
		}
	})
}
