package controller

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/fairshare/fairsharetest"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// beginAll returns the replacements that begin now in a cluster of three nodes.
func beginAll(w *window) (begun []*ticket) {
	for t := w.next(3); t != nil; t = w.next(3) {
		w.begin(t)
		begun = append(begun, t)
	}
	return begun
}

func TestWindow(t *testing.T) {
	w := &window{lanes: map[ident.NodeID]*lane{}}
	for id := range ident.ReplicaID(1000) {
		w.enter(&ticket{node: 2, replica: id}, id == 900)
	}
	w.lanes[2].created = 10
	begun := beginAll(w)
	if len(begun) != 10 || !w.lanes[2].awaitsCreation() {
		t.Fatalf("the node has created 10 replicas, and %d have begun", len(begun))
	}
	w.lanes[2].created = 1000
	w.hurry(w.lanes[2].usual.Value(950))
	begun = append(begun, beginAll(w)...)
	if len(begun) != windowSize || begun[10].replica != 900 || begun[11].replica != 950 {
		t.Fatalf("%d have begun, first %+v and %+v", len(begun), begun[10], begun[11])
	}
	for i := 0; i < len(begun); i++ {
		w.stall(begun[i])
		begun = append(begun, beginAll(w)...)
	}
	if len(begun) != shareMost {
		t.Fatalf("%d have begun for a node that takes nothing", len(begun))
	}
	w.enter(&ticket{node: 3, replica: 1000}, false)
	w.lanes[3].created = 1001
	if got := beginAll(w); len(got) != 1 || got[0].node != 3 {
		t.Fatalf("%d have begun for another node", len(got))
	}
	w.leave(begun[0])
	if got := beginAll(w); len(got) != 1 || w.active != 2 {
		t.Fatalf("one has ended: %d have begun, and %d are active", len(got), w.active)
	}
}

// TestNoCreationAfterAFailedOne holds correctness rule 8.
func TestNoCreationAfterAFailedOne(t *testing.T) {
	wanted := make([]metadata.Wanted, 4*createAtOnce)
	for i := range wanted {
		wanted[i].Replica.ID = ident.ReplicaID(i)
	}
	rs, calls := &replicas{}, 0
	complete, err := rs.create(t.Context(), wanted, func([]metadata.Wanted) (bool, error) {
		calls++
		return calls != 2, errors.New("the disk is full") // the first portion is durable, but not opened
	})
	if complete || err == nil || calls != 2 || rs.created.Load() != createAtOnce {
		t.Errorf("complete: %v, after %d portions, up to %d: %v", complete, calls, rs.created.Load(), err)
	}
}

// countingLeader is a leader of the metadata that fails at first.
type countingLeader struct {
	commands
	model *model
	older bool

	mu                     sync.Mutex
	entries, running, most int
	from                   time.Time
}

func (l *countingLeader) Submit(_ context.Context, cmd metadata.Command) (any, error) {
	l.mu.Lock()
	l.running++
	l.most = max(l.most, l.running)
	l.mu.Unlock()
	time.Sleep(time.Millisecond)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running--
	switch {
	case time.Now().Before(l.from):
		return nil, raftgroup.ErrLeadershipLost
	case l.older && cmd.Kind() == new(metadata.UpdateReplicas).Kind():
		return nil, metadata.ErrNotUpgraded
	}
	l.entries++
	return l.model.do(cmd), nil
}

func TestRequestsShareEntries(t *testing.T) {
	for _, c := range []struct {
		partitions int32
		older      bool
		entries    int
	}{{singlesMost, false, singlesMost}, {700, false, 2}, {200, true, 200}} {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(t, 3)
			m.do(&metadata.CreateTopics{Topics: []metadata.NewTopic{
				{Name: "t", ID: metadata.TopicID{1}, Partitions: c.partitions, ReplicationFactor: 3},
			}})
			leader := &countingLeader{model: m, older: c.older, from: time.Now().Add(time.Second)}
			u := &updates{
				view: m.view(), commands: leader,
				moreCome: func() bool { return false },
			}
			for _, p := range m.cache.Image().Topic("t").Partitions {
				u.request(&metadata.ReplaceReplica{RaftGroup: p.RaftGroup, Replica: p.OnNode(1).ID})
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			u.run(ctx)
			if leader.entries != c.entries || leader.most > singlesMost || u.waiting() > 0 {
				t.Errorf("%+v: %d entries, %d at once, %d left", c, leader.entries, leader.most, u.waiting())
			}
		})
	}
}

// TestReplacementWaitsForACurrentImage: a replica that is found corrupt at the start may be newer than the Image in
// this node's checkpoint.
func TestReplacementWaitsForACurrentImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newModel(t, 1).view()
		c := New(Options{Node: 1, Metadata: v.metadata, Features: v.features, Current: make(chan struct{})})
		go runAfter(t.Context(), c.opt.Current, c.updates.run)
		c.RequestReplacement(t.Context(), 999, 77, "corrupt")
		time.Sleep(time.Minute)
		if c.updates.waiting() != 1 {
			t.Error("given up by an Image that is not known to be current")
		}
		close(c.opt.Current)
		synctest.Wait()
		if c.updates.waiting() != 0 {
			t.Error("the Image shows that the replica is unknown, and the request stays")
		}
	})
}

func TestLeadershipsReturnWithinAMinute(t *testing.T) {
	size, took := 0, time.Duration(0)
	for due := 7000; due > 0; due -= size {
		size = roundSize(size, due)
		took += returnEvery
	}
	if first := roundSize(0, 7000); took > time.Minute || first > returnFirst {
		t.Errorf("it takes %v, and %d move at first", took, first)
	}
}

// lateNode is two seconds late with its work.
type lateNode struct{ *loadedNode }

func (lateNode) Recovery() raftgroup.Recovery { return raftgroup.Recovery{Late: 2 * time.Second} }

func TestLateNodeIsPatient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leaderships{view: &view{groups: lateNode{}, away: newAbsence()}}
		go l.watchDelay(t.Context())
		l.PeerDown(2)
		time.Sleep(30 * time.Second)
		if l.skipped(2) || l.skipped(3) || l.mayBalance() {
			t.Errorf("node 2 is away for %v, and node 3 for %v", l.away.since(2), l.away.since(3))
		}
		time.Sleep(time.Minute)
		if !l.skipped(2) {
			t.Error("node 2 is never gone")
		}
	})
}

// TestOtherWorkDoesNotCountAsYielding: the node yields only for replacements, not for the upload of a backup.
func TestOtherWorkDoesNotCountAsYielding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := fairshare.New(fairshare.Options{})
		snapshots := scheduler.Background(fairshare.Kind{Name: "snapshots", Floor: 1 << 20})
		c := New(Options{Metadata: metadata.NewCache(), Snapshots: snapshots})
		fairsharetest.Congest(t.Context(), scheduler)
		for began := time.Now(); time.Since(began) < 5*time.Second; time.Sleep(time.Millisecond) {
			_ = snapshots.Wait(t.Context(), 32<<10) // the context lasts
		}
		if !snapshots.IsHeldBack() || c.YieldsToProducers() {
			t.Errorf("the upload is held back: %v; yields: %v", snapshots.IsHeldBack(), c.YieldsToProducers())
		}

		c.changes.unfinished.Store(true)
		if !c.YieldsToProducers() {
			t.Error("the node does not yield beside a replacement")
		}
	})
}
