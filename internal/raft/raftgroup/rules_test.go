package raftgroup

import (
	"context"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
)

// smallSteps makes checkpoints and trims happen within a short test.
func smallSteps(c *cluster) {
	c.tune = func(o *Options) {
		o.Policy = Policy{ThresholdEntries: 20, KeepEntries: 2}
	}
}

func TestLeaderKilledIsReplacedSoon(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		for range 3 {
			l := c.leader()
			start := time.Now()
			disk := l.kill(0)
			c.leader()
			if took := time.Since(start); took > 600*time.Millisecond {
				t.Fatalf("a new leader after %v", took)
			}
			c.boot(l.id, l.dirID, disk)
		}
		c.fill("k", 5, 10)
		c.converge(10)
	})
}

// Rule 29: all killed at once by a power cut, then back.
func TestRule29AllKilledLeadSoon(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 30)
		for round := range 3 {
			disks := make(map[ident.NodeID]*vfs.MemFS)
			for id, nd := range c.nodes {
				disks[id] = nd.kill(0)
			}
			time.Sleep(time.Second)
			start := time.Now()
			for id, d := range disks {
				c.boot(id, dirIDOf(id, 0), d)
			}
			c.leader()
			if took := time.Since(start); took > time.Second {
				t.Fatalf("round %d: a leader after %v", round, took)
			}
			c.converge(30)
		}
	})
}

// Rule 4: the outcome of a deposed leader's uncommitted entries is unknown, and no waiter waits endlessly.
func TestRule4WaitersFailOnStepDown(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 3)
		l := c.leader()
		c.net.Isolate(l.id)
		w := make(waiter, 1)
		l.replica().Propose([]byte("lost=1"), ProposeOptions{}, w)
		got := <-w
		isErr(t, got.err, ErrLeadershipLost)
		if got.index == 0 {
			t.Fatal("the outcome names no index although the entry was appended")
		}
		isErr(t, l.propose("x=1", ProposeOptions{}).err, ErrNotLeader)
		c.eventually("another leader", func() bool { o := c.leads(); return o != nil && o != l })
		c.net.HealAll()
		c.put("k0", "2")
		c.converge(3)
	})
}

// Rule 5: a commit index that comes without entries is written too.
func TestRule5CommitReachesTheLog(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		got := c.put("a", "1")
		c.converge(1)
		for id, nd := range c.nodes {
			r := nd.replica().ID()
			c.eventually("commit durable", func() bool { return nd.log.Replica(r).HardState().Commit >= got.index })
			if hs := nd.log.Replica(r).HardState(); hs.Term != got.term {
				t.Fatalf("node %d: durable %+v, want term %d", id, hs, got.term)
			}
		}
	})
}

// Rule 25: a new leader accepts no proposal before it has applied its own term's entry.
func TestRule25LeaderServesAfterOwnEntry(t *testing.T) {
	var gate chan struct{} // made in the bubble, so that its clock runs while Apply waits
	inCluster(t, 1, func(c *cluster) {
		gate = make(chan struct{})
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			return &gated{StateMachine: sm, gate: gate}, err
		}
	}, func(c *cluster) {
		c.create(1)
		c.leader()
		w := make(waiter, 1)
		c.nodes[1].replica().Propose([]byte("a=1"), ProposeOptions{}, w)
		time.Sleep(time.Second)
		// The entry is committed and apply is stuck in it: a restart elects at
		// once, but its own entry lies behind this one.
		disk := c.nodes[1].fs
		nd := c.nodes[1]
		snap := disk.CrashClone(vfs.CrashCloneCfg{})
		close(gate)
		<-w
		nd.kill(0)
		gate = make(chan struct{})
		nd = c.boot(1, dirIDOf(1, 0), snap)
		c.eventually("raft leads", func() bool { return nd.replica().Status().Role == RoleLeader })
		if nd.replica().IsLeader() {
			close(gate) // else the cleanup waits endlessly
			t.Fatal("serves before its own entry is applied")
		}
		isErr(t, nd.propose("b=1", ProposeOptions{}).err, ErrNotLeader)
		close(gate)
		c.leader()
	})
}

// gated is a state machine whose Apply waits.
type gated struct {
	StateMachine
	gate chan struct{}
}

func (g *gated) Apply(es []Entry) ([]Result, error) {
	<-g.gate
	return g.StateMachine.Apply(es)
}

// Rule 27: three of three, while one is away.
func TestRule27MinReplicas(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 2)
		l := c.leader()
		all := ProposeOptions{MinReplicas: 3, Deadline: time.Now().Add(2 * time.Second)}
		if got := l.propose("a=1", all); got.err != nil {
			t.Fatal(got.err)
		}
		f := c.follower()
		c.net.Isolate(f.id)
		c.eventually("known as away", func() bool { return l.replica().Alive() == 2 })
		start := time.Now()
		isErr(t, l.propose("b=1", ProposeOptions{MinReplicas: 3, Deadline: start.Add(time.Second)}).err,
			ErrNotEnoughReplicasAfterAppend)
		if took := time.Since(start); took < time.Second || took > 1300*time.Millisecond {
			t.Fatalf("answered after %v", took)
		}
		if l.sm().Get("b") != "1" {
			t.Fatal("not applied")
		}
		w := make(waiter, 1)
		l.replica().Propose([]byte("d=1"), ProposeOptions{MinReplicas: 3, Deadline: time.Now().Add(10 * time.Second)},
			w)
		time.Sleep(time.Second)
		c.net.HealAll()
		if got := <-w; got.err != nil {
			t.Fatal(got.err)
		}
	})
}

// A deadline ends a wait for a commit too.
func TestProposalForOneTerm(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		l := c.leader()
		term := l.replica().Status().Term
		var ws []waiter
		for i, only := range []ident.Term{0, term - 1, 0, term} {
			ws = append(ws, make(waiter, 1))
			l.replica().Propose(fmt.Appendf(nil, "key%d=v", i), ProposeOptions{Term: only}, ws[i])
		}
		for i, want := range []error{nil, ErrNotLeader, nil, nil} {
			isErr(t, (<-ws[i]).err, want)
		}
		c.converge(3)
	})
}

func TestProposeDeadline(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		l := c.leader()
		c.net.Isolate(l.id)
		isErr(t, l.propose("a=1", ProposeOptions{Deadline: time.Now().Add(300 * time.Millisecond)}).err, ErrTimeout)
	})
}

// Rule 28: a follower whose node is away holds no log.
func TestRule28DeadFollowerHoldsNothing(t *testing.T) {
	inCluster(t, 3, smallSteps, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		f := c.follower()
		f.kill(0)
		c.fill("k", 10, 60)
		c.trimmedLeader(40)
	})
}

// Rule 28: one that is connected and behind holds the log, so that it needs no snapshot; when it disconnects it holds
// none.
func TestRule28AliveFollowerHoldsTheLog(t *testing.T) {
	inCluster(t, 3, smallSteps, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		l, f := c.leader(), c.follower()
		f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			return it.Kind == raftwire.KindMessage && it.Message.GetType() == pb.MsgApp
		})
		c.fill("k", 10, 60)
		l.replica().TakeCheckpoint(nil)
		c.eventually("checkpoint", func() bool { return l.replica().Status().CheckpointIndex > 50 })
		time.Sleep(3 * time.Second)
		if st := l.replica().Status(); st.FirstIndex > 20 {
			t.Fatalf("log begins at %d although a live follower needs index 13", st.FirstIndex)
		}
		c.net.Isolate(f.id)
		c.eventually("let go", func() bool { return l.replica().Status().FirstIndex > 40 })
	})
}

// Without a leader, a replica's log may be the last source of entries that the others have lost. So it stays until the
// raftlog's need is urgent.
func TestLogWithoutALeaderYieldsOnlyToUrgentPressure(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		f := c.follower()
		c.net.Isolate(f.id)
		c.eventually("no leader", func() bool { return f.replica().Status().LeaderNode == 0 })

		before := f.replica().Status()
		for _, urgent := range []bool{false, true} {
			f.host.onLogPressure([]raftlog.Holder{{Replica: f.replica().ID(), UpTo: before.LastIndex}}, urgent)
			time.Sleep(3 * time.Second)
			if first := f.replica().Status().FirstIndex; (first > before.FirstIndex) != urgent {
				t.Errorf("urgent %v: the log began at %d, and now at %d", urgent, before.FirstIndex, first)
			}
		}
	})
}

// A leader hands over when it stops: the others need no election timeout.
func TestStopHandsLeadershipOver(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		l := c.leader()
		start := time.Now()
		l.stop(context.Background())
		c.leader()
		if took := time.Since(start); took > 500*time.Millisecond {
			t.Fatalf("a new leader after %v", took)
		}
	})
}

func TestReadIndex(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		got := c.put("a", "1")
		l, f := c.leader(), c.follower()
		read := func(nd *node, d time.Duration) (ident.Index, error) {
			type answer struct {
				i   ident.Index
				err error
			}
			ch := make(chan answer, 1)
			nd.replica().ReadIndex(time.Now().Add(d), func(i ident.Index, err error) { ch <- answer{i, err} })
			a := <-ch
			return a.i, a.err
		}
		for _, nd := range []*node{l, f} {
			i, err := read(nd, 5*time.Second)
			if err != nil || i < got.index {
				t.Fatalf("node %d: index %d, error %v; written was %d", nd.id, i, err, got.index)
			}
			if nd.sm().Get("a") != "1" {
				t.Fatalf("node %d has not applied what it read", nd.id)
			}
		}
		c.net.Isolate(l.id)
		_, err := read(l, 500*time.Millisecond)
		isErr(t, err, ErrTimeout)
		if _, err = read(l, 10*time.Second); err == nil {
			t.Fatal("a cut-off leader answered a read")
		}
	})
}

// Rule 26: a follower's process asked before a write was acknowledged. The leader's answer must not count for the
// follower's next process, which asks after that.
func TestRule26AnswerToAFormerProcess(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.converge(5)
		l, f := c.leader(), c.follower()
		for id := range c.nodes {
			if id != l.id && id != f.id {
				c.net.Kill(id) // so that only f can confirm
			}
		}
		time.Sleep(200 * time.Millisecond)
		heartbeats := func(_ transport.PeerInfo, it raftwire.Item) bool {
			return it.Kind == raftwire.KindMessage && it.Message.GetType() == pb.MsgHeartbeat
		}
		knowsLeader := func() bool { return f.replica().Status().LeaderNode == l.id }
		// f asks and ends before the heartbeat arrives that would confirm the read: the request stays with the
		// leader.
		f.setFilter(heartbeats)
		c.eventually("f knows the leader", knowsLeader)
		f.replica().ReadIndex(time.Time{}, func(ident.Index, error) {})
		time.Sleep(20 * time.Millisecond)
		f = c.boot(f.id, f.dirID, f.kill(100))
		f.setFilter(heartbeats)
		c.eventually("connected", func() bool {
			return l.host.monitor.Reachable(f.id) && f.host.monitor.Reachable(l.id)
		})
		time.Sleep(5 * time.Millisecond)
		written := l.propose("acked=1", ProposeOptions{Deadline: time.Now().Add(2 * time.Second)})
		must(t, written.err)
		c.eventually("f knows the leader", knowsLeader)
		done := make(chan ident.Index, 1)
		f.replica().ReadIndex(time.Now().Add(5*time.Second), func(i ident.Index, err error) {
			if err != nil {
				t.Error(err)
			}
			done <- i
		})
		time.Sleep(20 * time.Millisecond)
		f.setFilter(nil)
		if i := <-done; i < written.index {
			t.Errorf("ReadIndex answered %d after index %d was acknowledged", i, written.index)
		}
	})
}
