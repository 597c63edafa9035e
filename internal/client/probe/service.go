package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/metric"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
)

const (
	// prepareEvery is how often a service looks for new nodes and addresses.
	prepareEvery = 30 * time.Second
	// redialRounds is how often it tries a new connection. A firewall or an expired certificate spares the open ones.
	redialRounds = 30
	// maxFailing is the longest time that a complaint can name.
	maxFailing = 1<<31 - 1
)

// Run checks the nodes and complains about those that it does not reach, until ctx ends.
func (p *Probe) Run(ctx context.Context) {
	task.Run(ctx, p.keepChecking, p.keepPreparing, p.keepComplaining)
}

func (p *Probe) keepChecking(ctx context.Context) {
	defer p.closeLinks(nil)
	for i := 1; ; i++ {
		began := time.Now()
		results := p.round(ctx, i%redialRounds == 0)
		if ctx.Err() != nil {
			return
		}
		before := p.now()
		p.mu.Lock()
		p.results, p.failing = results, failingSince(before.failing, results, began)
		p.mu.Unlock()
		p.metrics.note(before.results, results)
		p.logChanges(before.results, results)
		if !task.Sleep(ctx, roundEvery-time.Since(began)) {
			return
		}
	}
}

// failingSince returns known.failing after a round.
func failingSince(before map[int32]time.Time, results []Result, began time.Time) map[int32]time.Time {
	failing := map[int32]time.Time{}
	for _, r := range results {
		if r.State == Unreachable {
			failing[r.Node] = cmp.Or(before[r.Node], began)
		}
	}
	if 2*len(failing) >= len(results) {
		return nil // the fault is probably on this side
	}
	return failing
}

func (p *Probe) logChanges(before, results []Result) {
	for _, r := range results {
		switch {
		case slices.ContainsFunc(before, func(b Result) bool { return b.Node == r.Node && b.State == r.State }):
		case r.Err != nil:
			p.opt.Log.Warn("a node fails", "node", r.Node, "addr", r.Address, "state", r.State, "err", r.Error)
		default:
			p.opt.Log.Info("a node answers", "node", r.Node, "addr", r.Address, "state", r.State)
		}
	}
}

// keepPreparing follows the changes of the cluster. It also tries whether a complaint would be accepted, so that the
// operator learns of a missing permission before it is needed.
func (p *Probe) keepPreparing(ctx context.Context) {
	var nodesErr error
	for fitted, allowed := true, true; ; {
		k := p.now()
		topicErr, complainErr := cmp.Or(nodesErr, k.topicErr), p.tryComplaint(ctx, k)
		if ctx.Err() != nil {
			return
		}
		if topicErr != nil && fitted {
			p.opt.Log.Warn("the probe cannot give each node a partition", "err", topicErr)
		}
		if complainErr != nil && allowed {
			p.opt.Log.Warn("the probe cannot complain, so it only measures", "err", complainErr)
		}
		fitted, allowed = topicErr == nil, complainErr == nil
		p.metrics.topicFits.Set(float64(metric.Bool(fitted)))
		p.metrics.mayComplain.Set(float64(metric.Bool(allowed)))
		if !task.Sleep(ctx, prepareEvery) {
			return
		}
		nodesErr = p.Prepare(ctx)
	}
}

func (p *Probe) tryComplaint(ctx context.Context, k known) error {
	err := cmp.Or(k.outlineErr, errors.New("it reaches no node"))
	for _, via := range k.messengers() {
		req := adminapi.Complain{Node: via.ID, Probe: p.name, Address: via.Kafka, DryRun: true}
		if err = p.complain(ctx, via, req); err == nil || adminapi.CodeOf(err) == adminapi.Forbidden {
			break
		}
	}
	return err
}

// messengers returns the nodes that can pass a complaint on.
func (k *known) messengers() []api.Node {
	if k.outline == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(k.outline.Nodes), func(n api.Node) bool {
		return slices.ContainsFunc(k.results, func(r Result) bool { return r.Node == n.ID && r.State == Unreachable })
	})
}

// keepComplaining repeats each complaint once a second. After a failure it uses the next messenger.
func (p *Probe) keepComplaining(ctx context.Context) {
	failures := map[int32]int{} // by the node that the complaint is about
	for range task.Every(ctx, roundEvery) {
		k := p.now()
		via := k.messengers()
		if len(k.failing) == 0 || len(via) == 0 {
			clear(failures)
			continue
		}
		about := slices.DeleteFunc(slices.Clone(k.results), func(r Result) bool { return r.State != Unreachable })
		errs := task.Map(about, func(r Result) error {
			return p.complain(ctx, via[failures[r.Node]%len(via)], adminapi.Complain{
				Node: r.Node, Probe: p.name, Address: r.Address, Reached: int32(len(k.results) - len(about)),
				FailingMs: min(time.Since(k.failing[r.Node]).Milliseconds(), maxFailing),
			})
		})
		for i, r := range about {
			if errs[i] == nil || ctx.Err() != nil {
				continue
			}
			if failures[r.Node]++; failures[r.Node] == len(via) {
				p.opt.Log.Warn("a complaint does not arrive", "node", r.Node, "err", errs[i])
			}
		}
	}
}

func (p *Probe) complain(ctx context.Context, via api.Node, req adminapi.Complain) error {
	err := within(ctx, p.opt.Timeout, func(ctx context.Context) error {
		receipt, err := p.opt.Complain(ctx, via, req)
		if err == nil && receipt.Reason != "" {
			return errors.New(receipt.Reason)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("through node %d: %w", via.ID, err)
	}
	return nil
}
