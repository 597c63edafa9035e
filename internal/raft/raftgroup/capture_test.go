package raftgroup

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
)

func (nd *node) capture(t *testing.T) *Captured {
	got := make(chan *Captured)
	nd.replica().Capture(func(c *Captured, err error) {
		if err != nil {
			t.Error(err)
		}
		got <- c
	})
	return <-got
}

// A capture has the applied state of its time. It takes no checkpoint and wakes no idle group.
func TestCapture(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		c.waitIdle()
		l := c.leader()
		stop := c.follower().counts()
		captured, st := l.capture(c.t), l.replica().Status()
		leads, ofOtherTerm := l.replica().LeadsIdleGroup(st.Term), l.replica().LeadsIdleGroup(st.Term-1)
		time.Sleep(time.Second)
		if n := stop(); n != 0 || !leads || ofOtherTerm || c.follower().replica().LeadsIdleGroup(st.Term) {
			c.t.Fatalf("%d messages; it leads: %v, and in the term before: %v", n, leads, ofOtherTerm)
		}
		c.fill("k", 5, 9)
		var blob bytes.Buffer
		_, file, err := captured.Encode(time.Now(), &blob)
		must(c.t, err)
		fs := vfs.NewCrashableMem()
		must(c.t, vfs.WriteFileSync(fs, "/"+checkpoint.FileName, file))
		ck, read, err := checkpoint.Read(fs, "/")
		must(c.t, err)
		sm, err := OpenMemory(nil, "", read, nil)
		must(c.t, err)
		mem, err := etcdraft.MembershipAt(ck)
		must(c.t, err)
		keys := sm.(*MemoryStateMachine).Len()
		if ck.Point.Index != st.AppliedIndex || keys != 5 || len(mem.Members()) != 3 ||
			!bytes.Equal(read, blob.Bytes()) {
			c.t.Fatalf("%+v with %d keys", ck, keys)
		}
		if n := l.replica().Status().CheckpointsCreated; n != 0 {
			c.t.Errorf("%d checkpoints", n)
		}
		captured.Release()
		captured.Release()
		_, _, err = captured.Encode(time.Now(), &blob)
		isErr(c.t, err, ErrReleased)
		isErr(c.t, captured.ReadAt("0.log", nil, 0), ErrReleased)
	})
}

// An idle leader that is cut off reports no leadership once another one is elected.
func TestCutOffLeaderLeadsNoIdleGroup(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 1)
		c.waitIdle()
		old := c.leader()
		term := old.replica().Status().Term
		for id := range c.nodes {
			if id != old.id {
				c.net.Partition(id, old.id)
			}
		}
		c.within(10*time.Second, "another one leads", func() bool {
			for _, nd := range c.nodes {
				if nd != old && nd.replica().IsLeader() {
					return true
				}
			}
			return false
		})
		if old.replica().LeadsIdleGroup(term) {
			c.t.Fatal("two replicas lead")
		}
	})
}

// After its process stood still, a leader is still idle, but its contacts prove nothing.
func TestOldContactsProveNoLeadership(t *testing.T) {
	var standstill atomic.Bool
	inCluster(t, 3, func(c *cluster) {
		c.tune = func(o *Options) {
			o.OnWork = func(w Work) {
				if w.Kind == WorkTicker && standstill.Load() {
					time.Sleep(5 * time.Second)
				}
			}
		}
	}, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 1)
		c.waitIdle()
		r := c.leader().replica()
		if !r.LeadsIdleGroup(r.Status().Term) {
			c.t.Fatal("it does not rely on fresh contacts")
		}

		standstill.Store(true)
		defer standstill.Store(false)
		time.Sleep(2 * time.Second)
		if st := r.Status(); !st.Idle || r.LeadsIdleGroup(st.Term) {
			c.t.Fatalf("it relies on contacts of seconds ago, or is not idle: %+v", st)
		}
	})
}
