package broker

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/cluster/clustersettings"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/upgrade"
	"chronik/internal/server/admin"
)

// addUpgrades raises the cluster version, unless the operator holds the upgrade.
func addUpgrades(n *node, self peers.Self, settings *clustersettings.Service) {
	upgrades := upgrade.Service{Self: self, Version: n.process.opt.Version, CheckFiles: settings.CheckFiles}
	upgrades.AddMethods(n.methods)
	n.Go(upgrades.Run)

	decideUpgrade := func(ctx context.Context, decide upgrade.Decision, dryRun bool) (api.Upgrade, error) {
		return whileServing(ctx, n, func(ctx context.Context) (api.Upgrade, error) {
			return upgrades.Decide(ctx, decide, dryRun)
		})
	}
	n.addRoutes(admin.UpgradeRoutes(decideUpgrade)...)
}
