package raftgroup

import (
	"sync"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// To a process that stood still itself, no peer is silent: it does not know yet.
func TestNobodyIsSilentAfterAStandstill(t *testing.T) {
	const silence = time.Second
	for _, step := range []time.Duration{silence / 2, 3 * silence} {
		c := newContacts()
		c.connect(2, dirIDOf(2, 0))
		c.onHeartbeat(2, 7, c.ownEpoch())
		now, grace := time.Now(), max(step-silence, 0)
		c.check(now, silence, grace)
		for range 3 {
			now = now.Add(step)
			c.check(now, silence, grace)
		}
		if stood := step >= silence; c.isSilent(2) == stood {
			t.Errorf("looks every %v: silent %v", step, c.isSilent(2))
		}
	}
}

// A node whose messages are lost is silent, and the others are silent to it, until messages arrive again. Its
// connection stays. A node that sends no node heartbeats never counts as silent.
func TestSilentPeer(t *testing.T) {
	inCluster(t, 3, func(c *cluster) { c.tune = func(o *Options) { o.NeverQuiesce = o.Node == 3 } }, func(c *cluster) {
		a, b := c.nodes[1].host, c.nodes[2].host
		<-time.After(2 * time.Second)
		if a.Silent(2) || b.Silent(1) {
			t.Error("nodes that hear each other are silent")
		}
		c.nodes[1].setFilter(func(from transport.PeerInfo, _ raftwire.Item) bool { return from.Node == 2 })
		c.within(a.opt.silence()+2*a.opt.HeartbeatInterval, "each is silent to the other",
			func() bool { return a.Silent(2) && b.Silent(1) })
		c.nodes[1].setFilter(nil)
		c.within(3*a.opt.HeartbeatInterval, "each is heard", func() bool { return !a.Silent(2) && !b.Silent(1) })
		if a.Silent(3) {
			t.Error("a node that sends no beats is silent")
		}
	})
}

// Contact needs that both sides have heard each other lately. A process that stood still knows nothing.
func TestContacts(t *testing.T) {
	const silence = 500 * time.Millisecond
	t0 := time.Now()
	at := func(d time.Duration) time.Time { return t0.Add(d) }
	c := newContacts()
	c.connect(2, dirIDOf(2, 0))
	look := func(d time.Duration) []ident.NodeID { _, lost := c.check(at(d), silence, 0); return lost }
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
	c.peers[2].heard = at(0)
	heartbeats, _ := c.check(at(100*time.Millisecond), silence, 0)
	if c.epochOf(2) != 0 || len(heartbeats) != 1 || heartbeats[0].echo != 7 {
		t.Errorf("in contact with one that does not hear us, or %+v", heartbeats)
	}
	c.onHeartbeat(2, 7, c.ownEpoch())
	c.peers[2].heard = at(100 * time.Millisecond)
	if c.epochOf(2) != 0 {
		t.Error("contact before the next check")
	}
	if lost := look(200 * time.Millisecond); len(lost) != 0 || c.epochOf(2) != 7 {
		t.Errorf("lost %v, contact %d", lost, c.epochOf(2))
	}
	if !c.onHeartbeat(2, 8, c.ownEpoch()) {
		t.Error("a change of the epoch is not reported")
	}
	c.peers[2].heard = at(200 * time.Millisecond)
	look(300 * time.Millisecond)
	look(500 * time.Millisecond)
	if lost := look(700 * time.Millisecond); len(lost) != 1 || c.epochOf(2) != 0 {
		t.Errorf("silent for 500 ms: lost %v, contact %d", lost, c.epochOf(2))
	}
	if heartbeats, _ := c.check(at(800*time.Millisecond), silence, 0); heartbeats[0].echo != 0 {
		t.Error("a beat names the epoch of a silent peer")
	}
	c.onHeartbeat(2, 8, c.ownEpoch())
	c.peers[2].heard = at(900 * time.Millisecond)
	look(time.Second)
	if c.epochOf(2) != 8 {
		t.Error("no contact again")
	}
	c.peers[2].heard = at(1500 * time.Millisecond)
	if lost := look(1500 * time.Millisecond); len(lost) != 1 || c.epochOf(2) != 0 {
		t.Errorf("after standing still for 500 ms: lost %v, contact %d", lost, c.epochOf(2))
	}
	c.disconnect(2)
	if c.epochOf(2) != 0 || c.onHeartbeat(2, 9, 1) {
		t.Error("a disconnected peer counts")
	}
}

// A node whose raft worker is stuck sends no node heartbeats.
func TestNoHeartbeatsWhileStuck(t *testing.T) {
	inCluster(t, 2, nil, func(c *cluster) {
		c.create(2)
		c.waitIdle()
		l, f := c.leader(), c.follower()
		until := make(chan struct{})
		release := sync.OnceFunc(func() { close(until) })
		defer release()
		l.replica().onRaftWorker(func(_ *raftSide, _ *raftwire.Outbox) { <-until })
		c.within(2*time.Second, "the follower wakes", func() bool { return !f.replica().Status().Idle })
		release()
		c.waitIdle()
	})
}
