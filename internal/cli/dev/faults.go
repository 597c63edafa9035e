package dev

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chronik/internal/base/api"
	"chronik/internal/cli/devcluster"
	"chronik/internal/cli/ui"
)

// faultCommands returns the commands that disturb a dev cluster, and the one that shows its nodes.
func faultCommands(f *devFlags) []*cobra.Command {
	commands := []*cobra.Command{psCommand(f)}
	for _, a := range devcluster.Actions {
		commands = append(commands, actionCommand(f, a))
	}
	return commands
}

func actionCommand(f *devFlags, a devcluster.Action) *cobra.Command {
	var r ui.Result
	c := &cobra.Command{
		Use: a.Name, Short: a.Summary, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, args []string) error {
			params := url.Values{}
			for _, node := range args {
				params.Add("node", node)
			}
			c.Flags().Visit(func(flag *pflag.Flag) {
				if slices.Contains(a.Params, flag.Name) {
					params.Set(flag.Name, flag.Value.String())
				}
			})
			result, err := a.Do(c.Context(), f.Dir, params)
			fmt.Fprint(c.ErrOrStderr(), result.Notes)
			ui.Warn(c.ErrOrStderr(), result.Warnings...)
			if errors.Is(err, api.ErrInput) {
				return ui.Usagef("%w", err)
			}
			if err != nil {
				return err
			}
			return r.Print(c.OutOrStdout(), result.Fields, "%s", result.Text)
		},
	}
	instead := ""
	if slices.Contains(a.Params, "node") {
		c.Use, c.Args, instead = a.Name+" [N]", cobra.MaximumNArgs(1), "instead of N, "
		c.ValidArgsFunction = f.completeNode
	}
	if a.Name == "restart" {
		c.Aliases = []string{"start"}
	}
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	all.String("topic", "", instead+"the leader of a partition of this topic")
	all.Int32("partition", 0, "the partition of --topic (default 0)")
	all.String("group", "", instead+"the coordinator of this group")
	all.Int32("to", 0, "the new leader or coordinator; default: the next one with a replica")
	all.Bool("clients", false, "also make the node unreachable for clients")
	all.Duration("delay", devcluster.DefaultDelay, "the latency to add")
	until := ui.Either(a.Name == "restart", "the node is ready", "the errors have fired")
	all.Duration("wait", devcluster.DefaultWait, "how long to wait until "+until+" (0s: do not wait)")
	all.String("request", "", "Kafka's name of the API, such as Produce or OffsetCommit")
	all.String("error", "", "Kafka's name of the error code, such as NOT_ENOUGH_REPLICAS")
	all.Int32("count", 1, "the number of requests that fail, in the whole cluster")
	for _, name := range a.Params {
		if flag := all.Lookup(name); flag != nil {
			c.Flags().AddFlag(flag)
		}
	}
	r.Register(c)
	return c
}

// completeNode completes the id of a node of the dev cluster.
func (f *devFlags) completeNode(
	c *cobra.Command, args []string, _ string,
) (ids []cobra.Completion, _ cobra.ShellCompDirective) {
	if dc, err := devcluster.Load(f.runningDir(c)); err == nil && len(args) == 0 {
		for _, n := range dc.Nodes {
			ids = append(ids, strconv.Itoa(n.ID))
		}
	}
	return ids, cobra.ShellCompDirectiveNoFileComp
}

func psCommand(f *devFlags) *cobra.Command {
	var l ui.Listing
	c := &cobra.Command{
		Use: "ps", Short: "show the processes of a dev cluster, and their faults", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			dc, err := devcluster.Load(f.Dir)
			if err != nil {
				return err
			}
			list, err := dc.Status(c.Context())
			if err != nil {
				return err
			}

			var rows [][]string
			for _, n := range list {
				state := cmp.Or(n.Faults.String(), ui.Either(n.Ready, "ready", ui.Either(n.Alive, "starting", "dead")))
				rows = append(rows, []string{
					strconv.Itoa(n.ID), strconv.Itoa(n.PID), state, n.Kafka, n.Raft, n.Admin, n.Dir, dc.LogPath(n.ID),
					ui.OrDash(n.Registry),
				})
			}
			err = l.PrintWide(c.OutOrStdout(), list, []string{"NODE", "PID", "STATE", "KAFKA", "RAFT", "ADMIN"},
				[]string{"DIR", "LOG", "REGISTRY"}, rows)

			if !l.AsJSON() && len(list) > 0 {
				for _, unused := range list[0].UnusedErrors {
					fmt.Fprintln(c.ErrOrStderr(), "chronik: note:", unused)
				}
			}
			return err
		},
	}
	l.Register(c)
	return c
}
