package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/param"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/clientconfig"
)

const initLong = "Found a new cluster from nodes with empty data directories. Start all nodes of `cluster.peers`, and " +
	"send this command once, to one of them. It waits until the cluster serves clients. If it fails, the nodes go on " +
	"waiting.\n\n" +
	"If the nodes belong to a cluster, the command changes nothing, says so, and exits with 0. But it cannot tell a " +
	"new disk from a volume that is not mounted, so do not put it into a unit file or a start script.\n\n" +
	"A new cluster has no users. So if the nodes require authentication, use `--local` on one of their machines. " +
	"`--admin` then accepts only the certificate of a node."

// maxInitWait is the longest wait that a node accepts.
const maxInitWait = time.Hour

// initCluster has the flags of the command.
type initCluster struct {
	local, admin, client, before string

	wait   time.Duration
	result ui.Result
}

func newInit() *cobra.Command {
	var i initCluster
	c := &cobra.Command{
		Use: "init", Short: "found a new cluster from empty nodes, once", Long: initLong, Args: cobra.NoArgs,
		RunE: i.run,

		// Profiles and CHRONIK_BOOTSTRAP name clusters that exist, so they select nothing here.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
	}
	i.result.Register(c)

	c.Flags().StringVar(&i.local, "local", "",
		"ask the node on this machine with this data directory; default: CHRONIK_NODE_DATA_DIR, then data")
	c.Flags().StringVar(&i.admin, "admin", "", "ask the node at this admin address, host:port")
	c.Flags().StringVar(&i.client, "client", "", "with --admin: a client properties file with TLS settings")
	c.Flags().StringVar(&i.before, "before", "",
		"do nothing from this time on, such as 2026-12-24T18:00:00Z; for a job that could run again later")
	ui.DurationVar(c.Flags(), &i.wait, "wait", time.Minute, "how long to wait for the nodes, at most 1h")
	return c
}

func (i *initCluster) run(c *cobra.Command, _ []string) error {
	if err := i.checkFlags(); err != nil {
		return err
	}

	end := time.Now().Add(i.wait)
	if i.before != "" {
		before, ok := param.ParseDateTime(i.before, nil)
		switch {
		case !ok:
			return ui.Usagef("--before %q: want a time such as 2026-12-24T18:00:00Z", i.before)
		case !time.Now().Before(before):
			return i.result.Print(c.OutOrStdout(), adminapi.InitResult{}, "nothing was changed: %s has passed", i.before)
		case before.Before(end):
			end = before
		}
	}

	ctx := c.Context()
	if i.client != "" {
		file, err := clientconfig.Read(i.client)
		if err != nil {
			return err
		}
		ctx = connect.WithClientFile(ctx, file)
	}
	result, err := i.awaitAnswer(ctx, c.ErrOrStderr(), end)
	switch {
	case err != nil:
		return err
	case result.Founded:
		return i.result.Print(c.OutOrStdout(), result, "founded cluster %s", result.ClusterID)
	}
	return i.result.Print(c.OutOrStdout(), result, "nothing was changed: cluster %s exists already", result.ClusterID)
}

func (i *initCluster) checkFlags() error {
	switch {
	case i.local != "" && i.admin != "":
		return ui.Usagef("give --local or --admin, not both")
	case i.client != "" && i.admin == "":
		return ui.Usagef("--client needs --admin")
	case len(config.List(i.admin)) > 1:
		return ui.Usagef("--admin takes the address of one node, which tells the others")
	case i.wait < time.Second || i.wait > maxInitWait:
		return ui.Usagef("--wait %v: want 1s to 1h", i.wait)
	}
	return nil
}

// awaitAnswer repeats the request until the node answers, because it may have been started a moment ago.
func (i *initCluster) awaitAnswer(ctx context.Context, errw io.Writer, end time.Time) (adminapi.InitResult, error) {
	for shown := time.Now(); ; {
		result, err := i.ask(ctx, max(time.Until(end), time.Second))
		isFinal := err == nil || adminapi.CodeOf(err) != "" || errors.Is(err, os.ErrPermission)
		if isFinal || time.Until(end) < time.Second {
			return result, explainInit(err)
		}

		if time.Since(shown) >= progressEvery {
			shown = time.Now()
			fmt.Fprintln(errw, "waiting:", err)
		}
		if !task.Sleep(ctx, time.Second/4) {
			return result, ctx.Err()
		}
	}
}

func (i *initCluster) ask(ctx context.Context, wait time.Duration) (adminapi.InitResult, error) {
	ctx, cancel := context.WithTimeout(ctx, wait+connect.AdminTimeout)
	defer cancel()

	req := adminapi.InitCluster{WaitSeconds: int32(math.Round(wait.Seconds()))}
	if i.admin != "" {
		return connect.Ask(ctx, api.Node{Admin: i.admin}, req)
	}
	control := connect.Control{Dir: i.local}
	if i.local == "" {
		control.AdminAddr, _ = config.Plain(os.Getenv("CHRONIK_ADMIN_LISTEN")) // no node starts with a wrong value
	}
	return connect.AskLocal(ctx, &control, req)
}

// explainInit adds advice to the refusals that do not come from the founding itself.
func explainInit(err error) error {
	refusal, ok := errors.AsType[*adminapi.Error](err)
	switch {
	case !ok:
		return err
	case refusal.Code == adminapi.UnknownRoute:
		return hint.With(errors.New("the node runs a release before 0.11"), "such nodes found a cluster by themselves")
	case refusal.Status == http.StatusUnauthorized, refusal.Status == http.StatusForbidden,
		refusal.Status == http.StatusServiceUnavailable:
		return hint.With(err, "a new cluster has no users: run the command on a node's machine, with --local DIR")
	}
	return err
}
