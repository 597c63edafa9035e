package dev

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/devcluster"
	"chronik/internal/cli/ui"
)

// faultCommands returns the commands that disturb a dev cluster.
func faultCommands(f *devFlags) []*cobra.Command {
	return []*cobra.Command{newKill(f), newRestart(f), newWipe(f)}
}

// node finds the node that args[0] names in the dev cluster.
func (f *devFlags) node(args []string) (*devcluster.Cluster, *devcluster.Node, error) {
	id, err := strconv.Atoi(args[0])
	if err != nil {
		return nil, nil, ui.Usagef("node %q: want a number", args[0])
	}
	dc, err := devcluster.Load(f.Dir)
	if err != nil {
		return nil, nil, err
	}
	n, err := dc.Node(id)
	return dc, n, err
}

func newKill(f *devFlags) *cobra.Command {
	var r ui.Result
	c := &cobra.Command{
		Use: "kill N", Short: "kill node N with SIGKILL", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			_, n, err := f.node(args)
			if err != nil {
				return err
			}
			if !n.Alive() {
				return hint.With(fmt.Errorf("node %d does not run", n.ID),
					fmt.Sprintf("'chronik dev restart %d' starts it", n.ID))
			}
			if err := n.Kill(); err != nil {
				return err
			}
			return r.Print(c.OutOrStdout(), map[string]any{"node": n.ID, "pid": n.PID}, "killed node %d (pid %d)", n.ID,
				n.PID)
		},
	}
	r.Register(c)
	return c
}

func newRestart(f *devFlags) *cobra.Command {
	var r ui.Result
	var wait time.Duration
	c := &cobra.Command{
		Use:     "restart N",
		Aliases: []string{"start"},
		Short:   "start node N again; kill it first if it runs",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			dc, n, err := f.node(args)
			if err != nil {
				return err
			}
			started, err := devcluster.Restart(f.Dir, n.ID)
			if err != nil {
				return err
			}
			if started.Notice != nil {
				fmt.Fprintln(c.ErrOrStderr(), "chronik:", started.Notice)
			}
			state := devcluster.ErrNotReady.Error()
			if wait > 0 {
				err = dc.WaitNode(c.Context(), &started, wait)
			}
			switch {
			case wait > 0 && err == nil:
				state = "ready"
			case err != nil && !errors.Is(err, devcluster.ErrNotReady):
				fmt.Fprint(c.ErrOrStderr(), dc.LogEnd(&started))
				return err
			}
			return r.Print(c.OutOrStdout(),
				map[string]any{"node": started.ID, "pid": started.PID, "ready": state == "ready"},
				"started node %d (pid %d): %s", started.ID, started.PID, state)
		},
	}
	c.Flags().DurationVar(&wait, "wait", 10*time.Second, "how long to wait until the node is ready (0s: do not wait)")
	r.Register(c)
	return c
}

func newWipe(f *devFlags) *cobra.Command {
	var r ui.Result
	c := &cobra.Command{
		Use: "wipe N", Short: "remove the data of node N, which must not run", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			_, n, err := f.node(args)
			if err != nil {
				return err
			}
			if n.Alive() {
				return hint.With(fmt.Errorf("node %d runs", n.ID), fmt.Sprintf("'chronik dev kill %d' first", n.ID))
			}
			if err := n.Wipe(); err != nil {
				return err
			}
			return r.Print(c.OutOrStdout(), map[string]any{"node": n.ID, "dir": n.Dir}, "wiped node %d (%s)", n.ID,
				n.Dir)
		},
	}
	r.Register(c)
	return c
}
