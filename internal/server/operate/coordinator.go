package operate

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/task"
)

// The client library asks any one node for the coordinator of a group, and gives up if that node is away. It also keeps
// the answer when the coordinator fails. This file makes up for both.

const (
	// failoverTime is how long a request about a group is repeated.
	failoverTime = 10 * time.Second
	greetTimeout = 2 * time.Second
	repeatPause  = 100 * time.Millisecond
)

// atCoordinator calls ask when the coordinator of a group answers, and again if it has met a node that is away. ask
// must be safe to repeat.
func atCoordinator(ctx context.Context, c *Cluster, group string, ask func() error) error {
	patience, cancel := context.WithTimeout(ctx, failoverTime)
	defer cancel()
	for again := true; again; again = task.Sleep(patience, repeatPause) {
		if _, ok := c.reached.Load(group); !ok && !greet(patience, c, group) {
			continue
		}
		c.reached.Store(group, true)
		if err := ask(); !isAway(err) {
			return err
		}
		c.reached.Delete(group)
	}
	return ask()
}

// greet returns false if the coordinator of a group is away. It leaves all other errors to the request that follows.
func greet(ctx context.Context, c *Cluster, group string) bool {
	found := c.adm.FindGroupCoordinators(ctx, group)[group]
	if found.Err != nil {
		return !isAway(found.Err)
	}
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	// After a failed dial, RetriableRequest makes the library forget that this node coordinates any group.
	_, err := c.client.Broker(int(found.NodeID)).RetriableRequest(ctx, kmsg.NewPtrApiVersionsRequest())
	return ctx.Err() == nil && !isAway(err)
}

// isAway reports whether a node cannot be reached, or has just lost its groups.
func isAway(err error) bool {
	_, network := errors.AsType[*net.OpError](err)
	return network || errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.NotCoordinator)
}

// askAbout returns the answer for one group to a request that can name many.
func askAbout[T any](
	ctx context.Context, c *Cluster, group string, ask func(*Cluster, context.Context, []string) answers[T],
) (a answer[T]) {
	a.err = atCoordinator(ctx, c, group, func() error {
		a = ask(c, ctx, []string{group})[group]
		return a.err
	})
	return a
}
