package broker

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/cluster/upgrade"
)

func (s *session) upgrades() upgrade.Service {
	return upgrade.Service{Self: s.self, Version: s.b.opt.Version}
}

// Upgrade implements admin.Source.
func (v view) Upgrade(ctx context.Context, decide upgrade.Decision, dryRun bool) (api.Upgrade, error) {
	return whileServing(ctx, v.b.session(), func(ctx context.Context, s *session) (api.Upgrade, error) {
		return s.upgrades().Decide(ctx, decide, dryRun)
	})
}
