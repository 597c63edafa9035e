package raftgroup

import (
	"testing"
	"time"

	"chronik/internal/raft/transport"
)

// The leader changes while a follower receives a snapshot, or before it hears of it. Then the follower is removed, as
// after a cancelled move. No node keeps a pin until its lease ends.
func TestPinsEndAfterALeaderChange(t *testing.T) {
	for name, heard := range map[string]bool{"receiving": true, "not heard": false} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, smallSteps, func(c *cluster) {
				c.create(3)
				c.fill("k", 0, 20)
				f := c.follower()
				id, dirID := f.id, f.dirID
				disk := f.kill(0)
				c.fill("k", 20, 90)
				l := c.trimmedLeader(80)
				c.net.SetDelay(100*time.Millisecond, 150*time.Millisecond)
				back := c.boot(id, dirID, disk)
				if !heard {
					back.setFilter(func(_ transport.PeerInfo, it item) bool { return it.kind == itemOffer })
				}
				c.eventually("the snapshot is offered", func() bool {
					return l.srv.Stats().Pins > 0 && heard == (back.replica().Status().State == StateReceiving)
				})
				for _, o := range c.nodes {
					if o != l && o != back {
						l.replica().TransferLeadership(o.replica().ID())
					}
				}
				c.eventually("another leader", func() bool { o := c.leads(); return o != nil && o != l })
				must(t, back.host.Remove(back.replica().ID()))
				time.Sleep(10 * time.Second)
				if n := l.srv.Stats().Pins; n > 0 {
					t.Errorf("%d pins at the old leader", n)
				}
			})
		})
	}
}
