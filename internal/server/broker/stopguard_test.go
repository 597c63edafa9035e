//go:build integration

package broker

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/transport"
)

// hook asks as the preStop hook of a node does, and reports whether it gets consent in time.
func (c *trio) hook(id int, wait time.Duration) bool {
	for end := time.Now().Add(wait); ; time.Sleep(time.Second / 2) {
		w := httptest.NewRecorder()
		c.parts(id).control.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/stopping?allow_fragile=true", nil))

		var check api.StopCheck
		safe := json.Unmarshal(w.Body.Bytes(), &check) == nil && check.Safe
		if safe || !time.Now().Before(end) {
			return safe
		}
	}
}

// wantConsents runs hooks at the same time, and returns the nodes that get consent. None is stopped.
func (c *trio) wantConsents(want int, wait time.Duration, ids ...int) (got []int) {
	c.t.Helper()
	for i, safe := range task.Map(ids, func(id int) bool { return c.hook(id, wait) }) {
		if safe {
			got = append(got, ids[i])
		}
	}
	if len(got) != want {
		c.t.Fatalf("of the nodes %v, %v may stop, want %d of them", ids, got, want)
	}
	return got
}

func (c *trio) startSettled(ids ...int) {
	c.t.Helper()
	c.Start(ids...)
	c.serving(ids...)
	c.awaitAnswer("/v1/health", "healthy:true")
	time.Sleep(transport.NameLifetime)
}

// waitingStops returns the problems of waiting hooks, as node 1 reports them.
func (c *trio) waitingStops() []api.Problem {
	var h api.Health
	testkit.NoErr(c.t, c.Get(1, "/v1/health", &h))
	return slices.DeleteFunc(h.Problems, func(p api.Problem) bool { return p.Kind != finding.StopWaits.Name })
}

func TestHookWaitsAndSaysWhy(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.startSettled(1, 2, 3)
		c.Crash(2)
		time.Sleep(10 * time.Second)

		c.wantConsents(0, 20*time.Second, 3)
		got := c.waitingStops()
		if len(got) != 1 || !slices.Equal(got[0].Nodes, []int32{3}) || c.logged("the stop of this node waits") != 1 {
			t.Fatalf("the wait is not shown once: %+v", got)
		}
		testkit.Golden(t, "health", got[0].Text+"\n"+got[0].Advice, testkit.MaskPattern(`for \d+s`, "for <time>"))

		time.Sleep(15 * time.Second)
		if got := c.waitingStops(); len(got) > 0 {
			t.Errorf("after the end of the hook: %+v", got)
		}

		// The last node cannot read the metadata, which is no yes either.
		c.wantConsents(0, 0, 3)
		c.Stop(3)
		c.wantConsents(0, 20*time.Second, 1)
		c.Start(2, 3)
		c.wantConsents(1, time.Minute, 1)
		c.Stop(1)
		if n := c.logged("this node stops without consent"); n != 1 {
			t.Errorf("%d stops without consent are logged, want that of node 3", n)
		}
	})
}

// intents changes how a node answers the hooks of the others.
type intents struct {
	transport.Handler
	delay time.Duration
	err   error
}

func (h intents) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	if method == "stop.intent" {
		time.Sleep(h.delay)
		if h.err != nil {
			return nil, h.err
		}
	}
	return h.Handler.Call(ctx, from, method, req)
}

func TestHooksOfTwoNodesTakeTurns(t *testing.T) {
	inVirtualTime(t, 3, func(_ *testing.T, c *trio) {
		// Slow requests keep both hooks in step, so that each sees the claim of the other.
		slow := func(h transport.Handler) transport.Handler { return intents{h, time.Second / 10, nil} }
		c.Node(2).Net.Receive, c.Node(3).Net.Receive = slow, slow
		c.startSettled(1, 2, 3)

		first := c.wantConsents(1, 10*time.Second, 2, 3)[0]
		second := 2 + 3 - first
		c.Stop(first)
		c.wantConsents(0, 20*time.Second, second)

		// The platform need not wait for DNS caches.
		c.Start(first)
		c.wantConsents(0, transport.NameLifetime-5*time.Second, second)
		c.wantConsents(1, time.Minute, second)
	})
}

func TestHooksOfTheWholeCluster(t *testing.T) {
	leave := func(c *trio) {
		c.wantConsents(1, 0, 3)
		c.Stop(3)
	}
	for name, test := range map[string]func(c *trio){
		"all at once": func(c *trio) { c.wantConsents(3, time.Second, 1, 2, 3) },
		"the first has just left": func(c *trio) {
			leave(c)
			c.wantConsents(0, 8*time.Second, 2)
			c.wantConsents(1, 0, 1)
			c.Stop(1)
			time.Sleep(8 * time.Second) // by now, only node 1 has seen that all were stopping
			c.wantConsents(1, 0, 2)
		},
		"the first has not returned": func(c *trio) {
			leave(c)
			time.Sleep(20 * time.Second)
			c.wantConsents(0, 20*time.Second, 1, 2)
		},
		"the first has returned and crashed": func(c *trio) {
			leave(c)
			c.startSettled(3)
			c.Crash(3)
			c.wantConsents(0, 20*time.Second, 1, 2)
		},
		"a hook has ended without a stop": func(c *trio) {
			c.wantConsents(1, 0, 3)
			time.Sleep(70 * time.Second)
			c.wantConsents(1, 10*time.Second, 1, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 3, func(_ *testing.T, c *trio) {
				c.startSettled(1, 2, 3)
				test(c)
			})
		})
	}
}

// Each end of a broken link may stop, but cannot know whether the other one does.
func TestHooksAcrossABrokenLink(t *testing.T) {
	inVirtualTime(t, 3, func(_ *testing.T, c *trio) {
		c.startSettled(1, 2, 3)
		c.env.Net.Cut(c.Host(2), c.RaftAddr(3))
		c.env.Net.Cut(c.Host(3), c.RaftAddr(2))
		time.Sleep(20 * time.Second)
		c.wantConsents(0, 10*time.Second, 2, 3)
	})
}

func TestHookOfAStartingNode(t *testing.T) {
	inVirtualTime(t, 5, func(_ *testing.T, c *trio) {
		c.Start(1, 2)
		time.Sleep(5 * time.Second)
		c.wantConsents(1, 0, 2) // there is no cluster yet

		c.startSettled(3, 4, 5)
		c.Crash(1, 2, 3, 4, 5)
		c.Start(1)
		c.wantConsents(1, 0, 1) // it reaches nobody

		// Two nodes lack the metadata, but can be the majority of a partition.
		c.Start(2)
		time.Sleep(5 * time.Second)
		c.wantConsents(0, 10*time.Second, 2)
	})
}
