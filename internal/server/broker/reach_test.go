package broker

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"

	"chronik/internal/base/ident"
)

// wiring refuses connections between some nodes.
type wiring struct {
	c   *trio
	mu  sync.Mutex
	cut [2]int
}

func (w *wiring) of(node int) Net {
	return Net{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		w.mu.Lock()
		cut := w.cut
		w.mu.Unlock()
		for i, from := range cut {
			if to := cut[1-i]; from == node && addr == w.c.cfg[to].Raft.Listen {
				return nil, errors.New("the line is cut")
			}
		}
		var d net.Dialer
		return d.DialContext(ctx, "tcp", addr)
	}}
}

func (w *wiring) set(a, b int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = [2]int{a, b}
}

// TestLeadershipGoesToWhoReachesAll: a node that its leaders do not reach still comes back, because a third node
// reaches both.
func TestLeadershipGoesToWhoReachesAll(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	w := &wiring{c: c}
	for i := 1; i <= 3; i++ {
		c.net[i] = w.of(i)
	}
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 4)
	var leader ident.NodeID
	eventually(t, "a metadata leader", func() error {
		leader = c.b[1].session().leaders.Get(ident.MetaRaftGroup).Node
		if leader == 0 {
			return errors.New("none")
		}
		return nil
	})
	away := 1 + int(leader)%3
	third := 6 - away - int(leader)
	c.stop(away)
	w.set(int(leader), away)
	c.start(away)
	s := c.b[away].session()
	eventually(t, "it says what it waits for", func() error {
		err := c.b[away].Source().Ready()
		if err == nil || !strings.Contains(err.Error(), "no leader of it is heard; in reach: nodes ["+
			ident.NodeID(third).String()+"], out of reach: nodes ["+leader.String()+"]") {
			return errors.Join(errors.New("not yet"), err)
		}
		return nil
	})
	c.serving(away)
	eventually(t, "it is ready", func() error { return c.b[away].Source().Ready() })
	for _, r := range s.host.Replicas() {
		if got := r.Status().LeaderNode; int(got) != third && int(got) != away {
			t.Errorf("%s is led by node %d, which node %d does not reach", r.Status().Name, got, away)
		}
	}
	c.records(away, 4)
	w.set(0, 0)
}
