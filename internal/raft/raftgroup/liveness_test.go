package raftgroup

import (
	"sync"
	"testing"
	"time"

	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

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
		c.within(a.monitor.Silence()+2*a.opt.HeartbeatInterval, "each is silent to the other",
			func() bool { return a.Silent(2) && b.Silent(1) })
		c.nodes[1].setFilter(nil)
		c.within(3*a.opt.HeartbeatInterval, "each is heard", func() bool { return !a.Silent(2) && !b.Silent(1) })
		if a.Silent(3) {
			t.Error("a node that sends no beats is silent")
		}
	})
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
