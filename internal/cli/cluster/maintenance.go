package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const maintenanceLong = "Move all leaderships away from a node, also those of the metadata and the coordinators. " +
	"The node keeps its replicas, and they stay up to date.\n\n" +
	"The command waits until the node leads nothing. If some leaderships cannot move, it names them and ends with " +
	"exit code 1. In both cases the maintenance lasts until `--cancel`, also over restarts."

func newMaintenance() *cobra.Command {
	var b connect.Bootstrap
	var l ui.Listing
	var req adminapi.SetMaintenance
	var patience time.Duration
	c := &cobra.Command{
		Use: "maintenance NODE", Short: "move all leaderships away from a node, and let it keep its replicas",
		Long: maintenanceLong, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if req.Node, err = nodeArg(args[0]); err != nil {
				return err
			}
			cl, err := b.Outline(c.Context())
			if err != nil {
				return err
			}
			got, err := connect.AskAny(c.Context(), cl, req)
			if err == nil && !req.Cancel && !req.DryRun {
				got, err = awaitHandOver(c.Context(), c.ErrOrStderr(), got, patience, func() (api.Leaderships, error) {
					return connect.AskAny(c.Context(), cl, adminapi.GetMaintenance{Node: req.Node})
				})
			}
			if err != nil {
				return err
			}
			text, left := maintenanceOutcome(req, got)
			if left != nil {
				printBlocked(c.ErrOrStderr(), got.Blocked)
			}
			if l.AsJSON() {
				return cmp.Or(ui.PrintJSON(c.OutOrStdout(), got), left)
			}
			fmt.Fprintln(c.OutOrStdout(), text)
			return left
		},
	}
	b.Register(c)
	l.Register(c)
	c.Flags().BoolVar(&req.Cancel, "cancel", false, "end the maintenance, and let the node lead again")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "only print how many leaderships would move, and which cannot")
	ui.DurationVar(c.Flags(), &patience, "timeout", 15*time.Second,
		"how long to wait while no leadership moves (0: without a limit). The node keeps trying afterwards")
	return c
}

// awaitHandOver asks until the node leads nothing, or until no leadership has left it for the time patience.
func awaitHandOver(
	ctx context.Context, errw io.Writer, got api.Leaderships, patience time.Duration,
	ask func() (api.Leaderships, error),
) (_ api.Leaderships, err error) {
	line := ui.NewProgressLine(errw)
	defer line.End()
	node, fewest, moved := got.Node, got.Leaders, time.Now()
	for took := time.Duration(0); fewest > 0 && (patience == 0 || time.Since(moved) < patience); {
		line.Show(fmt.Sprintf("leaderships left: %d", fewest))
		if !task.Sleep(ctx, pauseAfter(took, time.Second/4)) {
			line.End()
			fmt.Fprintln(errw, "chronik: "+staysInMaintenance(node))
			return got, ctx.Err()
		}
		asked := time.Now()
		got, err = ask()
		took = time.Since(asked)
		switch {
		case err != nil: // the metadata may be changing its leader
		case !got.InMaintenance:
			return got, fmt.Errorf("another command has ended the maintenance of node %d", node)
		case got.Leaders < fewest:
			fewest, moved = got.Leaders, time.Now()
		}
	}
	if err != nil {
		return got, hint.With(err, staysInMaintenance(node))
	}
	return got, nil
}

func staysInMaintenance(node int32) string {
	return fmt.Sprintf("node %d is in maintenance until 'chronik cluster maintenance %d --cancel'", node, node)
}

// maintenanceOutcome returns the last line of the command, and an error if leaderships stay on the node.
func maintenanceOutcome(req adminapi.SetMaintenance, got api.Leaderships) (text string, left error) {
	switch {
	case req.Cancel && req.DryRun && got.InMaintenance:
		return fmt.Sprintf("would end the maintenance of node %d", req.Node), nil
	case req.Cancel:
		return fmt.Sprintf("node %d is not in maintenance now", req.Node), nil
	case req.DryRun:
		if len(got.Blocked) > 0 {
			left = fmt.Errorf("node %d would still lead %s", req.Node, ui.Counted(len(got.Blocked), "partition"))
		}
		moves := ui.Counted(got.Leaders-len(got.Blocked), "leadership")
		return fmt.Sprintf("would move %s away from node %d", moves, req.Node), left
	case got.Leaders > 0:
		return staysInMaintenance(req.Node),
			fmt.Errorf("node %d still leads %s", req.Node, ui.Counted(got.Leaders, "partition"))
	}
	return staysInMaintenance(req.Node) + ", and leads nothing", nil
}
