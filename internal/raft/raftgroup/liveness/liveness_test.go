package liveness

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

const testTick = 100 * time.Millisecond

func dirIDOf(n ident.NodeID, life byte) ident.DirectoryID { return ident.DirectoryID{byte(n), life, 1} }

// To a process that stood still itself, no peer is silent: it does not know yet.
func TestNobodyIsSilentAfterAStandstill(t *testing.T) {
	const silence = time.Second
	for _, step := range []time.Duration{silence / 2, 3 * silence} {
		c := newContacts()
		c.connect(2, dirIDOf(2, 0))
		c.onHeartbeat(2, 7, c.ownEpoch())
		now, grace := time.Now(), max(step-silence, 0)
		c.update(now, silence, grace)
		for range 3 {
			now = now.Add(step)
			c.update(now, silence, grace)
		}
		if stood := step >= silence; c.isSilent(2) == stood {
			t.Errorf("looks every %v: silent %v", step, c.isSilent(2))
		}
	}
}

// Contact needs that both sides have heard each other lately. A process that stood still knows nothing.
func TestContacts(t *testing.T) {
	const silence = 500 * time.Millisecond
	t0 := time.Now()
	at := func(d time.Duration) time.Time { return t0.Add(d) }
	c := newContacts()
	c.connect(2, dirIDOf(2, 0))
	look := func(d time.Duration) []ident.NodeID { _, lost := c.update(at(d), silence, 0); return lost }
	if c.onHeartbeat(3, 1, 1) || c.epochOf(3) != 0 {
		t.Error("an unknown peer counts")
	}
	look(0)
	if c.epochOf(2) != 0 {
		t.Error("in contact without a beat")
	}
	if c.onHeartbeat(2, 7, 0) {
		t.Error("the first epoch is taken for a change")
	}
	c.peers[2].heardAt = at(0)
	heartbeats, _ := c.update(at(100*time.Millisecond), silence, 0)
	if c.epochOf(2) != 0 || len(heartbeats) != 1 || heartbeats[0].echo != 7 {
		t.Errorf("in contact with one that does not hear us, or %+v", heartbeats)
	}
	c.onHeartbeat(2, 7, c.ownEpoch())
	c.peers[2].heardAt = at(100 * time.Millisecond)
	if c.epochOf(2) != 0 {
		t.Error("contact before the next check")
	}
	if lost := look(200 * time.Millisecond); len(lost) != 0 || c.epochOf(2) != 7 {
		t.Errorf("lost %v, contact %d", lost, c.epochOf(2))
	}
	if !c.onHeartbeat(2, 8, c.ownEpoch()) {
		t.Error("a change of the epoch is not reported")
	}
	c.peers[2].heardAt = at(200 * time.Millisecond)
	look(300 * time.Millisecond)
	look(500 * time.Millisecond)
	if lost := look(700 * time.Millisecond); len(lost) != 1 || c.epochOf(2) != 0 {
		t.Errorf("silent for 500 ms: lost %v, contact %d", lost, c.epochOf(2))
	}
	if heartbeats, _ := c.update(at(800*time.Millisecond), silence, 0); heartbeats[0].echo != 0 {
		t.Error("a beat names the epoch of a silent peer")
	}
	c.onHeartbeat(2, 8, c.ownEpoch())
	c.peers[2].heardAt = at(900 * time.Millisecond)
	look(time.Second)
	if c.epochOf(2) != 8 {
		t.Error("no contact again")
	}
	c.peers[2].heardAt = at(1500 * time.Millisecond)
	if lost := look(1500 * time.Millisecond); len(lost) != 1 || c.epochOf(2) != 0 {
		t.Errorf("after standing still for 500 ms: lost %v, contact %d", lost, c.epochOf(2))
	}
	c.disconnect(2)
	if c.epochOf(2) != 0 || c.onHeartbeat(2, 9, 1) {
		t.Error("a disconnected peer counts")
	}
}

// testNodes are the monitors of nodes 1 to 3, which hand each other their frames. Node n has replica n of one group.
type testNodes struct {
	transport.Sender
	monitors [4]*Monitor
	// muted is the node whose frames are lost.
	muted        ident.NodeID
	resignations int
	epochChanges int
}

func newTestNodes() *testNodes {
	n := &testNodes{}
	for id := ident.NodeID(1); id <= 3; id++ {
		n.monitors[id] = NewMonitor(Options{
			Endpoint:        &raftwire.Endpoint{Node: id, DurableLSN: func() uint64 { return 0 }, Sender: n},
			ElectionTimeout: 10 * testTick, HeartbeatInterval: testTick,
		})
		for peer := ident.NodeID(1); peer <= 3; peer++ {
			if peer != id {
				n.monitors[id].Connect(peer, dirIDOf(peer, 0))
			}
		}
	}
	n.tick(3)
	return n
}

func (n *testNodes) Send(to ident.NodeID, _ transport.Class, bufs ...[]byte) bool {
	_, err := raftwire.Decode(slices.Concat(bufs...), func(it raftwire.Item) {
		switch {
		case it.Source.Node == n.muted:
		case it.Code == raftwire.LeaderResigned:
			n.resignations++
		case n.monitors[to].HandleStatus(it.Source.Node, &it):
			n.epochChanges++
		}
	})
	return err == nil
}

func (n *testNodes) tick(times int) {
	for range times {
		time.Sleep(testTick)
		for _, m := range n.monitors[1:] {
			m.Tick(time.Now(), 0, true)
		}
	}
}

func (n *testNodes) activity(node ident.NodeID) *Activity {
	var members []etcdraft.Member
	for id := ident.NodeID(1); id <= 3; id++ {
		members = append(members, etcdraft.Member{Replica: ident.ReplicaID(id), Node: id, DirectoryID: dirIDOf(id, 0)})
	}
	roster := NewRoster(n.monitors[node], 7, ident.ReplicaID(node), etcdraft.NewMembership(members))
	return NewActivity(roster, NewFollowers(roster))
}

var following = etcdraft.State{Role: raft.StateFollower, Lead: 1, Term: 2, Last: 5}

func TestRuleB4TicksAreWithheldOnlyDuringContact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNodes()
		a := n.activity(2)
		raftTicks := func(ticks int) (got int) {
			for range ticks {
				got += a.TicksForRaft(following, 1)
			}
			return got
		}
		if got := raftTicks(3 * Slowdown); got != lateAfter+3 || a.LeaderIsSilent(following) {
			t.Errorf("raft got %d ticks while the leader's node was in contact", got)
		}

		n.muted = 1
		n.tick(10)
		if got := raftTicks(Slowdown); got != Slowdown || !a.LeaderIsSilent(following) {
			t.Errorf("raft got %d ticks while the leader's node was silent", got)
		}
	})
}

// An idle follower would never learn of a resignation that its node has missed.
func TestRule30MissedResignationVoidsARequestToQuiesce(t *testing.T) {
	for _, lost := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := newTestNodes()
			request := &raftwire.Item{
				Kind: raftwire.KindQuiesce, From: 1, Source: &raftwire.Source{Node: 1}, Term: 2, Index: 5,
				Epoch: n.monitors[1].Epoch(),
			}

			n.activity(1).roster.Resign(1)
			if lost {
				n.muted = 1
			}
			n.tick(1)
			n.muted = 0
			n.tick(1)

			a := n.activity(2)
			a.NoteItem(following, request)
			valid := a.KeepRequestIfValid(following, true)
			if valid == lost || (n.epochChanges > 0) != lost || (n.resignations > 0) == lost {
				t.Errorf("lost %v: valid %v, %d changes of the epoch, %d resignations", lost, valid, n.epochChanges,
					n.resignations)
			}
		})
	}
}

func TestRuleB5EventsWakeOnlyThoseConcerned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNodes()
		leading := etcdraft.State{Role: raft.StateLeader, Lead: 2}
		for _, c := range []struct {
			state etcdraft.State
			event Event
			want  bool
		}{
			{following, Event{1, EpochChanged}, true},
			{following, Event{3, EpochChanged}, false},
			{following, Event{1, NodeSilent}, false}, // it stands for election without waking first
			{leading, Event{3, NodeConnected}, true},
			{leading, Event{4, NodeConnected}, false},
			{leading, Event{3, NodeSilent}, false}, // the majority stays
		} {
			a := n.activity(2)
			a.GoIdle(c.state, 1, time.Time{})
			a.NoteEvent(c.state, c.event, false)
			if a.WakeIsDue() != c.want {
				t.Errorf("%+v", c)
			}
		}
	})
}

func TestRuleB6LateNodeIsPatient(t *testing.T) {
	const silence, tick = time.Second, 100 * time.Millisecond
	for _, grace := range []time.Duration{0, 4 * time.Second} {
		c := newContacts()
		c.connect(2, dirIDOf(2, 0))
		c.onHeartbeat(2, 7, c.ownEpoch())
		began, waited := time.Now(), time.Duration(0)
		for !c.isSilent(2) && waited < time.Minute {
			waited += tick
			c.update(began.Add(waited), silence, grace)
			if waited >= silence && c.peers[2].certain {
				t.Fatalf("the contact is certain after %v", waited)
			}
		}
		if waited < silence+grace-tick || waited > silence+grace {
			t.Errorf("with a grace of %v, the peer is silent after %v", grace, waited)
		}
	}
}
