package connect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/server/health"
)

// AskOneNode sends a request to the first node that can be reached. Older nodes lack the feature.
func AskOneNode(
	ctx context.Context, cl *api.Cluster, method, path string, timeout time.Duration, feature string, into any,
) (err error) {
	for _, n := range readyFirst(cl) {
		asking, cancel := context.WithTimeout(ctx, timeout)
		err = AskJSON(asking, method, n, path, into)
		cancel()
		refusal, answered := errors.AsType[*StatusError](err)
		switch {
		case answered && refusal.text == "404 page not found":
			return hint.With(&MissingFeature{n.ID, feature}, UpgradeHint)
		case answered && refusal.Code == http.StatusServiceUnavailable && method == http.MethodGet:
		case err == nil || answered || method != http.MethodGet && !neverSent(err):
			cl.Node = n.ID
			return err // a change that may have had its effect is not repeated
		}
	}
	return err
}

// MissingFeature is the error of a node whose release lacks a route.
type MissingFeature struct {
	node    int32
	feature string
}

func (e *MissingFeature) Error() string { return fmt.Sprintf("node %d has no %s", e.node, e.feature) }

// neverSent reports whether a request has failed before it was sent.
func neverSent(err error) bool {
	if _, ok := errors.AsType[*notSentError](err); ok {
		return true
	}
	failure, ok := errors.AsType[*net.OpError](err)
	return ok && failure.Op == "dial"
}

// AskAny sends a request to one node after the other until one carries it out or refuses it. A silent node delays a
// GET request only for a moment. A change goes to the next node after an error or a timeout, so it may be carried out
// twice. It must therefore name a state to reach, as a drain does. All other changes need AskOneNode.
func AskAny(ctx context.Context, cl *api.Cluster, method, path string, into any) error {
	type answer struct {
		body    json.RawMessage
		refusal error
	}
	nodes, pause := readyFirst(cl), headStart
	if method != http.MethodGet {
		pause = 2 * AdminTimeout
	}
	got, errs := firstAnswer(ctx, len(nodes), pause, func(ctx context.Context, i int) (*answer, error) {
		ctx, cancel := context.WithTimeout(ctx, AdminTimeout)
		defer cancel()
		a, se := &answer{}, (*StatusError)(nil)
		err := AskJSON(ctx, method, nodes[i], path, &a.body)
		switch {
		case err == nil:
			return a, nil
		case errors.As(err, &se) && (se.Code == http.StatusConflict || se.Code == http.StatusBadRequest):
			a.refusal = err
			return a, nil
		case errors.As(err, &se) && se.Code == http.StatusNotFound:
			err = hint.With(fmt.Errorf("it is of an older release (%w)", err), "finish the upgrade of all nodes")
		}
		return nil, fmt.Errorf("node %d: %w", nodes[i].ID, err)
	}, nil)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case got != nil && got.refusal != nil:
		return got.refusal
	case got != nil:
		return json.Unmarshal(got.body, into)
	}
	err := kafkaerr.Join(errs)
	if advice := hint.Of(err); advice != "" {
		return err
	}
	return hint.With(err, "does a majority of the nodes run? 'chronik status' shows them")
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

// PathTo returns the path of a request with its parameters.
func PathTo(path string, params ...string) string {
	q := url.Values{}
	for i := 0; i < len(params); i += 2 {
		q.Set(params[i], params[i+1])
	}
	return path + "?" + q.Encode()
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
		var st api.State
		if err := GetJSON(ctx, *via, fmt.Sprintf("/v1/state?node=%d", cl.Nodes[i].ID), &st); err == nil &&
			st.Replicas.Node == cl.Nodes[i].ID {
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
func AskEach[T any](ctx context.Context, cl *api.Cluster, path string) (answers []T, errs []error) {
	answers, errs = make([]T, len(cl.Nodes)), make([]error, len(cl.Nodes))
	eachNode(ctx, cl, func(ctx context.Context, i int) { errs[i] = GetJSON(ctx, cl.Nodes[i], path, &answers[i]) })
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
	var st api.State
	err := cmp.Or(GetJSON(ctx, n, "/v1/replicas", &st.Replicas), GetJSON(ctx, n, "/v1/transfers", &st))
	if err != nil {
		return health.Answer{Err: err}
	}
	return health.Answer{State: &st}
}
