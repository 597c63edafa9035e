package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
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
	"chronik/internal/client/adminapi"
)

const mayStopLong = "Print whether these nodes may stop together now. The exit code is 1 if a partition would lose " +
	"its majority, fall below its `min.insync.replicas` or depend on a degraded node, or if that is unknown.\n\n" +
	"Replicas count as missing if they lag or are corrupt, or if their node is down, rejoining, stalled or full. " +
	"The remaining replicas must reach each other. A replica that backfills old records counts, but a complete one " +
	"must stay online.\n\n" +
	"A node that may stop must return with its disk. Before you wipe or replace a disk, ask with `--destroy`: then a " +
	"majority of each partition must have all records on other nodes. The command changes nothing, and reserves nothing."

var errNoDestroyCheck = hint.With(errors.New("it is not known whether the disks may be destroyed: the node that "+
	"answered runs a release before 0.9"), "finish the upgrade first")

func newMayStop() *cobra.Command {
	var t target
	var l ui.Listing
	var req adminapi.CheckStop
	var self bool
	var zones []string
	var wait time.Duration
	c := &cobra.Command{
		Use: "may-stop [NODE...]", Short: "check that nodes may stop, as in a rolling restart; exit code 1 if not",
		Long: mayStopLong, Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) (err error) {
			if req.Nodes, err = nodesToStop(args, self, len(zones) > 0); err != nil {
				return err
			}
			cl, err := t.outline(c.Context())
			if err != nil {
				return err
			}
			if req.Nodes, err = withZones(req.Nodes, zones, cl); err != nil {
				return err
			}
			check, err := awaitSafe(c.Context(), c.ErrOrStderr(), wait, func() (api.StopCheck, error) {
				return connect.AskAny(c.Context(), cl, req)
			})
			if err != nil {
				return fmt.Errorf("it is not known whether the nodes may stop: %w", err)
			}
			if req.Destroy && !check.Destroy {
				return errNoDestroyCheck
			}
			return printStopCheck(c.OutOrStdout(), check, l.AsJSON())
		},
	}
	t.register(c)
	l.Register(c)
	c.Flags().BoolVar(&self, "self", false, "ask for the node in CHRONIK_NODE_ID, as in its container")
	c.Flags().StringArrayVar(&zones, "zone", nil, "ask for all nodes with this node.rack; may be repeated")
	c.Flags().BoolVar(&req.AllowFragile, "allow-fragile", false,
		"accept the harm to partitions that can never spare a replica, such as those with only one or two")
	c.Flags().BoolVar(&req.Destroy, "destroy", false, "ask whether their disks may also be wiped or replaced")
	ui.DurationVar(c.Flags(), &wait, "wait", 0, "how long to wait until the nodes may stop")
	return c
}

func nodesToStop(args []string, self, hasZones bool) ([]string, error) {
	if self {
		id, err := config.Plain(os.Getenv("CHRONIK_NODE_ID"))
		if id == "" || err != nil {
			return nil, ui.Usagef("--self needs the id of a node in the environment variable CHRONIK_NODE_ID")
		}
		args = append(args, id)
	}
	if len(args) == 0 && hasZones {
		return nil, nil
	}
	if len(args) == 0 {
		return nil, ui.Usagef("name the nodes that shall stop, or their zone with --zone")
	}
	nodes := config.List(strings.Join(args, ","))
	for _, node := range nodes {
		if _, err := nodeArg(node); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// withZones adds the nodes of the zones.
func withZones(nodes, zones []string, cl *api.Cluster) ([]string, error) {
	members := map[string][]string{}
	for _, n := range cl.Nodes {
		if n.Rack != "" {
			members[n.Rack] = append(members[n.Rack], fmt.Sprint(n.ID))
		}
	}
	for _, zone := range zones {
		switch {
		case len(members) == 0:
			return nil, fmt.Errorf("no node is in the zone %q, because none has a node.rack", zone)
		case members[zone] == nil:
			return nil, fmt.Errorf("no node is in the zone %q: the zones are %s", zone,
				strings.Join(slices.Sorted(maps.Keys(members)), ", "))
		}
		nodes = append(nodes, members[zone]...)
	}
	return nodes, nil
}

// awaitSafe asks until the answer is yes, the time is up, or it cannot help to wait.
func awaitSafe(
	ctx context.Context, errw io.Writer, wait time.Duration, ask func() (api.StopCheck, error),
) (api.StopCheck, error) {
	for end, shown := time.Now().Add(wait), time.Now(); ; {
		asked := time.Now()
		check, err := ask()
		// Releases before 0.7.0 do not have the route.
		refused := slices.Contains([]adminapi.Code{adminapi.Conflict, adminapi.UnknownRoute}, adminapi.CodeOf(err))
		if check.Safe || isFragile(check) || refused || time.Until(end) <= 0 {
			return check, err
		}
		if time.Since(shown) >= progressEvery {
			shown = time.Now()
			if len(check.Risks) > 0 {
				fmt.Fprintln(errw, "waiting:", check.Risks[0].Text)
			} else {
				fmt.Fprintln(errw, "waiting:", err)
			}
		}
		if !task.Sleep(ctx, min(pauseAfter(time.Since(asked), time.Second/2), time.Until(end))) {
			return check, ctx.Err()
		}
	}
}

func isFragile(check api.StopCheck) bool {
	return slices.ContainsFunc(check.Risks, func(r api.StopRisk) bool { return r.Fragile })
}

// printStopCheck returns an error unless the nodes may stop.
func printStopCheck(w io.Writer, check api.StopCheck, asJSON bool) (err error) {
	nodes := ui.Either(len(check.Nodes) == 1, "node ", "nodes ") + ui.NodeList(check.Nodes)
	action := "stop"
	if check.Destroy {
		nodes, action = "the data of "+nodes, "be destroyed"
	}
	switch {
	case asJSON:
		err = ui.PrintJSON(w, check)
	case check.Safe:
		fmt.Fprintln(w, nodes, "may", action)
		for _, r := range check.Warnings {
			fmt.Fprintln(w, "-", r.Text)
		}
	default:
		for _, r := range check.Risks {
			fmt.Fprintln(w, "-", r.Text)
		}
	}
	if err != nil || check.Safe {
		return err
	}
	err = fmt.Errorf("%s may not %s now", nodes, action)
	if isFragile(check) {
		return hint.With(err, "some of these partitions can never spare a replica: give them more, or accept the "+
			"harm with --allow-fragile")
	}
	return err
}
