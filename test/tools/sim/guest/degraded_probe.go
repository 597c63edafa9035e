//go:build integration

package main

import (
	"context"
	"errors"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/probe"
)

// startProbe runs the service of 'chronik probe' until the load ends. It calls the functions behind the admin API.
// from is the sender that its complaints name.
func (w *world) startProbe(from string) {
	complain := func(
		ctx context.Context, via api.Node, req adminapi.Request[api.ComplaintReceipt],
	) (none api.ComplaintReceipt, _ error) {
		c, src := req.(adminapi.Complain), w.nodes[via.ID-1].source()
		switch {
		case src == nil:
			return none, errors.New("the node is down")
		case c.DryRun:
			return none, nil
		}
		return src.Complain(ctx, c.Node, api.Complaint{
			Probe: c.Probe, From: from, Address: c.Address, FailingMs: c.FailingMs, Reached: int(c.Reached),
		})
	}
	outline := w.nodes[0].source().Cluster()
	p := probe.New(probe.Options{
		Seeds: []string{kafkaAddr(1)}, Kafka: w.options(), Timeout: probe.DefaultTimeout, Log: w.log,
		Outline:  func(context.Context) (*api.Cluster, error) { return &outline, nil },
		Complain: complain,
	})
	if w.await("the probe is ready", convergence, func() error { return p.Prepare(w.load.ctx) }) {
		w.load.wg.Go(func() { p.Run(w.load.ctx) })
	}
}
