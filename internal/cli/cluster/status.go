package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/server/health"
)

const statusLong = "Show whether the cluster is healthy, and what helps if it is not. Then show the nodes and the " +
	"transfers of snapshots.\n\n" +
	"`-o wide` also lists every replica, `--json` has everything. `chronik health` prints only the verdict, for " +
	"scripts."

// Status returns the command 'chronik status'.
func Status() *cobra.Command {
	var t target
	var l ui.Listing
	var watch bool
	c := &cobra.Command{
		Use:   "status",
		Short: "show whether the cluster is healthy, its nodes and transfers; with -o wide every replica",
		Long:  statusLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			for {
				v, err := t.look(c.Context())
				if err != nil && (!watch || c.Context().Err() != nil) {
					return err
				}
				if watch && !l.AsJSON() && ui.IsTerminal(c.OutOrStdout()) {
					fmt.Fprint(c.OutOrStdout(), "\x1b[H\x1b[2J")
				}
				if err != nil {
					fmt.Fprintf(c.ErrOrStderr(), "chronik: error: %v\n", err) // try again: the node may come back
				} else if err := printStatus(c.OutOrStdout(), &l, v); err != nil || !watch {
					return err
				}
				if !task.Sleep(c.Context(), time.Second) {
					return nil
				}
			}
		},
	}
	t.register(c)
	l.Register(c)
	c.Flags().BoolVar(&watch, "watch", false, "refresh every second")
	return c
}

// target selects the cluster that status and health look at.
type target struct {
	b     connect.Bootstrap
	admin string
}

func (t *target) register(c *cobra.Command) {
	t.b.Register(c)
	c.Flags().StringVar(&t.admin, "admin", "",
		"ask these admin addresses, host:port,host:port; needed while the cluster's metadata has no majority")
}

// look asks the nodes at the admin addresses. If none are given, it finds the nodes through the Kafka brokers.
func (t *target) look(ctx context.Context) (*health.View, error) {
	if t.admin != "" {
		cl, err := connect.ClusterAt(ctx, config.List(t.admin))
		if err != nil {
			return nil, err
		}
		return connect.ViewOf(ctx, cl), nil
	}
	cl, err := t.b.Cluster(ctx)
	if silent := (*connect.NoBrokerError)(nil); errors.As(err, &silent) {
		return nil, hint.With(err, "is a node running there? 'chronik dev' starts a local cluster. A node that waits "+
			"for others answers only at its admin.listen: "+t.adminCommand())
	}
	if err != nil {
		return nil, err
	}
	return connect.ViewOf(ctx, cl), nil
}

// adminCommand returns the command that asks the brokers' hosts at the default port of admin.listen.
func (t *target) adminCommand() string {
	seeds, _ := t.b.Seeds() // look has reported the error
	var addrs []string
	for _, s := range seeds {
		host, _, err := net.SplitHostPort(s)
		if addr := net.JoinHostPort(host, "9292"); err == nil && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return "'chronik status --admin " + strings.Join(addrs, ",") + "'"
}
