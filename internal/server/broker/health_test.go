package broker

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/raft/transport"
	"chronik/internal/server/health"
)

// TestHealth: a node gives a verdict about the whole cluster. It asks the others over the connections between the
// nodes. A node whose raft.listen is not the address in cluster.peers names that mistake, and does not advise to
// recover.
func TestHealth(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	verdict := func(want string) {
		t.Helper()
		eventually(t, "the verdict "+want, func() error {
			h := c.b[1].Source().Health(t.Context())
			if want == "" != h.Healthy || !strings.Contains(fmt.Sprint(h.Problems), want) {
				return fmt.Errorf("%+v", h)
			}
			return nil
		})
	}
	c.start(1)
	verdict(health.NodeStarting)
	c.start(2, 3)
	c.serving(1, 2, 3)
	verdict("")
	if h := c.b[1].Source().Health(t.Context()); len(h.Nodes) != 3 || h.Nodes[2].Version != "test" ||
		h.Nodes[2].Disk == nil || h.Nodes[2].Replicas != 1 {
		t.Errorf("%+v", h.Nodes)
	}
	c.stop(3)
	verdict(health.NodeDown)
	right := c.cfg[3].Raft.Listen
	c.cfg[3].Raft.Listen = testkit.Addr(t)
	c.start(3)
	eventually(t, "node 3 names the wrong address", func() error {
		err := c.b[3].Source().Ready()
		want := fmt.Sprintf("nodes [1 2] answer, but cannot connect to this node at %s, its address in "+
			"cluster.peers; raft.listen is %s", right, c.cfg[3].Raft.Listen)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "recover") {
			return fmt.Errorf("%w, want %s", err, want)
		}
		return nil
	})
	c.stop(3)
	c.cfg[3].Raft.Listen = right
	c.net[3] = Net{Receive: func(h transport.Handler) transport.Handler { return oldHandler{h} }}
	c.start(3)
	verdict("release 0.4.0 or older")
}

// oldHandler does not know the method, like a node of release 0.4.0.
type oldHandler struct{ transport.Handler }

func (h oldHandler) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	if method == "admin.state" {
		method = "no method"
	}
	return h.Handler.Call(ctx, from, method, req)
}
