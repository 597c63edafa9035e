package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

// Readiness says whether a node serves.
type Readiness interface {
	// Ready returns nil if the node serves and its Raft groups make progress. Otherwise the error has the reason.
	Ready() error
	// CaughtUp returns nil if the replicas of a ready node have caught up. Otherwise the error has the reason.
	// final is false if some of them have only been left out, because their partitions have no majority now.
	CaughtUp(ctx context.Context) (final bool, err error)
	// Objection returns an error while the node must not count as caught up, even if it has been.
	Objection() error
	// Warnings returns problems of a node that serves nevertheless.
	Warnings() []string
}

// ReadinessRoutes returns the route for load balancers and Kubernetes.
func ReadinessRoutes(node Readiness) []Route {
	return []Route{{adminapi.CheckReady{}, func(a *nodeAPI, w http.ResponseWriter, r *http.Request) {
		a.ready(w, r, node)
	}}}
}

// ready answers whether the node serves clients, and with ?replicas=caught-up also whether the next node may be
// restarted. The reason and the warnings are only for clients that may see the cluster's state.
func (a *nodeAPI) ready(w http.ResponseWriter, r *http.Request, node Readiness) {
	_, code, _ := a.guard.allows(r, adminapi.NeedsDescribe)
	var req adminapi.CheckReady
	_ = adminapi.Parse(r, &req) // each list is valid
	replicas := req.Replicas
	if len(replicas) > 0 && !slices.Equal(replicas, []string{"caught-up"}) {
		refuse(w, fmt.Sprintf("replicas=%q: want caught-up", replicas[0]), http.StatusBadRequest)
		return
	}
	err := node.Ready()
	if len(replicas) > 0 {
		err = cmp.Or(a.server.caughtUp.check(r.Context(), node, err), node.Objection())
	}
	switch {
	case err != nil && code == http.StatusOK:
		refuse(w, err.Error(), http.StatusServiceUnavailable)
	case err != nil:
		refuse(w, "not ready", http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, "ready")
	}
	if err != nil || code != http.StatusOK {
		return
	}
	for _, text := range node.Warnings() {
		fmt.Fprintln(w, "warning:", text)
	}
}

// caughtUp remembers whether the replicas of the node have caught up since it became ready. Replicas that lag later do
// not count: under load those of all nodes may lag, and then Kubernetes would lead new clients to no node at all.
// For the same reason, a partition that loses its leader later does not count.
type caughtUp struct {
	mu    sync.Mutex
	done  bool
	asked time.Time
	err   error // the last answer
}

// askEvery is the time between two questions to the node. Each may be a question to all nodes, and anybody may send
// requests.
const askEvery = time.Second

// check returns notReady, the answer of Readiness.Ready, if it is an error. Otherwise it returns the reason why the
// replicas have not caught up.
func (c *caughtUp) check(ctx context.Context, node Readiness, notReady error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.done && errors.As(notReady, new(*api.PartitionNotReadyError)):
		return nil
	case notReady != nil:
		c.done, c.asked = false, time.Time{}
		return notReady
	case c.done:
		return nil
	case time.Since(c.asked) >= askEvery:
		c.done, c.err = node.CaughtUp(context.WithoutCancel(ctx)) // others get the answer, too
		c.asked, c.done = time.Now(), c.done && c.err == nil
	}
	return c.err
}
