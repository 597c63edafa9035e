package admin

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/upgrade"
)

// UpgradeFunc asks all nodes for their release, and carries out a decision about the hold of the upgrade.
type UpgradeFunc func(ctx context.Context, decide upgrade.Decision, dryRun bool) (api.Upgrade, error)

// UpgradeRoutes returns the routes that show, hold and finalize an upgrade.
func UpgradeRoutes(decide UpgradeFunc) []Route {
	with := using(decide)
	return []Route{
		handle(with, getUpgrade),
		handle(with, holdUpgrade),
		handle(with, finalizeUpgrade),
	}
}

func getUpgrade(ctx context.Context, decide UpgradeFunc, _ adminapi.GetUpgrade) (api.Upgrade, error) {
	return decide(ctx, (*upgrade.State).Keep, false)
}

func holdUpgrade(ctx context.Context, decide UpgradeFunc, r adminapi.HoldUpgrade) (api.Upgrade, error) {
	return decide(ctx, upgrade.HoldAt(r.Release), r.DryRun)
}

func finalizeUpgrade(ctx context.Context, decide UpgradeFunc, r adminapi.FinalizeUpgrade) (api.Upgrade, error) {
	return decide(ctx, upgrade.Finalize(r.WithoutUpgrade), r.DryRun)
}
