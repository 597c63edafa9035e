package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/server/health"
)

const statusLong = "Show whether the cluster is healthy, and what helps if it is not. Then show the nodes and the " +
	"transfers of snapshots.\n\n" +
	"`-o wide` also lists every replica, `--json` has everything. `chronik health` prints only the verdict, for " +
	"scripts."

func newStatus() *cobra.Command {
	var t target
	var l listing
	var watch bool
	c := &cobra.Command{
		Use:   "status",
		Short: "show whether the cluster is healthy, its nodes and transfers; with -o wide every replica",
		Long:  statusLong,
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			for {
				v, err := t.look(c.Context())
				if err != nil && (!watch || c.Context().Err() != nil) {
					return err
				}
				if watch && !l.asJSON() && isTerminal(c.OutOrStdout()) {
					fmt.Fprint(c.OutOrStdout(), "\x1b[H\x1b[2J")
				}
				if err != nil {
					fmt.Fprintf(c.ErrOrStderr(), "chronik: error: %v\n", err) // try again: the node may come back
				} else if err := printStatus(c.OutOrStdout(), &l, v); err != nil || !watch {
					return err
				}
				if pause(c.Context(), time.Second) != nil {
					return nil
				}
			}
		},
	}
	t.register(c)
	l.register(c)
	c.Flags().BoolVar(&watch, "watch", false, "refresh every second")
	return c
}

// target selects the cluster that status and health look at.
type target struct {
	b     bootstrap
	admin string
}

func (t *target) register(c *cobra.Command) {
	t.b.register(c)
	c.Flags().StringVar(&t.admin, "admin", "",
		"ask these admin addresses, host:port,host:port; needed while the cluster's metadata has no majority")
}

// look asks the nodes at the admin addresses. If none are given, it finds the nodes through the Kafka brokers.
func (t *target) look(ctx context.Context) (*health.View, error) {
	if t.admin != "" {
		cl, err := clusterAt(ctx, config.List(t.admin))
		if err != nil {
			return nil, err
		}
		return viewOf(ctx, cl), nil
	}
	cl, err := t.b.cluster(ctx)
	if silent := (*noBrokerError)(nil); errors.As(err, &silent) {
		return nil, hint.With(err, "is a node running there? 'chronik dev' starts a local cluster. A node that waits "+
			"for others answers only at its admin.listen: "+t.adminCommand())
	}
	if err != nil {
		return nil, err
	}
	return viewOf(ctx, cl), nil
}

// adminCommand returns the command that asks the brokers' hosts at the default port of admin.listen.
func (t *target) adminCommand() string {
	seeds, _ := t.b.seeds() // look has reported the error
	var addrs []string
	for _, s := range seeds {
		host, _, err := net.SplitHostPort(s)
		if addr := net.JoinHostPort(host, "9292"); err == nil && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return "'chronik status --admin " + strings.Join(addrs, ",") + "'"
}

// viewOf asks every node for its state. If a node does not answer at its admin address, another node is asked for it.
func viewOf(ctx context.Context, cl *api.Cluster) *health.View {
	answers := make([]health.Answer, len(cl.Nodes))
	eachNode(ctx, cl, func(ctx context.Context, i int) { answers[i] = askNode(ctx, cl.Nodes[i]) })
	var via *api.Node
	for i := range answers {
		if answers[i].State != nil {
			via = &cl.Nodes[i]
			break
		}
	}
	eachNode(ctx, cl, func(ctx context.Context, i int) {
		if answers[i].State != nil || via == nil || !cl.Nodes[i].Alive {
			return
		}
		var st api.State
		if err := getJSON(ctx, *via, fmt.Sprintf("/v1/state?node=%d", cl.Nodes[i].ID), &st); err == nil &&
			st.Replicas.Node == cl.Nodes[i].ID {
			answers[i].State = &st
		}
	})
	return health.Look(cl, answers)
}

// eachNode calls f for all nodes at the same time, and waits for at most askTimeout.
func eachNode(ctx context.Context, cl *api.Cluster, f func(ctx context.Context, i int)) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	atOnce(cl, func(i int) { f(ctx, i) })
}

// askEach sends a GET request to all nodes at the same time. It returns the answer or the error of each.
func askEach[T any](ctx context.Context, cl *api.Cluster, path string) (answers []T, errs []error) {
	answers, errs = make([]T, len(cl.Nodes)), make([]error, len(cl.Nodes))
	eachNode(ctx, cl, func(ctx context.Context, i int) { errs[i] = getJSON(ctx, cl.Nodes[i], path, &answers[i]) })
	return answers, errs
}

// atOnce calls f for all nodes at the same time.
func atOnce(cl *api.Cluster, f func(i int)) {
	var wg sync.WaitGroup
	for i := range cl.Nodes {
		wg.Go(func() { f(i) })
	}
	wg.Wait()
}

func askNode(ctx context.Context, n api.Node) health.Answer {
	var st api.State
	err := firstErr(getJSON(ctx, n, "/v1/replicas", &st.Replicas), getJSON(ctx, n, "/v1/transfers", &st))
	if err != nil {
		return health.Answer{Err: err}
	}
	return health.Answer{State: &st}
}
