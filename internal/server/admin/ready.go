package admin

import (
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

// ready answers whether the node serves clients, and with ?replicas=caught-up also whether the next node may be
// restarted. The reason and the warnings are only for clients that may see the cluster's state.
func (s *Server) ready(w http.ResponseWriter, r *http.Request) {
	_, code, _ := s.guard.allows(r, adminapi.NeedsDescribe)
	var req adminapi.CheckReady
	_ = adminapi.Parse(r, &req) // each list is valid
	replicas := req.Replicas
	if len(replicas) > 0 && !slices.Equal(replicas, []string{"caught-up"}) {
		refuse(w, fmt.Sprintf("replicas=%q: want caught-up", replicas[0]), http.StatusBadRequest)
		return
	}
	err := s.opt.Source.Ready()
	if len(replicas) > 0 {
		err = s.caughtUp.check(r.Context(), s.opt.Source, err)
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
	for _, text := range s.opt.Source.Warnings() {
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

// askEvery is the time between two questions to the source. Each may be a question to all nodes, and anybody may send
// requests.
const askEvery = time.Second

// check returns notReady, the answer of Source.Ready, if it is an error. Otherwise it returns the reason why the
// replicas have not caught up.
func (c *caughtUp) check(ctx context.Context, src Source, notReady error) error {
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
		c.done, c.err = src.CaughtUp(context.WithoutCancel(ctx)) // others get the answer, too
		c.asked, c.done = time.Now(), c.done && c.err == nil
	}
	return c.err
}
