package raftgroup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
)

// Rule 18: a held replica does not even ask for votes.
func TestRule18HeldReplicaDoesNotTick(t *testing.T) {
	inCluster(t, 3, func(c *cluster) { c.hold = true }, func(c *cluster) {
		c.create(3)
		var asked int
		c.nodes[1].setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			if it.To != 0 { // node heartbeats belong to the node, not to a replica
				asked++
			}
			return false
		})
		time.Sleep(10 * time.Second)
		if asked > 0 {
			t.Errorf("held replicas sent %d messages", asked)
		}
		for id, nd := range c.nodes {
			if st := nd.replica().Status(); st.Role != RoleFollower || st.State != StateHeld {
				t.Errorf("node %d: %v, %v", id, st.State, st.Role)
			}
		}
	})
}

// Rule 19: a frame with the right replica but another group has no effect, and neither has one that names another
// sender.
func TestRule19FramesOfOthersSayNothing(t *testing.T) {
	inCluster(t, 1, nil, func(c *cluster) {
		c.create(1)
		c.leader()
		nd := c.nodes[1]
		two, three := transport.PeerInfo{Node: 2, DirectoryID: dirIDOf(2, 0)}, transport.PeerInfo{
			Node:        3,
			DirectoryID: dirIDOf(3, 0),
		}
		from, to, term := uint64(50), uint64(11), uint64(1000)
		heartbeat := func(g ident.RaftGroupID) []byte {
			var f raftwire.Builder
			f.Begin(raftwire.Source{Node: 2, DirectoryID: two.DirectoryID, LSN: 77})
			f.Message(g, &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: &from, To: &to, Term: &term})
			return join(f.Take())
		}
		must(t, nd.host.HandleFrame(two, heartbeat(testGroup+1)))
		time.Sleep(time.Second)
		if got := nd.replica().Status().Term; got >= 1000 {
			t.Errorf("term %d: a frame of another group was heard", got)
		}
		if got := nd.ev.saw[2]; got != 77 {
			t.Errorf("saw LSN %d of node 2, want 77", got)
		}
		clear(nd.ev.saw)
		must(t, nd.host.HandleFrame(three, heartbeat(testGroup)))
		if len(nd.ev.saw) > 0 {
			t.Errorf("saw %v by a frame in another's name", nd.ev.saw)
		}
	})
}

// Rule 8: no message creates a replica.
func TestRule8MessagesCreateNothing(t *testing.T) {
	inCluster(t, 1, nil, func(c *cluster) {
		c.create(1)
		c.leader()
		nd := c.nodes[1]
		from := uint64(50)
		to := uint64(61)
		term := uint64(1000)
		one := uint64(1)
		var f raftwire.Builder
		f.Begin(raftwire.Source{Node: 2, DirectoryID: dirIDOf(2, 0), LSN: 77})
		for _, typ := range []pb.MessageType{pb.MsgApp, pb.MsgHeartbeat, pb.MsgPreVote, pb.MsgVote, pb.MsgTimeoutNow} {
			f.Message(testGroup+1, &pb.Message{
				Type: typ.Enum(), From: &from, To: &to, Term: &term, Index: &one, LogTerm: &one, Commit: &one,
			})
		}
		f.Offer(testGroup+1, ident.ReplicaID(from), ident.ReplicaID(to), ident.Term(term), nil)
		must(t, nd.host.HandleFrame(transport.PeerInfo{Node: 2, DirectoryID: dirIDOf(2, 0)}, join(f.Take())))
		time.Sleep(time.Second)
		if n := len(nd.log.Creations()); n != 1 || len(nd.host.Replicas()) != 1 {
			t.Errorf("the log has %d creations, the host %d replicas", n, len(nd.host.Replicas()))
		}
	})
}

// Rule 27: a learner that has the entry does not count as one of MinReplicas.
func TestRule27LearnersDoNotCount(t *testing.T) {
	inCluster(t, 4, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 2)
		fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
		must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
		c.nodes[4].release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 1, ProposeOptions{}, w) })
		c.eventually("the learner has it all", func() bool { return c.nodes[4].sm().Len() == 2 })
		l := c.leader()
		for _, nd := range c.nodes {
			if nd != l && nd.id != 4 {
				c.net.Isolate(nd.id)
				break
			}
		}
		c.eventually("known as away", func() bool { return l.replica().Alive() == 2 })
		got := l.propose("a=1", ProposeOptions{MinReplicas: 3, Deadline: time.Now().Add(2 * time.Second)})
		isErr(t, got.err, ErrNotEnoughReplicasAfterAppend)
		if c.nodes[4].sm().Get("a") != "1" {
			t.Fatal("the learner lacks the entry: this proved nothing")
		}
	})
}

// Rule 28: a live follower that is behind holds the log only up to hold_bytes.
func TestRule28HoldIsBounded(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		c.tune = func(o *Options) { o.Policy = Policy{ThresholdEntries: 20, KeepEntries: 2, HoldBytes: 500} }
	}, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		l, f := c.leader(), c.follower()
		f.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			return it.Kind == raftwire.KindMessage && it.Message.GetType() == pb.MsgApp
		})
		c.fill("k", 10, 100)
		c.eventually("the log is trimmed past a live follower", func() bool {
			return l.replica().Status().FirstIndex > 60
		})
	})
}

// Rule 29: after a power cut the voter that voted for itself goes first, without a delay, although the others come
// before it in the order of members.
func TestRule29OwnVoteGoesFirst(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 3)
		c.eventually("node 3 leads", func() bool {
			l := c.leads()
			if l != nil && l.id != 3 {
				l.replica().TransferLeadership(13)
			}
			return l != nil && l.id == 3
		})
		c.put("a", "1")
		disks := make(map[ident.NodeID]*vfs.MemFS)
		for id, nd := range c.nodes {
			disks[id] = nd.kill(0)
		}
		start := time.Now()
		for id, d := range disks {
			c.boot(id, dirIDOf(id, 0), d)
		}
		if l := c.leader(); l.id != 3 || time.Since(start) > campaignFirst {
			t.Fatalf("node %d leads after %v", l.id, time.Since(start))
		}
	})
}

// A candidate waits for slow votes: a new attempt would begin a new term and make them void. Nodes that started
// together on a busy machine once took five terms.
func TestHintsWaitForVotes(t *testing.T) {
	for _, delay := range []time.Duration{20, 60, 100} {
		inCluster(t, 3, nil, func(c *cluster) {
			c.create(3)
			c.put("a", "1")
			before := c.leader().replica().Status().Term
			disks := make(map[ident.NodeID]*vfs.MemFS)
			for id, nd := range c.nodes {
				disks[id] = nd.kill(0)
			}
			c.net.SetDelay(delay*time.Millisecond, delay*time.Millisecond*5/4)
			start := time.Now()
			for id, d := range disks {
				c.boot(id, dirIDOf(id, 0), d)
			}
			l := c.leader()
			if after := l.replica().Status().Term; after > before+1 {
				t.Errorf("%v ms one way: terms went from %d to %d in %v", int(delay), before, after, time.Since(start))
			}
		})
	}
}

// Rule 29: a sole voter needs no timeout, at its start and after a restart.
func TestRule29SoleVoterAtOnce(t *testing.T) {
	inCluster(t, 1, nil, func(c *cluster) {
		start := time.Now()
		c.create(1)
		c.leader()
		disk := c.nodes[1].kill(0)
		c.boot(1, dirIDOf(1, 0), disk)
		c.leader()
		if took := time.Since(start); took >= campaignFirst {
			t.Fatalf("leads after %v", took)
		}
	})
}

// Rule 31: a disk that is full when the node starts does not quarantine a replica: the start fails and can be
// repeated.
func TestRule31FullDiskAtStart(t *testing.T) {
	full := false
	inCluster(t, 1, func(c *cluster) {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			if full {
				return nil, fmt.Errorf("open: %w", syscall.ENOSPC)
			}
			return OpenMemory(fs, dir, blob, files)
		}
	}, func(c *cluster) {
		c.create(1)
		c.put("a", "1")
		nd := c.nodes[1]
		ms := members(1)
		spec := specFor(Member{Replica: 50, Node: 1, DirectoryID: nd.dirID}, nil)
		spec.Group, spec.Key, spec.Members = testGroup+1, "bb-0", []Member{
			{Replica: 50, Node: 1, DirectoryID: ms[0].DirectoryID},
		}
		full = true
		isErr(t, nd.host.Create([]Spec{spec}), syscall.ENOSPC)
		if err := nd.ev.quarantine(50); err != nil {
			t.Fatalf("quarantined: %v", err)
		}
		full = false
		must(t, nd.host.Create([]Spec{spec}))
		if st := nd.host.ByID(50).Status(); st.State != StateHeld {
			t.Fatalf("state %v", st.State)
		}
	})
}

// Rule 31: a replica that was retired before the disk had room to open it leaves no record and no files.
func TestRule31RemoveOfAReplicaThatDidNotOpen(t *testing.T) {
	full := false
	inCluster(t, 1, func(c *cluster) {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			if full {
				return nil, fmt.Errorf("open: %w", syscall.ENOSPC)
			}
			return OpenMemory(fs, dir, blob, files)
		}
	}, func(c *cluster) {
		c.create(1)
		nd := c.nodes[1]
		spec := specFor(Member{Replica: 50, Node: 1, DirectoryID: nd.dirID}, nil)
		spec.Group, spec.Key = testGroup+1, "bb-0"
		full = true
		isErr(t, nd.host.Create([]Spec{spec}), syscall.ENOSPC)
		must(t, nd.host.Remove(50))
		if nd.log.Replica(50) != nil {
			t.Error("the raftlog still has it")
		}
		if _, err := nd.fs.Stat(ReplicaDir(nd.host.opt.Dir, spec)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("its directory is there: %v", err)
		}
		must(t, nd.host.Remove(50))
	})
}

// A failure of the raftlog is the node's failure: Events.Fatal reports it, and no replica is quarantined or replaced
// because of it.
func TestFailedLogIsTheNodes(t *testing.T) {
	broken := &brokenSync{FS: vfs.NewCrashableMem()}
	inCluster(t, 1, func(c *cluster) {
		c.tune = func(o *Options) {
			l, err := raftlog.Open(raftlog.Options{
				FS:          broken,
				Dir:         "/other",
				DirectoryID: o.DirectoryID,
				Create:      true,
				FileBytes:   1 << 20,
				MaxBytes:    8 << 20,
				Logger:      c.log,
			})
			must(t, err)
			must(t, o.Log.Close())
			o.Log = l
			c.nodes[1].log = l
		}
	}, func(c *cluster) {
		c.create(1)
		c.put("a", "1")
		broken.bad.Store(true)
		nd := c.nodes[1]
		w := make(waiter, 1)
		nd.replica().Propose([]byte("b=1"), ProposeOptions{Deadline: time.Now().Add(time.Second)}, w)
		if got := <-w; got.err == nil {
			t.Fatal("acknowledged although the log failed")
		}
		c.eventually("the owner hears of it", func() bool {
			nd.ev.mu.Lock()
			defer nd.ev.mu.Unlock()
			return errors.Is(nd.ev.fatal, raftlog.ErrFailed)
		})
		if err := nd.ev.quarantine(nd.replica().ID()); err != nil || len(nd.ev.replace) > 0 {
			t.Fatalf("a replica is blamed: %v, %v", err, nd.ev.replace)
		}
		if n := broken.failed.Load(); n != 1 {
			t.Fatalf("a failed sync was tried %d times", n)
		}
		must(t, nd.host.Stop(context.Background()))
		nd.end.Close()
		must(t, nd.srv.Close())
		isErr(t, nd.log.Close(), raftlog.ErrFailed)
		delete(c.nodes, 1)
	})
}

// brokenSync is a file system on which syncing a file fails.
type brokenSync struct {
	vfs.FS
	bad    atomic.Bool
	failed atomic.Int64
}

func (b *brokenSync) Create(name string) (vfs.File, error) {
	f, err := b.FS.Create(name)
	return &brokenFile{f, b}, err
}

func (b *brokenSync) OpenReadWrite(name string) (vfs.File, error) {
	f, err := b.FS.OpenReadWrite(name)
	return &brokenFile{f, b}, err
}

type brokenFile struct {
	vfs.File
	b *brokenSync
}

func (f *brokenFile) Sync() error     { return f.try(f.File.Sync) }
func (f *brokenFile) SyncData() error { return f.try(f.File.SyncData) }

func (f *brokenFile) try(sync func() error) error {
	if f.b.bad.Load() {
		f.b.failed.Add(1)
		return syscall.EIO
	}
	return sync()
}

// Rule 26: a read is confirmed only after all entries committed before it are applied here.
func TestRule26ReadIndexWaitsForApply(t *testing.T) {
	gate := make(chan struct{})
	close(gate)
	g := &gated{}
	inCluster(t, 1, func(c *cluster) {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			g.StateMachine, g.gate = sm, gate
			return g, err
		}
	}, func(c *cluster) {
		c.create(1)
		c.leader()
		nd := c.nodes[1]
		shut := make(chan struct{}) // made in the bubble, so that its clock runs while Apply waits
		ready := make(chan struct{})
		nd.replica().onApplyWorker(func(*applySide) { g.gate = shut; close(ready) })
		<-ready
		w := make(waiter, 1)
		nd.replica().Propose([]byte("a=1"), ProposeOptions{}, w)
		c.eventually("committed", func() bool { st := nd.replica().Status(); return st.CommitIndex > st.AppliedIndex })
		done := make(chan ident.Index, 1)
		nd.replica().ReadIndex(time.Now().Add(time.Minute), func(i ident.Index, err error) {
			if err != nil {
				t.Error(err)
			}
			done <- i
		})
		time.Sleep(5 * time.Second)
		if len(done) > 0 {
			t.Error("confirmed before the committed entry is applied")
		}
		close(shut)
		put := <-w
		if i := <-done; put.err != nil || i < put.index {
			t.Errorf("read at %d, written at %d: %v", i, put.index, put.err)
		}
	})
}

// Rule 26: after a crash, a sole voter answers a read only when it has applied everything that it acknowledged before.
// The commit index on its disk may be older.
func TestRule26SoleVoterAfterACrash(t *testing.T) {
	inCluster(t, 1, nil, func(c *cluster) {
		c.create(1)
		for k := range 20 {
			key := fmt.Sprint("k", k)
			c.put(key, "1")
			nd := c.nodes[1]
			nd = c.boot(1, nd.dirID, nd.kill(0))
			for read := errors.New("none yet"); read != nil; {
				done := make(chan error, 1)
				nd.replica().ReadIndex(time.Now().Add(time.Minute), func(_ ident.Index, err error) { done <- err })
				read = <-done
			}
			if nd.sm().Get(key) != "1" {
				c.t.Fatalf("crash %d: a read is confirmed without the last write", k)
			}
		}
	})
}

// Rule 26: a read that comes while the answer to another is on its way must not take
// that answer, which may be older than a write that was acknowledged in between.
func TestRule26ReadAsksForItself(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		before := c.put("a", "1")
		l, f := c.leader(), c.follower()
		c.eventually("the follower has it", func() bool { return f.replica().Status().AppliedIndex >= before.index })
		c.net.Drop(l.id, f.id, true) // the first answer is late, and so is the next write
		type answer struct {
			index ident.Index
			err   error
		}
		read := func() chan answer {
			ch := make(chan answer, 1)
			f.replica().ReadIndex(time.Now().Add(10*time.Second),
				func(i ident.Index, err error) { ch <- answer{i, err} })
			return ch
		}
		first := read()
		time.Sleep(10 * time.Millisecond)
		after := c.put("a", "2")
		second := read()
		time.Sleep(10 * time.Millisecond)
		f.replica().onRaftWorker(func(_ *raftSide, _ *raftwire.Outbox) {
			rs := &f.replica().raft
			from := rs.lead
			to := uint64(f.replica().ID())
			term := uint64(rs.hs.Term)
			index := uint64(before.index)
			ctx := rs.reads.RequestContext()
			_ = rs.rn.Step(&pb.Message{
				Type:    pb.MsgReadIndexResp.Enum(),
				From:    &from,
				To:      &to,
				Term:    &term,
				Index:   &index,
				Entries: []*pb.Entry{{Data: ctx}},
			})
		})
		if a := <-first; a.err != nil || a.index != before.index {
			t.Fatalf("the first read: %+v, written was %d", a, before.index)
		}
		c.net.Drop(l.id, f.id, false)
		if a := <-second; a.err != nil || a.index < after.index || f.sm().Get("a") != "2" {
			t.Fatalf("the second read: %+v and %q, written was %d", a, f.sm().Get("a"), after.index)
		}
	})
}

// A checkpoint beyond the end of its log means that the log has lost entries: the
// replica is quarantined at start and never reaches raft, which would end the process.
func TestCheckpointBeyondTheLogQuarantines(t *testing.T) {
	inCluster(t, 3, smallSteps, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		f := c.follower()
		id, dirID, replica := f.id, f.dirID, f.replica().ID()
		older := f.fs.CrashClone(vfs.CrashCloneCfg{})
		c.fill("k", 5, 60)
		c.eventually("checkpoint", func() bool { return f.replica().Status().CheckpointIndex > 40 })
		newer := f.kill(0)
		dir := "/data/replicas/" + ReplicaDir("", specFor(Member{Replica: replica}, nil))
		must(t, older.RemoveAll(dir))
		copyDir(t, newer, older, dir)
		nd := c.boot(id, dirID, older)
		isErr(t, nd.ev.quarantine(replica), ErrCorrupt)
		if st := nd.replica().Status(); st.State != StateQuarantined || nd.ev.replace[replica] == "" {
			t.Errorf("%+v", st)
		}
	})
}

// copyDir copies a directory and everything in it to another disk, durably.
func copyDir(t *testing.T, from, to vfs.FS, dir string) {
	t.Helper()
	files := testkit.Tree{}
	for _, name := range testkit.Must(vfs.List(from, dir)) {
		if full := dir + "/" + name; testkit.Must(from.Stat(full)).IsDir() {
			copyDir(t, from, to, full)
		} else {
			files[name] = testkit.Must(vfs.ReadFile(from, full, 1<<30))
		}
	}
	files.Write(t, to, dir)
}

// Only the leader's watchdog notices a lost offer: the offer is repeated.
func TestLostOfferIsMadeAgain(t *testing.T) {
	inCluster(t, 3, smallSteps, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		f := c.follower()
		id, dirID := f.id, f.dirID
		disk := f.kill(0)
		c.fill("k", 10, 100)
		c.trimmedLeader(30)
		c.hold = true
		back := c.boot(id, dirID, disk)
		var lost atomic.Bool
		back.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			return it.Kind == raftwire.KindOffer && lost.CompareAndSwap(false, true)
		})
		startAll(back.host)
		c.converge(100)
		if !lost.Load() {
			t.Fatal("no offer was lost: this proved nothing")
		}
	})
}

// After an install the log ends at the snapshot, also when no entry follows it: the leader's heartbeats, which commit
// up to there, are no contradiction.
func TestLogEndsAtTheInstalledSnapshot(t *testing.T) {
	inCluster(t, 3, smallSteps, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		f := c.follower()
		id, dirID, replica := f.id, f.dirID, f.replica().ID()
		disk := f.kill(0)
		c.fill("k", 10, 60)
		l := c.leader()
		done := make(chan ident.Index, 1)
		l.replica().TakeCheckpoint(func(i ident.Index, _ error) { done <- i })
		<-done
		c.trimmedLeader(30)
		back := c.boot(id, dirID, disk)
		c.converge(60)
		time.Sleep(5 * time.Second)
		st := back.replica().Status()
		if err := back.ev.quarantine(replica); err != nil || st.SnapshotsInstalled != 1 {
			t.Fatalf("quarantined %v, %d installed", err, st.SnapshotsInstalled)
		}
		if want := l.replica().Status().CommitIndex; st.LastIndex != want || st.CheckpointIndex != want ||
			st.FirstIndex != want+1 {
			t.Fatalf("snapshot at %d, log from %d to %d, the group is at %d", st.CheckpointIndex, st.FirstIndex,
				st.LastIndex, want)
		}
	})
}

// TestLongEntryTooLargeIsRefused: an entry that no frame can carry is never appended, so that the group goes on. The
// largest accepted entry reaches every replica.
func TestLongEntryTooLargeIsRefused(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 2)
		big := append([]byte("big="), bytes.Repeat([]byte("x"), transport.MaxFrame)...)
		propose := func(data []byte) answer {
			w := make(waiter, 1)
			c.leader().replica().Propose(data, ProposeOptions{Deadline: time.Now().Add(10 * time.Second)}, w)
			return <-w
		}
		for _, size := range []int{len(big), MaxEntry + 1} {
			if got := propose(big[:size]); got.index != 0 {
				t.Errorf("%d bytes were appended at index %d", size, got.index)
			} else {
				isErr(t, got.err, ErrTooLarge)
			}
			if got := propose([]byte("small=1")); got.err != nil {
				t.Fatalf("after %d bytes the group is stuck: %v", size, got.err)
			}
		}
		if !testkit.Racing { // copied here and there: most of a minute under the race detector
			must(t, propose(big[:MaxEntry]).err)
			c.converge(4)
		}
	})
}

// Raft copies proposed data before Step returns, so that the proposer may reuse its bytes. Without the copy, changed
// bytes would reach the log, the followers and the state machine.
func TestProposedDataIsCopied(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.put("first", "v") // there is a leader
		l := c.leader()
		const n = 20
		var mu sync.Mutex
		released := 0
		var ws []waiter
		for i := range n {
			w := make(waiter, 1)
			ws = append(ws, w)
			data := fmt.Appendf(nil, "key%d=value%d", i, i)
			l.replica().Propose(data, ProposeOptions{Release: func(b []byte) {
				mu.Lock()
				defer mu.Unlock()
				released++
				if &b[0] != &data[0] {
					t.Error("released is something else")
				}
				for k := range b {
					b[k] = '!'
				}
			}}, w)
		}
		for _, w := range ws {
			must(t, (<-w).err)
		}
		c.converge(n + 1)
		for id, nd := range c.nodes {
			for i := range n {
				if got := nd.sm().Get(fmt.Sprintf("key%d", i)); got != fmt.Sprintf("value%d", i) {
					t.Errorf("node %d has %q for key%d", id, got, i)
				}
			}
		}
		if released != n {
			t.Errorf("%d of %d released", released, n)
		}
	})
}

// TestWorstInputs: 1 MiB of a stranger or a disk takes no more than its share of memory.
func TestWorstInputs(t *testing.T) {
	var f raftwire.Builder
	f.Begin(raftwire.Source{Node: 2})
	head := string(join(f.Take()))
	start := string([]byte{byte(raftwire.KindMessage), 2, 3, 4}) // group, from, to
	const hasEntries = 1 << 6
	entries := head + start + string([]byte{byte(pb.MsgApp), hasEntries, 1})
	count := string(binary.AppendUvarint(nil, uint64(testkit.MaxInput-len(entries)-4)/4))
	founders := etcdraft.NewMembership(members(3))
	stored := founders.Point(1, 1, 1).Members
	testkit.Worst(t, map[string][]byte{
		"messages":   testkit.Fill(head, start+string([]byte{byte(pb.MsgHeartbeat), 0, 1}), ""),
		"entries":    testkit.Fill(entries+count, "\x00\x01\x01\x00", ""),
		"statuses":   testkit.Fill(head, "\x03\x02\x03\x04\x01\x01\x00", ""),
		"offers":     testkit.Fill(head, "\x02\x02\x03\x04\x01\x00", ""),
		"changes":    testkit.Fill("", "\x12\x00", ""), // ConfChangeV2.changes
		"voters":     testkit.Fill("", "\x08\x01", ""), // ConfState.voters
		"members":    testkit.Fill(`{"Members":[`, "{},", "{}]}"),
		"contexts":   testkit.Fill("\x01\x01\xff\xff\x03", "\x01\x01_______________\x00", ""),
		"demoted":    testkit.Fill("\x01\x01\x00\xf0\xff\x3f", "\x01", ""),
		"unknown":    testkit.Fill("", "\xfa\x3f\x00", ""),
		"deep group": testkit.Fill("", "\x1b", ""),
	},
		func(b []byte) { _, _ = raftwire.Decode(b, func(raftwire.Item) {}) },
		func(b []byte) {
			cc, err := etcdraft.DecodeConfChange(&pb.Entry{Type: pb.EntryConfChangeV2.Enum(), Data: b})
			if err == nil {
				_, _ = founders.Next(cc, 7)
			}
		},
		func(b []byte) {
			_, _ = etcdraft.MembershipAt(checkpoint.Checkpoint{Point: checkpoint.Point{ConfState: b, Members: stored}})
		},
		func(b []byte) {
			_, _ = founders.Next(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{}}, Context: b}, 7)
		},
		func(b []byte) { _, _ = raftwire.DecodeOffer(b) },
		func(b []byte) { _, _ = specOf(raftlog.Creation{Info: b}) },
	)
}
