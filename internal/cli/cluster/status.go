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

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/server/health"
)

const statusLong = "Show whether the cluster is healthy, and what helps if it is not. Then show which loss it " +
	"survives, the nodes, their zones, broken links, and the transfers of snapshots.\n\n" +
	"`-o wide` adds each node's rack and the id of its data directory, and lists every replica. There, TERM, " +
	"APPLIED, SNAPSHOT, FIRST, LAST, COMMIT and MATCH refer to the Raft log, and LAG counts its entries. " +
	"INSTALLED counts snapshots, RECEIVED and REUSED their bytes, and REPLAYED the entries applied to catch up.\n\n" +
	"`--json` has everything. `chronik health` prints only the verdict, for scripts."

// Status returns the command 'chronik status'.
func Status() *cobra.Command {
	var t target
	var l ui.Listing
	var watch bool
	c := &cobra.Command{
		Use:   "status",
		Short: "show the cluster's health, nodes and transfers; with -o wide every replica",
		Long:  statusLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			for {
				began := time.Now()
				v, err := t.look(c.Context(), ui.Either(l.AsJSON() || l.Wide(), everything, verdictOnly))
				if watch && c.Context().Err() != nil {
					return nil // Ctrl-C is the way to end a watch, also during a request
				}
				if err != nil && !watch {
					return err
				}
				if watch && !l.AsJSON() && ui.IsTerminal(c.OutOrStdout()) {
					fmt.Fprint(ui.Raw(c.OutOrStdout()), "\x1b[H\x1b[2J")
				}
				if err != nil {
					ui.PrintError(c.ErrOrStderr(), err.Error(), err) // try again: the node may come back
				} else if err := printStatus(c.OutOrStdout(), &l, v); err != nil || !watch {
					return err
				}
				if !task.Sleep(c.Context(), pauseAfter(time.Since(began), time.Second)) {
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

// pauseAfter returns the pause after a look that took this long. A large or overloaded cluster is asked less often.
func pauseAfter(took, atLeast time.Duration) time.Duration {
	return min(max(5*took, atLeast), 3*time.Second)
}

// depth is how much a look finds out about a large cluster.
type depth int

const (
	verdictOnly depth = iota
	allGroups         // each problem names all its Raft groups
	everything        // all partitions and replicas
)

func (t *target) look(ctx context.Context, d depth) (*health.View, error) {
	cl, err := t.outline(ctx)
	if err == nil && d == everything {
		err = connect.AddTopics(ctx, cl)
	}
	if err != nil {
		return nil, err
	}
	return connect.Verdict(ctx, cl, d == allGroups)
}

// outline asks the nodes at the admin addresses. If none are given, it finds the nodes through the Kafka brokers.
func (t *target) outline(ctx context.Context) (*api.Cluster, error) {
	if t.admin != "" {
		return connect.ClusterAt(ctx, config.List(t.admin))
	}
	cl, err := t.b.Outline(ctx)
	if silent := (*connect.NoBrokerError)(nil); errors.As(err, &silent) && !silent.WasReset() {
		return nil, hint.With(err, t.silenceHint(silent.IsAtDefault()))
	}
	return cl, err
}

// silenceHint is the advice if no broker answers.
func (t *target) silenceHint(atDefault bool) string {
	advice := "is a node running there? 'chronik dev' starts a local cluster"
	if atDefault {
		advice = connect.DefaultAddressHint
	}
	return advice + ". A node that waits for others, or for 'chronik cluster init', answers only at its admin.listen: " +
		t.adminCommand()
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
