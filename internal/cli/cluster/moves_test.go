package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// drainedNode answers requests for moves. Each answer to Moves is the next element of moves.
type drainedNode struct {
	fakeNode
	drain error
	moves []api.Moves
	asked int
}

func (d *drainedNode) Drain(context.Context, int32, bool, bool) (api.Plan, error) {
	d.asked++
	return api.Plan{Changes: []api.Change{{
		RaftGroup: "t-0", From: []int32{3, 1}, To: []int32{1, 2},
		Bytes: 2e6,
	}}}, d.drain
}

func (d *drainedNode) Moves(context.Context) api.Moves {
	next := d.moves[0]
	if len(d.moves) > 1 {
		d.moves = d.moves[1:]
	}
	return next
}

func (d *drainedNode) Rebalance(context.Context, bool) (api.Rebalance, error) {
	d.asked++
	if d.asked > 1 {
		return api.Rebalance{}, nil
	}
	return api.Rebalance{Begun: []api.Move{
		{RaftGroup: "a-0", RaftGroupID: 1, From: 1, To: 2},
		{RaftGroup: "b-0", RaftGroupID: 2, From: 1, To: 2},
	}}, nil
}

// TestRebalanceMoves: the result has each move once, and an empty list if there was none.
func TestRebalanceMoves(t *testing.T) {
	f := &drainedNode{fakeNode: fakeNode{id: 1}, moves: []api.Moves{{}}}
	cl := &api.Cluster{Nodes: []api.Node{{ID: 1, Admin: serveNode(t, f)}}}
	plan := &api.Rebalance{Planned: []api.Move{{RaftGroup: "a-0", RaftGroupID: 1, From: 1, To: 2}}}
	if moved, err := rebalance(t.Context(), t.Output(), cl, plan, 0); err != nil || len(moved) != 2 {
		t.Errorf("%+v, %v", moved, err)
	}
	if moved, err := rebalance(t.Context(), t.Output(), cl, &api.Rebalance{}, 0); err != nil || moved == nil ||
		len(moved) > 0 {
		t.Errorf("%#v, %v", moved, err)
	}
}

// TestAskAny: after an error the next node is asked, but not after a refusal. The hint of the node arrives.
func TestAskAny(t *testing.T) {
	broken := &drainedNode{
		fakeNode: fakeNode{id: 1}, drain: fmt.Errorf("the node is starting: %w", api.ErrUnavailable),
	}
	good := &drainedNode{fakeNode: fakeNode{id: 2}}
	cl := &api.Cluster{Nodes: []api.Node{{ID: 1, Admin: serveNode(t, broken)}, {ID: 2, Admin: serveNode(t, good)}}}
	if plan, err := connect.AskAny(t.Context(), cl, adminapi.DrainNode{Node: 3}); err != nil ||
		len(plan.Changes) != 1 || broken.asked != 1 {
		t.Errorf("%v, %+v, node 1 was asked %d times", err, plan, broken.asked)
	}
	broken.drain = hint.With(fmt.Errorf("node 3 is the only node: %w", api.ErrRefused), "add a node")
	_, err := connect.AskAny(t.Context(), cl, adminapi.DrainNode{Node: 3})
	if err == nil || err.Error() != broken.drain.Error() || connect.HintOf(err) != "add a node" ||
		good.asked != 1 {
		t.Errorf("%v, hint %q, node 2 was asked %d times", err, connect.HintOf(err), good.asked)
	}
}

// TestDrainProgress: the command waits until the node is empty, and shows the numbers and the obstacle.
func TestDrainProgress(t *testing.T) {
	moves := func(replicas int, all ...api.MoveProgress) api.Moves {
		return api.Moves{Moves: all, Draining: []api.Draining{{Node: 3, Replicas: replicas}}}
	}
	f := &drainedNode{fakeNode: fakeNode{id: 1}, moves: []api.Moves{
		{}, // from before the request
		moves(1, api.MoveProgress{
			RaftGroup:  "t-0",
			From:       []int32{3},
			To:         []int32{1},
			State:      api.MoveUnderWay,
			BytesTotal: 4e6,
			BytesDone:  1e6,
			WaitsFor:   "node 1 receives t-0",
		}),
		moves(0),
	}}
	cl := &api.Cluster{Nodes: []api.Node{{ID: 1, Admin: serveNode(t, f)}}}
	var out strings.Builder
	d := &drain{node: 3}
	follow := NewFollower(cl, &out, 0, "the cluster goes on")
	follow.Left, follow.every, follow.line.Every = d.left, time.Millisecond, 0
	if err := follow.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	testkit.Golden(t, "progress", out.String())
	f.moves = []api.Moves{{}}
	testkit.GoldenErr(t, "after another command has cancelled it", follow.Wait(t.Context()))
	f.moves = []api.Moves{moves(1)}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := follow.Wait(ctx); !errors.Is(err, context.Canceled) ||
		!strings.HasSuffix(out.String(), "chronik: the cluster goes on\n") {
		t.Errorf("after an interrupt: %v, %q", err, out.String())
	}
	follow.limit = time.Nanosecond
	if err := follow.Wait(t.Context()); err == nil || connect.HintOf(err) != "the cluster goes on" {
		t.Errorf("after the time limit: %v", err)
	}
}

// TestWorkload: moves that are not listed any more count as done, and the remaining time comes from the mean rate.
func TestWorkload(t *testing.T) {
	var w workload
	now := time.Unix(0, 0)
	a := api.MoveProgress{RaftGroup: "a", BytesTotal: 10e6, BytesDone: 0}
	b := api.MoveProgress{RaftGroup: "b", BytesTotal: 30e6, BytesDone: 10e6}
	for i, moves := range [][]api.MoveProgress{nil, {a, b}, {b}} {
		testkit.Golden(t, fmt.Sprint("step ", i+1), w.text(moves, now))
		now = now.Add(2 * time.Second)
	}
}

// TestObstacle: an obstacle that needs the operator is shown before all others.
func TestObstacle(t *testing.T) {
	waits, receives := api.MoveProgress{State: api.MoveWaiting, WaitsFor: "a"}, api.MoveProgress{
		State: api.MoveUnderWay, WaitsFor: "b",
	}
	stalled := api.MoveProgress{State: api.MoveWaiting, WaitsFor: "c", Stalled: true}
	for want, moves := range map[string][]api.MoveProgress{
		"": nil, "; a": {waits}, "; b": {waits, receives, waits}, "; c": {waits, receives, stalled, receives},
	} {
		if got := obstacleOf(moves); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// TestBlocked: partitions with the same reason share a line, and the error has the advice.
func TestBlocked(t *testing.T) {
	var out, errs strings.Builder
	plan := &api.Plan{
		Blocked: []api.Blocked{
			{RaftGroup: "t-0", Reason: "too few nodes"},
			{RaftGroup: "t-1", Reason: "too few nodes"},
			{RaftGroup: "u-0", Reason: "no majority"},
		},
	}
	err := ShowPlan(&out, &errs, plan, false, true, "add a node")
	if err == nil || connect.HintOf(err) != "add a node" || out.Len() > 0 {
		t.Errorf("%v, hint %q", err, connect.HintOf(err))
	}
	testkit.GoldenErr(t, "error", err)
	testkit.Golden(t, "reasons", errs.String())

	testkit.NoErr(t, ShowPlan(&out, &errs, &api.Plan{}, false, true, ""))
	testkit.Golden(t, "an empty plan", out.String())
}

func TestPlanNamesStalledNodes(t *testing.T) {
	var out, errs strings.Builder
	testkit.NoErr(t, ShowPlan(&out, &errs, &api.Plan{Stalled: []int32{2}}, false, false, ""))
	testkit.Golden(t, "note", errs.String())
}

// waitingVote is a node of a cluster in which a vote of the metadata does not arrive.
type waitingVote struct{ drainedNode }

func (*waitingVote) Rebalance(context.Context, bool) (api.Rebalance, error) {
	return api.Rebalance{UnderWay: []api.Move{{RaftGroup: "__meta", From: 3, To: 4}}}, nil
}

func TestRebalanceLimitsTheWaitForAVote(t *testing.T) {
	f := &waitingVote{drainedNode{fakeNode: fakeNode{id: 1}, moves: []api.Moves{{}}}}
	cl := &api.Cluster{Nodes: []api.Node{{ID: 1, Admin: serveNode(t, f)}}}
	_, err := rebalance(t.Context(), t.Output(), cl, &api.Rebalance{}, time.Nanosecond)
	testkit.GoldenErr(t, "error", err)
}

// TestAskLast: another node is asked to remove a node, because the removed one may end before it answers.
func TestAskLast(t *testing.T) {
	cl := &api.Cluster{Nodes: []api.Node{{ID: 1}, {ID: 2}, {ID: 3}}}
	for node, want := range map[int32]string{1: "[2 3 1]", 2: "[1 3 2]", 3: "[1 2 3]", 4: "[1 2 3]"} {
		var ids []int32
		for _, n := range askLast(cl, node).Nodes {
			ids = append(ids, n.ID)
		}
		if got := fmt.Sprint(ids); got != want || cl.Nodes[0].ID != 1 {
			t.Errorf("node %d: %s, want %s", node, got, want)
		}
	}
}

// TestDryRunNamesItsOutcome: the real run changes the node, even if no partition moves.
func TestDryRunNamesItsOutcome(t *testing.T) {
	var out strings.Builder
	c := newRemoveNode()
	c.SetContext(t.Context())
	c.SetOut(&out)
	c.SetErr(&out)
	cl := &api.Cluster{Nodes: []api.Node{{ID: 1, Admin: serveNode(t, &drainedNode{fakeNode: fakeNode{id: 1}})}}}
	d := &drain{c: c, cl: cl, node: 3, l: &ui.Listing{}, f: &WaitFlags{Dry: true}}
	_, err := d.run("is removed")
	testkit.NoErr(t, err)
	testkit.Golden(t, "output", out.String())
}
