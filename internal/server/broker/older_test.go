//go:build integration

package broker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/transport"
)

// release09 announces the cluster version of that release.
type release09 struct{ transport.Handler }

func (h release09) Hello() []byte {
	hello := testkit.Must(identity.DecodeHello(h.Handler.Hello()))
	hello.MaxVersion = feature.V09
	return testkit.Must(hello.Encode())
}

// release05 refuses each stream as that release does.
type release05 struct{ transport.Handler }

func (release05) Hello() []byte { return nil }

func (release05) AcceptHello([]byte) (transport.PeerInfo, error) {
	return transport.PeerInfo{}, errors.New("a plain stream carries entries only")
}

func TestAnOlderNodeIsRefused(t *testing.T) {
	for name, older := range map[string]func(transport.Handler) transport.Handler{
		"0.9": func(h transport.Handler) transport.Handler { return release09{h} },
		"0.5": func(h transport.Handler) transport.Handler { return release05{h} },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 3, func(t *testing.T, c *trio) { refusesOlderNode(t, c, older) })
		})
	}
}

func refusesOlderNode(t *testing.T, c *trio, older func(transport.Handler) transport.Handler) {
	reported := func() bool {
		return slices.ContainsFunc(c.broker(1).Source().Health(t.Context()).Problems, func(p api.Problem) bool {
			return p.Kind == "release_too_old" && slices.Equal(p.Nodes, []int32{3})
		})
	}
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	c.Stop(3)
	c.Node(3).Net.Receive = older
	c.Start(3)
	time.Sleep(time.Minute)
	if connected := c.parts(1).tr.Connected(3); connected || !reported() {
		t.Errorf("connected: %v, reported: %v", connected, reported())
	}

	// Without a majority, the node names the release. Advice about lost disks would be dangerous.
	c.Stop(2)
	time.Sleep(time.Minute)
	why := fmt.Sprint(c.broker(1).Source().Ready())
	testkit.Golden(t, "not ready", why, testkit.MaskDurations)
	if strings.Contains(why, "recover") {
		t.Errorf("the node is not ready because of: %s", why)
	}

	c.Stop(3)
	c.Node(3).Net.Receive = nil
	c.Start(2, 3)
	c.serving(1, 2, 3)
	if reported() {
		t.Error("the node is reported after its upgrade")
	}
}
