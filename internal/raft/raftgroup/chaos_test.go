package raftgroup

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// Power cuts, cut connections, loss and delay, during checkpoints, trims and installs: every acknowledged write
// stays, every replica ends with the same state, no replica is quarantined, and no pin is left.
func TestChaos(t *testing.T) {
	for seed := range seeds(6) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inCluster(t, 3, smallSteps, func(c *cluster) { (&chaos{c: c, rng: rand.New(rand.NewPCG(seed, 3))}).run() })
		})
	}
}

// seeds returns the number of random runs. The race detector finds a race without the unlucky order of events, so it
// needs only two.
func seeds(n uint64) uint64 {
	if testkit.Racing {
		return 2
	}
	return n
}

type chaos struct {
	c     *cluster
	rng   *rand.Rand
	down  map[ident.NodeID]*vfs.MemFS
	acked map[string]string
	seq   int
}

func (x *chaos) run() {
	c := x.c
	x.down = make(map[ident.NodeID]*vfs.MemFS)
	x.acked = make(map[string]string)
	c.create(3)
	for range 120 {
		x.step()
	}
	c.net.HealAll()
	c.net.SetLoss(0)
	c.net.SetDelay(0, 0)
	c.net.SetReorder(false)
	for id := range x.down {
		x.boot(id)
	}
	c.put("end", "1")
	x.acked["end"] = "1"
	c.eventually("same state everywhere", func() bool { return x.same() })
	time.Sleep(3 * time.Minute) // a pin of a deposed leader ends by its expiry
	for id, nd := range c.nodes {
		if n := nd.srv.Stats().Pins; n != 0 {
			c.t.Errorf("node %d: %d pins left", id, n)
		}
		if err := nd.ev.quarantine(nd.replica().ID()); err != nil {
			c.t.Errorf("node %d: %v", id, err)
		}
		if st := nd.replica().Status(); st.State != StateRunning {
			c.t.Errorf("node %d: %+v", id, st)
		}
	}
}

func (x *chaos) boot(id ident.NodeID) {
	disk := x.down[id]
	delete(x.down, id)
	x.c.boot(id, dirIDOf(id, 0), disk)
}

func (x *chaos) step() {
	c := x.c
	id := ident.NodeID(x.rng.IntN(3) + 1)
	switch x.rng.IntN(12) {
	case 0:
		if nd := c.nodes[id]; nd != nil {
			x.down[id] = nd.kill(x.rng.IntN(2) * 50)
		}
	case 1, 2:
		if x.down[id] != nil {
			x.boot(id)
		}
	case 3:
		c.net.Isolate(id)
	case 4:
		c.net.HealAll()
	case 5:
		c.net.SetLoss(float64(x.rng.IntN(3)) / 20)
	case 6:
		c.net.SetDelay(0, time.Duration(x.rng.IntN(80))*time.Millisecond)
	case 7:
		if nd := c.nodes[id]; nd != nil {
			nd.replica().TransferLeadership(0)
		}
	default:
		x.write()
	}
	time.Sleep(time.Duration(x.rng.IntN(400)) * time.Millisecond)
}

// write proposes a burst on the leader and remembers the acknowledged writes.
func (x *chaos) write() {
	l := x.c.leads()
	if l == nil {
		return
	}
	n := 1 + x.rng.IntN(30)
	from := x.seq
	ws := make([]waiter, n)
	for i := range n {
		ws[i] = make(waiter, 1)
		l.replica().Propose(fmt.Appendf(nil, "c%d=%d", from+i, from+i),
			ProposeOptions{Deadline: time.Now().Add(time.Second)}, ws[i])
	}
	x.seq += n
	for i := range n {
		if got := <-ws[i]; got.err == nil {
			x.acked[fmt.Sprintf("c%d", from+i)] = fmt.Sprint(from + i)
		}
	}
}

func (x *chaos) same() bool {
	want := -1
	for _, nd := range x.c.nodes {
		sm := nd.sm()
		if want < 0 {
			want = sm.Len()
		}
		if sm.Len() != want {
			return false
		}
		for k, v := range x.acked {
			if sm.Get(k) != v {
				return false
			}
		}
	}
	return len(x.c.nodes) == 3
}

// Groups that are mostly idle, in a network that loses, delays, reorders and cuts messages, also one way, on nodes
// that lose power. When the network works again, each group has one leader that every replica knows, long before a
// replica would wake by itself, and without any client. Acknowledged writes stay.
func TestRule30Chaos(t *testing.T) {
	for seed := range seeds(8) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inCluster(t, 3, smallSteps, func(c *cluster) {
				x := &chaos{
					c:     c,
					rng:   rand.New(rand.NewPCG(seed, 30)),
					down:  make(map[ident.NodeID]*vfs.MemFS),
					acked: make(map[string]string),
				}
				c.create(3)
				for range 6 {
					x.idleRound()
				}
			})
		})
	}
}

// idleRound disturbs a mostly idle group, heals the network, and checks the group.
func (x *chaos) idleRound() {
	c := x.c
	for range 12 {
		a, b := ident.NodeID(x.rng.IntN(3)+1), ident.NodeID(x.rng.IntN(3)+1)
		switch x.rng.IntN(14) {
		case 0:
			if nd := c.nodes[a]; nd != nil && len(x.down) == 0 {
				x.down[a] = nd.kill(0)
			}
		case 1, 2:
			if x.down[a] != nil {
				x.boot(a)
			}
		case 3, 4:
			c.net.Drop(a, b, true)
		case 5:
			c.net.Isolate(a)
		case 6, 7:
			c.net.HealAll()
		case 8:
			c.net.SetLoss(float64(x.rng.IntN(4)) / 10)
		case 9:
			c.net.SetDelay(0, time.Duration(x.rng.IntN(200))*time.Millisecond)
			c.net.SetReorder(x.rng.IntN(2) == 0)
		case 10:
			if nd := c.nodes[a]; nd != nil {
				nd.replica().TransferLeadership(0)
			}
		case 11:
			x.write()
		default:
		}
		time.Sleep(time.Duration(x.rng.IntN(2500)) * time.Millisecond)
	}
	c.net.HealAll()
	c.net.SetLoss(0)
	c.net.SetDelay(0, 0)
	c.net.SetReorder(false)
	for id := range x.down {
		x.boot(id)
	}
	c.within(10*time.Second, "one leader that all know", func() bool {
		l := c.leads()
		if l == nil {
			return false
		}
		for _, nd := range c.nodes {
			if nd.replica().Status().LeaderNode != l.id || (nd != l && nd.replica().IsLeader()) {
				return false
			}
		}
		return true
	})
	// If a receiver gives up a snapshot, because another leader has the entries that it lacks, the sender keeps the
	// pin for two minutes and stays awake.
	c.within(3*time.Minute, "all are idle", c.allIdle)
	x.seq++
	c.put(fmt.Sprintf("end%d", x.seq), "1")
	x.acked[fmt.Sprintf("end%d", x.seq)] = "1"
	c.eventually("same state everywhere", x.same)
}
