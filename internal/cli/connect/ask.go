package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/server/health"
)

// clientOf returns the client for the admin address of n. It uses the client file of a request's context.
func clientOf(n api.Node) adminapi.Client { return adminapi.Client{Node: n, Do: adminHTTP} }

// Ask sends a request to the admin address of n. If n has an id and a cluster, only that node may answer.
func Ask[A any](ctx context.Context, n api.Node, req adminapi.Request[A]) (none A, _ error) {
	if n.Admin == "" && n.ID != 0 {
		err := api.Mark(health.ErrNotJoined, adminapi.ErrNotSent)
		return none, hint.With(err, "'chronik status' says what the cluster waits for")
	}
	return adminapi.Call(ctx, clientOf(n), req)
}

// Get is Ask for a request that a node should never refuse. So the text of a refusal begins with its HTTP status.
func Get[A any](ctx context.Context, n api.Node, req adminapi.Request[A]) (A, error) {
	answer, err := Ask(ctx, n, req)
	return answer, adminapi.WithStatus(err)
}

// mayRepeat reports whether a request that has failed may go to another node. A change may have had its effect.
func mayRepeat(req adminapi.AnyRequest, err error) bool {
	return adminapi.OperationOf(req).Repeatable || errors.Is(err, adminapi.ErrNotSent)
}

// AskOneNode sends a request to the first node that can be reached.
func AskOneNode[A any](
	ctx context.Context, cl *api.Cluster, req adminapi.Request[A], timeout time.Duration,
) (answer A, err error) {
	for _, n := range readyFirst(cl) {
		asking, cancel := context.WithTimeout(ctx, timeout)
		answer, err = Ask(asking, n, req)
		cancel()
		code := adminapi.CodeOf(err)
		away := err != nil && (code == "" || code == adminapi.Unavailable)
		if !away || !mayRepeat(req, err) {
			cl.Node = n.ID
			break
		}
	}
	return answer, err
}

// AskAny sends a request to one node after the other until one carries it out or refuses it. A silent node delays a
// GET request only for a moment. A change that a node may have got goes to the next one only if it is repeatable.
func AskAny[A any](ctx context.Context, cl *api.Cluster, req adminapi.Request[A]) (none A, _ error) {
	type result struct {
		answer A
		err    error
	}
	nodes := readyFirst(cl)
	pause := headStart
	if adminapi.OperationOf(req).Method != http.MethodGet {
		pause = 2 * AdminTimeout
	}
	got, errs := firstAnswer(ctx, len(nodes), pause, func(ctx context.Context, i int) (*result, error) {
		ctx, cancel := context.WithTimeout(ctx, AdminTimeout)
		defer cancel()
		answer, err := Ask(ctx, nodes[i], req)
		switch code := adminapi.CodeOf(err); {
		case code == adminapi.UnknownRoute:
			err = hint.With(fmt.Errorf("it is of an older release (%w)", err), upgradeHint)
		case err == nil, code == adminapi.Conflict, code == adminapi.InvalidRequest, !mayRepeat(req, err):
			return &result{answer, err}, nil
		}
		return nil, fmt.Errorf("node %d: %w", nodes[i].ID, err)
	}, nil)
	switch {
	case ctx.Err() != nil:
		return none, ctx.Err()
	case got != nil:
		return got.answer, got.err
	}
	err := kafkaerr.Join(errs)
	if hint.Of(err) != "" || adminapi.CodeOf(err) == adminapi.NotFound {
		return none, err
	}
	if adminapi.CodeOf(err) == adminapi.Forbidden {
		return none, hint.With(err, deniedHint)
	}
	return none, hint.With(err, "does a majority of the nodes run? 'chronik status' shows them")
}

// readyFirst returns the nodes in the order in which to ask them: first the one that has sent cl, because it has
// answered a moment ago, and last those that are away.
func readyFirst(cl *api.Cluster) []api.Node {
	rank := func(n api.Node) int {
		switch {
		case n.ID == cl.Node:
			return 0
		case n.Alive:
			return 1
		}
		return 2
	}
	nodes := slices.Clone(cl.Nodes)
	slices.SortStableFunc(nodes, func(a, b api.Node) int { return cmp.Compare(rank(a), rank(b)) })
	return nodes
}

// ViewOf asks every node for its state. If a node does not answer at its admin address, another node is asked for it.
func ViewOf(ctx context.Context, cl *api.Cluster) *health.View {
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
		st, err := Get(ctx, *via, adminapi.GetState{Node: &cl.Nodes[i].ID})
		if err == nil && st.Replicas.Node == cl.Nodes[i].ID {
			answers[i].State = &st
		}
	})
	return health.Look(cl, answers)
}

// eachNode calls f for all nodes at the same time. A node that is away has AskTimeout. The others have more time in a
// large cluster.
func eachNode(ctx context.Context, cl *api.Cluster, f func(ctx context.Context, i int)) {
	AtOnce(cl, func(i int) {
		limit := AskTimeout
		if cl.Nodes[i].Alive {
			limit = patience(cl)
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		f(ctx, i)
	})
}

// AskEach sends a GET request to all nodes at the same time. It returns the answer or the error of each.
func AskEach[A any](ctx context.Context, cl *api.Cluster, req adminapi.Request[A]) ([]A, []error) {
	answers, errs := make([]A, len(cl.Nodes)), make([]error, len(cl.Nodes))
	eachNode(ctx, cl, func(ctx context.Context, i int) { answers[i], errs[i] = Get(ctx, cl.Nodes[i], req) })
	return answers, errs
}

// PostEach is AskEach for a POST request. Only ctx limits its time.
func PostEach[A any](ctx context.Context, cl *api.Cluster, req adminapi.Request[A]) ([]A, []error) {
	answers, errs := make([]A, len(cl.Nodes)), make([]error, len(cl.Nodes))
	AtOnce(cl, func(i int) { answers[i], errs[i] = Ask(ctx, cl.Nodes[i], req) })
	return answers, errs
}

// AtOnce calls f for all nodes at the same time.
func AtOnce(cl *api.Cluster, f func(i int)) {
	var wg sync.WaitGroup
	for i := range cl.Nodes {
		wg.Go(func() { f(i) })
	}
	wg.Wait()
}

func askNode(ctx context.Context, n api.Node) health.Answer {
	replicas, replicasErr := Get(ctx, n, adminapi.ListReplicas{})
	list, transfersErr := Get(ctx, n, adminapi.ListTransfers{})
	if err := cmp.Or(replicasErr, transfersErr); err != nil {
		return health.Answer{Err: err}
	}
	return health.Answer{State: &api.State{Replicas: replicas, Transfers: list.Transfers}}
}
