package auth

import (
	"context"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/audit"
)

// methodDenied lists the refusals of a node.
var methodDenied = peers.Method[struct{}, []api.Refusal]{Name: "security.denied", Timeout: 5 * time.Second}

// methodDeniedSince asks from when on that list is complete.
var methodDeniedSince = peers.Method[struct{}, time.Time]{Name: "security.denied_since", Timeout: 2 * time.Second}

func (c *Clients) serveDeniedSince(context.Context, struct{}) (time.Time, error) {
	return c.opt.Audit.DeniedSince(), nil
}

func (c *Clients) serveDenied(context.Context, struct{}) ([]api.Refusal, error) {
	return c.Denied(), nil
}

// Denied implements admin.Security.
func (c *Clients) Denied() []api.Refusal {
	return c.opt.Audit.Denied(c.opt.Metadata.Image().Security().Rules)
}

// ClusterDenied implements admin.Security.
func (c *Clients) ClusterDenied(ctx context.Context) api.Refusals {
	var all []api.Refusal
	var answered []ident.NodeID
	silent := []int32{}
	for _, r := range methodDenied.AskAll(ctx, c.opt.Self, struct{}{}) {
		all = append(all, r.Answer...)
		if r.Err != nil {
			silent = append(silent, int32(r.Node))
		} else {
			answered = append(answered, r.Node)
		}
	}
	return api.Refusals{Refusals: audit.Sum(all), Silent: silent, Since: c.deniedSince(ctx, answered)}
}

// deniedSince returns the time from which on all these nodes have their refusals, or zero if one does not tell.
func (c *Clients) deniedSince(ctx context.Context, nodes []ident.NodeID) (latest time.Time) {
	for _, r := range methodDeniedSince.AskEach(ctx, c.opt.Self, nodes, struct{}{}) {
		if r.Err != nil || r.Answer.IsZero() {
			return time.Time{}
		}
		if r.Answer.After(latest) {
			latest = r.Answer
		}
	}
	return latest.UTC()
}
