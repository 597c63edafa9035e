package stopguard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
)

// cluster has the guards of the nodes 1 to 3. Its may-stop check can spare one node.
type cluster struct {
	transport.Sender
	t        *testing.T
	metadata *metadata.Cache
	guards   map[ident.NodeID]*Guard
	// unanswered has the error of each call to a node.
	unanswered map[ident.NodeID]error
	checkErr   error

	serving, ready, replicates bool
}

var errSilent = errors.New("silent")

func inCluster(t *testing.T, test func(*cluster)) {
	image := []string{`{"format":"chronik-metadata","version":13,"index":9,"level":1,"cluster_id":"c",` +
		`"coordinators":1,"next_group":2,"next_replica":2,"next_producer_id":0}`}
	for node := 1; node <= 3; node++ {
		image = append(image, fmt.Sprintf(`{"broker":{"node":%d,"store":"%032d"}}`, node, node))
	}
	image = append(image,
		`{"group":{"group":1,"generation":1,"replicas":[{"id":1,"node":1,"store":"00000000000000000000000000000001"}]}}`,
		`{"end":4}`)

	synctest.Test(t, func(t *testing.T) {
		cache := metadata.NewCache()
		testkit.Must(metadata.Open(cache)(nil, "", []byte(strings.Join(image, "\n")), nil))

		c := &cluster{
			t: t, metadata: cache, guards: map[ident.NodeID]*Guard{}, unanswered: map[ident.NodeID]error{},
			serving: true, ready: true, replicates: true,
		}
		for node := ident.NodeID(1); node <= 3; node++ {
			c.starts(node)
		}
		time.Sleep(transport.NameLifetime)
		test(c)
	})
}

// starts gives a node a new process.
func (c *cluster) starts(node ident.NodeID) {
	delete(c.unanswered, node)
	c.guards[node] = New(Options{
		Self: peers.Self{
			Node: node, Log: slog.New(slog.DiscardHandler), Metadata: c.metadata, Sender: c, Methods: peers.NewMethods(),
		},
		MayStop: c.mayStop, Serving: func() bool { return c.serving }, Ready: func() bool { return c.ready },
		Replicates: func() bool { return c.replicates },
	})
}

func (c *cluster) Connected(ident.NodeID) bool { return true }

// Call takes some time, which keeps hooks in step that begin together.
func (c *cluster) Call(ctx context.Context, node ident.NodeID, method string, req []byte) ([]byte, error) {
	time.Sleep(time.Millisecond)
	if err := c.unanswered[node]; err != nil {
		return nil, err
	}
	return c.guards[node].opt.Methods.Call(ctx, transport.PeerInfo{}, method, req)
}

func (c *cluster) mayStop(_ context.Context, q api.StopQuestion) (api.StopCheck, error) {
	time.Sleep(time.Millisecond / 2)
	if c.checkErr != nil {
		return api.StopCheck{}, c.checkErr
	}
	if len(q.Nodes) > 1 {
		return api.StopCheck{Risks: []api.StopRisk{{Text: "no majority"}}}, nil
	}
	return api.StopCheck{Safe: true}, nil
}

// ask lets the hooks of some nodes ask at the same time, and checks which of them get consent.
func (c *cluster) ask(nodes []ident.NodeID, want ...ident.NodeID) {
	c.t.Helper()
	got := task.Map(nodes, func(node ident.NodeID) ident.NodeID {
		if check, _ := c.guards[node].Ask(c.t.Context(), false); check.Safe {
			return node
		}
		return 0
	})
	if got = slices.DeleteFunc(got, func(node ident.NodeID) bool { return node == 0 }); !slices.Equal(got, want) {
		c.t.Fatalf("of the nodes %v, %v may stop, want %v", nodes, got, want)
	}
}

func (c *cluster) consents(node ident.NodeID) {
	c.t.Helper()
	c.ask([]ident.NodeID{node}, node)
}

func (c *cluster) waits(node ident.NodeID) {
	c.t.Helper()
	c.ask([]ident.NodeID{node})
}

// leaves stops a node with consent.
func (c *cluster) leaves(node ident.NodeID) {
	c.t.Helper()
	c.consents(node)
	c.unanswered[node] = errSilent
}

func TestWhoMayStop(t *testing.T) {
	for name, test := range map[string]func(*cluster){
		"of two at once the higher id withdraws": func(c *cluster) {
			c.ask([]ident.NodeID{2, 3}) // each sees the claim of the other
			c.waits(3)
			c.consents(2)
			c.waits(3)
		},
		"a consent counts until it expires": func(c *cluster) {
			c.consents(3)
			time.Sleep(consentLasts - time.Second)
			c.waits(1)
			time.Sleep(time.Second)
			c.consents(1)
		},
		"a consent does not expire during the shutdown": func(c *cluster) {
			c.consents(3)
			c.guards[3].Shutdown()
			time.Sleep(2 * consentLasts)
			c.waits(1)
		},
		"a restarted node counts as gone while DNS caches have its former address": func(c *cluster) {
			c.leaves(3)
			c.starts(3)
			time.Sleep(transport.NameLifetime - time.Second)
			c.waits(2)
			time.Sleep(time.Second)
			c.consents(2)
		},
		"a restarted node does not wait for itself": func(c *cluster) {
			c.starts(3)
			c.consents(3)
		},
		"a silent node may have a claim": func(c *cluster) {
			c.unanswered[3] = errSilent
			c.waits(1)
		},
		"a failed check is no consent and no claim": func(c *cluster) {
			c.checkErr = errors.New("no metadata")
			c.waits(1)
			c.checkErr = nil
			c.consents(2)
		},
		"a starting node needs the check only if it replicates": func(c *cluster) {
			c.serving, c.checkErr = false, errors.New("no metadata")
			c.ask([]ident.NodeID{1, 2, 3})
			c.replicates = false
			c.consents(1)
		},
	} {
		t.Run(name, func(t *testing.T) { inCluster(t, test) })
	}
}

func TestAStopOfTheWholeCluster(t *testing.T) {
	for name, test := range map[string]func(*cluster){
		"all at once": func(c *cluster) { c.ask([]ident.NodeID{1, 2, 3}, 1, 2, 3) },
		"all have just started": func(c *cluster) {
			for node := range c.guards {
				c.starts(node)
			}
			c.ask([]ident.NodeID{1, 2, 3}, 1, 2, 3)
		},
		"nodes that are not ready take turns": func(c *cluster) {
			c.ready = false
			c.ask([]ident.NodeID{1, 2, 3})
			c.waits(3)
			c.waits(2)
			c.consents(1)
		},
		"the first has just left": func(c *cluster) {
			c.leaves(3)
			time.Sleep(together - time.Second)
			c.waits(2)
			c.leaves(1)
			time.Sleep(2 * time.Second) // by now, only node 1 has seen that all were stopping
			c.consents(2)
		},
		"the first has not returned": func(c *cluster) {
			c.leaves(3)
			time.Sleep(together)
			c.ask([]ident.NodeID{1, 2})
		},
		"the first has returned and crashed": func(c *cluster) {
			c.leaves(3)
			c.guards[1].PeerUp(3)
			c.guards[2].PeerUp(3)
			c.ask([]ident.NodeID{1, 2})
		},
		"a hook has ended": func(c *cluster) {
			c.consents(3)
			c.waits(2)
			time.Sleep(hookPause)
			c.waits(1)
		},
	} {
		t.Run(name, func(t *testing.T) { inCluster(t, test) })
	}
}

func TestOnlyAWaitingHookIsAProblem(t *testing.T) {
	inCluster(t, func(c *cluster) {
		wantProblems := func(when string, want int) {
			if got := c.guards[1].Problems(); len(got) != want || (want > 0 && got[0].Kind != finding.StopWaits.Name) {
				c.t.Errorf("%s: %+v", when, got)
			}
		}

		c.unanswered[3] = errSilent
		c.waits(1)
		wantProblems("during the wait", 1)
		time.Sleep(hookPause + time.Second)
		wantProblems("after the end of the hook", 0)

		c.waits(1)
		delete(c.unanswered, 3)
		c.consents(1)
		wantProblems("after the consent", 0)
	})
}
