package raftgroup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
)

// Rule 31: a full disk pauses apply and ends with the space.
func TestRule31NoSpacePauses(t *testing.T) {
	full := &fullDisk{}
	inCluster(t, 1, func(c *cluster) {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			full.StateMachine = sm
			return full, err
		}
	}, func(c *cluster) {
		c.create(1)
		c.leader()
		full.full.Store(true)
		w := make(waiter, 1)
		c.nodes[1].replica().Propose([]byte("a=1"), ProposeOptions{}, w)
		time.Sleep(10 * time.Second)
		if st := c.nodes[1].replica().Status(); st.State != StateRunning || len(w) != 0 {
			t.Fatalf("state %v, told %d", st.State, len(w))
		}
		full.full.Store(false)
		c.nodes[1].host.SpaceAvailable()
		if got := <-w; got.err != nil || full.calls.Load() < 5 {
			t.Fatalf("error %v after %d tries", got.err, full.calls.Load())
		}
		full.full.Store(true)
		w2 := make(waiter, 1)
		c.nodes[1].replica().Propose([]byte("b=1"), ProposeOptions{}, w2)
		time.Sleep(time.Second)
		c.nodes[1].stop(context.Background())
		isErr(t, (<-w2).err, ErrStopped)
	})
}

// fullForSome has no space for runs with entries that begin with "take".
type fullForSome struct {
	StateMachine
	full    atomic.Bool
	refused atomic.Int64 // entries of the longest run that found no space
}

func (f *fullForSome) Apply(es []Entry) ([]Result, error) {
	takes := func(e Entry) bool { return bytes.HasPrefix(e.Data, []byte("take")) }
	if f.full.Load() && slices.ContainsFunc(es, takes) {
		f.refused.Store(max(f.refused.Load(), int64(len(es))))
		return nil, fmt.Errorf("write: %w", syscall.ENOSPC)
	}
	return f.StateMachine.Apply(es)
}

// TestRule31EntriesThatFreeRoomAreApplied: an entry that needs no room is applied, and answered once, even if it came
// together with one that finds no room. A checkpoint is taken too, because without it no file can be deleted.
func TestRule31EntriesThatFreeRoomAreApplied(t *testing.T) {
	sm := &fullForSome{}
	inCluster(t, 1, func(c *cluster) {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			var err error
			sm.StateMachine, err = OpenMemory(fs, dir, blob, files)
			return sm, err
		}
	}, func(c *cluster) {
		c.create(1)
		nd := c.leader()
		sm.full.Store(true)
		var ws []waiter
		for _, data := range []string{"free=1", "take=1", "free=2"} {
			ws = append(ws, make(waiter, 1))
			nd.replica().Propose([]byte(data), ProposeOptions{}, ws[len(ws)-1])
		}
		time.Sleep(5 * time.Second)
		if n := sm.refused.Load(); n < 2 {
			c.t.Fatalf("the longest run without space was of %d: this proves nothing", n)
		}
		if len(ws[0]) != 1 || len(ws[1]) != 0 || len(ws[2]) != 0 {
			c.t.Fatalf("answers: %d, %d, %d", len(ws[0]), len(ws[1]), len(ws[2]))
		}
		first := <-ws[0]
		must(c.t, first.err)
		ck, err := checkpoint.ReadHeader(nd.fs, checkpoint.GenDir(nd.replica().dir.Path(), firstGeneration))
		if err != nil || ck.Point.Index != first.index {
			c.t.Errorf("checkpoint at %d, %v; applied is %d", ck.Point.Index, err, first.index)
		}
		sm.full.Store(false)
		nd.host.SpaceAvailable()
		for k, w := range ws[1:] {
			if got := <-w; got.err != nil || got.index != first.index+ident.Index(k+1) {
				c.t.Errorf("entry %d: index %d, %v", k+1, got.index, got.err)
			}
		}
		time.Sleep(time.Second)
		if nd.replica().StateMachine().(*fullForSome).StateMachine.(*MemoryStateMachine).Get("free") != "2" ||
			len(ws[0]) != 0 {
			c.t.Errorf("answered again: %d", len(ws[0]))
		}
	})
}

// TestRuleO14LogIsTrimmedWhileApplyWaits: the applied entries of a run that found no room leave the log, because they
// may keep a dropped file.
func TestRuleO14LogIsTrimmedWhileApplyWaits(t *testing.T) {
	sm := &fullForSome{}
	inCluster(t, 1, func(c *cluster) {
		c.tune = func(o *Options) { o.Policy.KeepEntries = -1 }
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			var err error
			sm.StateMachine, err = OpenMemory(fs, dir, blob, files)
			return sm, err
		}
	}, func(c *cluster) {
		c.create(1)
		r := c.leader().replica()
		sm.full.Store(true)
		free, take := make(waiter, 1), make(waiter, 1)
		r.onRaftWorker(func(*raftSide, *raftwire.Outbox) { // so that one pass has both
			r.Propose([]byte("free=1"), ProposeOptions{}, free)
			r.Propose([]byte("take=1"), ProposeOptions{}, take)
		})
		applied := (<-free).index
		time.Sleep(5 * time.Second)
		if first := r.Status().FirstIndex; first != applied+1 || sm.refused.Load() != 2 {
			c.t.Errorf("the log begins at %d, applied is %d, the run had %d entries", first, applied, sm.refused.Load())
		}
		sm.full.Store(false)
		must(c.t, (<-take).err)
	})
}

// tardyCaptures' checkpoints take a second. The first ones (fails) find no space.
type tardyCaptures struct {
	*fullForSome
	fails int
}

func (s *tardyCaptures) Capture() (Capture, error) {
	c, err := s.fullForSome.Capture()
	s.fails--
	return tardyCapture{c, s.fails >= 0}, err
}

type tardyCapture struct {
	Capture
	fails bool
}

func (c tardyCapture) WriteTo(w io.Writer) (int64, error) {
	time.Sleep(time.Second)
	if c.fails {
		return 0, syscall.ENOSPC
	}
	return c.Capture.WriteTo(w)
}

// TestRule31CheckpointsGoOn: the checkpoint that allows dropped files to be deleted is taken while apply waits for
// space, also if another was being written when the space ran out, or if one finds no space itself.
func TestRule31CheckpointsGoOn(t *testing.T) {
	for what, sm := range map[string]*tardyCaptures{
		"beside one that is being written": {&fullForSome{}, 0},
		"after one that failed":            {&fullForSome{}, 1},
	} {
		t.Run(what, func(t *testing.T) {
			inCluster(t, 1, func(c *cluster) {
				c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
					var err error
					sm.StateMachine, err = OpenMemory(fs, dir, blob, files)
					return sm, err
				}
			}, func(c *cluster) {
				c.create(1)
				nd := c.leader()
				must(t, nd.propose("free=0", ProposeOptions{}).err)
				if sm.fails == 0 {
					nd.replica().TakeCheckpoint(nil)
					time.Sleep(100 * time.Millisecond)
				}
				sm.full.Store(true)
				free, take := make(waiter, 1), make(waiter, 1)
				nd.replica().Propose([]byte("free=1"), ProposeOptions{}, free)
				nd.replica().Propose([]byte("take=1"), ProposeOptions{}, take)
				first := <-free
				must(t, first.err)
				c.within(20*time.Second, "a checkpoint of what frees room, and the log trimmed", func() bool {
					return nd.replica().Status().CheckpointIndex == first.index
				})
				sm.full.Store(false)
				must(t, (<-take).err)
			})
		})
	}
}

// TestRule31FailedSyncHalts: a sync that fails on a full disk is never repeated. The replica does not go on as if a
// later checkpoint could succeed.
func TestRule31FailedSyncHalts(t *testing.T) {
	var bad atomic.Pointer[vfs.FS]
	inCluster(t, 3, func(c *cluster) {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			return brittle{
				StateMachine: sm, fs: fs, bad: &bad, sync: true, err: syscall.ENOSPC,
				closed: new(atomic.Bool), t: t,
			}, err
		}
	}, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		hurt := c.leader()
		fs := vfs.FS(hurt.fs)
		bad.Store(&fs)
		hurt.replica().TakeCheckpoint(nil)
		c.eventually("it is halted", func() bool { return hurt.replica().Status().State == StateHalted })
		c.eventually("another leads", func() bool { l := c.leads(); return l != nil && l != hurt })
	})
}

// TestRule31FullNodeTakesNoEntries: a node without room accepts no entries, neither a leader's nor its own, but goes
// on voting. Its group sees it lag. With room it catches up. If all disks are full, leaders are still elected, so
// that reads work.
func TestRule31FullNodeTakesNoEntries(t *testing.T) {
	const all = -1
	value := strings.Repeat("v", 2*etcdraft.SmallEntry)
	var full atomic.Int32 // the node whose disk is full
	inCluster(t, 3, func(c *cluster) {
		c.tune = func(o *Options) {
			node := int32(o.Node)
			o.DiskFull = func(s Spec, _ Urgency) bool {
				at := full.Load()
				return s.Group == testGroup && (at == node || at == all)
			}
		}
	}, func(c *cluster) {
		c.create(3)
		c.fill("a", 0, 10)
		c.converge(10)
		f := c.follower()
		full.Store(int32(f.id))
		last := f.replica().Status().LastIndex
		for i := range 10 {
			c.put(fmt.Sprintf("b%d", i), value)
		}
		time.Sleep(10 * time.Second)
		if st := f.replica().Status(); st.LastIndex != last || st.State != StateRunning || st.LeaderNode == 0 {
			t.Fatalf("it took entries or left: %+v", st)
		}
		full.Store(0)
		c.converge(20)
		full.Store(all)
		for range 2 {
			l := c.leader()
			isErr(t, l.propose("c=1", ProposeOptions{}).err, ErrBusy)
			l.replica().TransferLeadership(0)
			c.eventually("another serves", func() bool { n := c.leads(); return n != nil && n != l })
		}
		full.Store(0)
		c.fill("c", 0, 1)
		c.converge(21)
	})
}

type fullDisk struct {
	StateMachine
	full  atomic.Bool
	calls atomic.Int64
}

func (f *fullDisk) Apply(es []Entry) ([]Result, error) {
	f.calls.Add(1)
	if f.full.Load() {
		return nil, fmt.Errorf("write: %w", syscall.ENOSPC)
	}
	return f.StateMachine.Apply(es)
}

// An error in one group's files ends only that replica's state machine.
func TestApplyErrorHalts(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		l := c.leader()
		got := l.propose("no equal sign", ProposeOptions{})
		isErr(t, got.err, ErrQuarantined)
		id := l.replica().ID()
		synctest.Wait() // the waiter is called first
		if err := l.ev.quarantine(id); err == nil {
			t.Fatal("no event")
		}
		st := l.replica().Status()
		if st.State != StateHalted || st.Serving || st.Reason == "" || l.ev.replace[id] == "" {
			t.Fatalf("status %+v", st)
		}
		isErr(t, l.propose("a=1", ProposeOptions{}).err, ErrNotLeader)
		read := make(chan error, 1)
		l.replica().ReadIndex(time.Time{}, func(_ ident.Index, err error) { read <- err })
		isErr(t, <-read, ErrQuarantined)
		synctest.Wait()
		l.replica().failLog(errors.New("its log as well"))
		c.eventually("it takes no part any more", func() bool { return l.replica().Status().State == StateQuarantined })
		isErr(t, l.propose("a=1", ProposeOptions{}).err, ErrQuarantined)
	})
}

// A new leader that has no space to apply its log hands over to the one voter that has.
func TestLeaderWithoutSpaceHandsOver(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			return &fullForSome{StateMachine: sm}, err
		}
	}, func(c *cluster) {
		c.create(3)
		able := c.nodes[3].replica() // the last in the succession
		c.leader().replica().TransferLeadership(able.ID())
		c.eventually("node 3 leads", able.IsLeader)
		for id, nd := range c.nodes {
			nd.replica().StateMachine().(*fullForSome).full.Store(id != 3)
		}
		c.put("take", "")

		term := able.Status().Term
		able.TransferLeadership(c.nodes[1].replica().ID())
		time.Sleep(3 * leavePause)
		if st := able.Status(); !st.Serving || st.Term == term {
			t.Errorf("%+v", st)
		}
	})
}
