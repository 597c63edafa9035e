package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const drainLong = "Move all replicas and leaderships away from a node, for example before it is replaced or " +
	"removed.\n\n" +
	"The leaderships go at once. A replica serves until its successor on another node has caught up. The command " +
	"shows the progress and waits until the node is empty. The node gets no new replicas until it is removed, or " +
	"until `--cancel`."

func newDrain() *cobra.Command {
	var b connect.Bootstrap
	var l ui.Listing
	var f WaitFlags
	var cancel bool
	c := &cobra.Command{
		Use: "drain NODE", Short: "move all replicas and leaderships away from a node", Long: drainLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			node, err := nodeArg(args[0])
			if err != nil {
				return err
			}
			cl, err := b.Cluster(c.Context())
			if err != nil {
				return err
			}
			d := &drain{c: c, cl: cl, node: node, l: &l, f: &f}
			if cancel {
				return d.cancel()
			}
			moved, err := d.run("takes no more replicas")
			if err != nil || f.Dry {
				return err
			}
			if l.AsJSON() {
				return ui.PrintJSON(c.OutOrStdout(), map[string]any{"node": node, "drained": true, "changes": moved})
			}
			fmt.Fprintf(c.OutOrStdout(), "node %d is empty. 'chronik cluster decommission %d' removes it. After "+
				"'chronik cluster drain %d --cancel' it takes replicas again.\n", node, node, node)
			return nil
		},
	}
	b.Register(c)
	l.Register(c)
	f.Register(c)
	c.Flags().BoolVar(&cancel, "cancel", false,
		"let the node keep the replicas that it still has, and take new ones again")
	return c
}

func nodeArg(text string) (int32, error) {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, ui.Usagef("node %q: want the id of a node, a number from 1", text)
	}
	return int32(n), nil
}

// drain empties a node.
type drain struct {
	c    *cobra.Command
	cl   *api.Cluster
	node int32
	l    *ui.Listing
	f    *WaitFlags
	// missing counts the answers without the node since the last one with it.
	missing int
}

// run prints the plan. Without --dry-run it also has the cluster carry it out, and waits until the node is empty.
// outcome is the node's state after the command. A dry run names it, because a plan without moves has it, too.
func (d *drain) run(outcome string) ([]api.Change, error) {
	ctx, w, errw := d.c.Context(), d.c.OutOrStdout(), d.c.ErrOrStderr()
	plan, err := connect.AskAny(ctx, d.cl, adminapi.DrainNode{Node: d.node, DryRun: true})
	if err != nil {
		return nil, err
	}
	advice := ReasonsAbove
	if n := d.cl.NodeByID(d.node); n != nil && !n.Alive {
		advice += fmt.Sprintf(
			"; if node %d is lost for good, see 'Only some partitions are lost' in docs/operate/runbooks.md",
			d.node)
	}
	if err := ShowPlan(w, errw, &plan, d.l.AsJSON(), d.f.Dry, advice); err != nil {
		return nil, err
	}
	if d.f.Dry {
		fmt.Fprintf(errw, "dry run: without --dry-run, node %d %s\n", d.node, outcome)
		return nil, nil
	}
	if _, err := connect.AskAny(ctx, d.cl, adminapi.DrainNode{Node: d.node}); err != nil {
		return nil, err
	}
	f := NewFollower(d.cl, errw, d.f.Limit,
		fmt.Sprintf("the cluster goes on to empty node %d; 'chronik cluster drain %d' shows the progress, with "+
			"--cancel the node keeps the rest", d.node, d.node))
	f.Left = d.left
	return plan.Changes, f.Wait(ctx)
}

// maxMissingAnswers is the number of answers without the node that may be old ones.
const maxMissingAnswers = 10

// left implements Follower.Left.
func (d *drain) left(all *api.Moves) (string, []api.MoveProgress, error) {
	at := slices.IndexFunc(all.Draining, func(n api.Draining) bool { return n.Node == d.node })
	if at < 0 {
		d.missing++
		if d.missing > maxMissingAnswers {
			return "", nil, fmt.Errorf("node %d is not being emptied any more: another command has cancelled that, "+
				"or removed the node", d.node)
		}
		return "the moves begin", nil, nil
	}
	d.missing = 0
	n := &all.Draining[at]
	if n.Replicas+n.Leaders == 0 {
		return "", nil, nil
	}
	var moves []api.MoveProgress
	for _, m := range all.Moves {
		if slices.Contains(m.From, d.node) && !slices.Contains(m.To, d.node) {
			moves = append(moves, m)
		}
	}
	for _, b := range n.Blocked {
		moves = append(moves, api.MoveProgress{RaftGroup: b.RaftGroup, WaitsFor: b.Reason, Stalled: true})
	}
	return fmt.Sprintf("replicas left: %d, leaderships left: %d", n.Replicas, n.Leaders), moves, nil
}

func (d *drain) cancel() error {
	plan, err := connect.AskAny(d.c.Context(), d.cl, adminapi.DrainNode{Node: d.node, Cancel: true, DryRun: d.f.Dry})
	if err != nil {
		return err
	}
	w := d.c.OutOrStdout()
	switch {
	case d.l.AsJSON() && d.f.Dry:
		return ui.PrintJSON(w, plan)
	case d.l.AsJSON():
		return ui.PrintJSON(w, map[string]any{"node": d.node, "drained": false, "changes": plan.Changes})
	case len(plan.Changes) == 0 && d.cl.NodeByID(d.node) != nil && !d.cl.NodeByID(d.node).Draining:
		fmt.Fprintf(w, "nothing to cancel: node %d is not draining\n", d.node)
		return nil
	case d.f.Dry:
		fmt.Fprintf(w, "%s would stay on node %d\n", ui.Counted(len(plan.Changes), "partition"), d.node)
		return nil
	}
	fmt.Fprintf(w, "node %d takes replicas again, and keeps %s that had not left it\n", d.node,
		ui.Counted(len(plan.Changes), "partition"))
	return nil
}

const removeNodeLong = "Decommission a node. It leaves the cluster permanently.\n\n" +
	"The node may run, or it may be lost with its disk. Its replicas are first given to the other nodes, as by " +
	"`chronik cluster drain`. A node that runs ends when it is removed. Its id is then refused until " +
	"`chronik cluster readmit`. " + ui.ConsentLong

func newRemoveNode() *cobra.Command {
	var b connect.Bootstrap
	var l ui.Listing
	var f WaitFlags
	var q ui.Consent
	c := &cobra.Command{
		Use: "decommission NODE", Short: "remove a node from the cluster, after draining it", Long: removeNodeLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			node, err := nodeArg(args[0])
			if err != nil {
				return err
			}
			cl, err := b.Cluster(c.Context())
			if err != nil {
				return err
			}
			if !f.Dry {
				if err := q.Get(c, fmt.Sprintf("decommission node %d permanently", node)); err != nil {
					return err
				}
			}
			moved, err := (&drain{c: c, cl: cl, node: node, l: &l, f: &f}).run("is removed")
			if err != nil || f.Dry {
				return err
			}
			runs := answers(c.Context(), cl, node)
			if _, err := connect.AskAny(c.Context(), askLast(cl, node), adminapi.RemoveNode{Node: node}); err != nil {
				return err
			}
			ended := !runs || awaitEnd(c.Context(), cl, node)
			if l.AsJSON() {
				return ui.PrintJSON(c.OutOrStdout(),
					map[string]any{"node": node, "removed": true, "process_ended": ended, "changes": moved})
			}
			fmt.Fprintf(c.OutOrStdout(), "removed node %d: %s\n", node, afterRemoval(runs, ended))
			return nil
		},
	}
	b.Register(c)
	l.Register(c)
	f.Register(c)
	q.Register(c)
	return c
}

// afterRemoval says what the operator does next. The order matters: a service manager starts the node again, and
// before an upgrade to 0.11 is finalized, it joins again with an empty directory.
func afterRemoval(ran, ended bool) string {
	state := "its process has ended"
	if !ended {
		state = "its process still runs, so stop it"
	} else if !ran {
		state = "it does not answer"
	}

	return state + ". So that it cannot rejoin, disable its service, and revoke its certificate if it has its own. " +
		"Then " + hint.Drained("its data directory")
}

// askLast returns the cluster so that AskAny asks a node after all others. A removed node may end before it has
// answered the request, and the next one would refuse to remove it again.
func askLast(cl *api.Cluster, node int32) *api.Cluster {
	out := *cl
	at := slices.IndexFunc(cl.Nodes, func(n api.Node) bool { return n.ID == node })
	if at < 0 {
		return &out
	}
	last := cl.Nodes[at]
	last.Alive = false
	out.Nodes = append(slices.Delete(slices.Clone(cl.Nodes), at, at+1), last)
	if out.Node == node {
		out.Node = 0
	}
	return &out
}

// answers reports whether the node's process answers at its admin address.
func answers(ctx context.Context, cl *api.Cluster, node int32) bool {
	n := cl.NodeByID(node)
	if n == nil {
		return false
	}
	_, err := connect.Ask(ctx, *n, adminapi.GetCluster{})
	return err == nil
}

// endTimeout is the time that a removed node has to end.
const endTimeout = 20 * time.Second

// awaitEnd reports whether the node's process ends within endTimeout.
func awaitEnd(ctx context.Context, cl *api.Cluster, node int32) bool {
	for began := time.Now(); time.Since(began) < endTimeout && ctx.Err() == nil; {
		if !answers(ctx, cl, node) {
			return true
		}
		task.Sleep(ctx, 200*time.Millisecond) // the loop ends with ctx
	}
	return false
}
