package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/semver"
	"chronik/internal/cli/connect"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/upgrade"
)

// hasUpgradeRoutes reports whether a node of this version answers the requests about upgrades.
func hasUpgradeRoutes(version string) bool { return !semver.Before(version, "0.7") }

// ask sends a request to a node. If all nodes are too old for it, the command makes the decision itself.
func (u *upgradeCommand) ask(
	c *cobra.Command, req adminapi.Request[api.Upgrade], decide upgrade.Decision,
) (got api.Upgrade, _ error) {
	cl, err := u.bootstrap.Outline(c.Context())
	if err != nil {
		return got, err
	}
	if hasUpgradeRoutes(cl.Version) {
		return connect.AskAny(c.Context(), cl, req)
	}
	state := upgrade.State{Now: time.Now(), Nodes: releasesOf(c.Context(), cl)}
	isNewer := func(n api.NodeRelease) bool { return hasUpgradeRoutes(n.Version) }
	if slices.ContainsFunc(state.Nodes, isNewer) {
		return connect.AskAny(c.Context(), cl, req)
	}
	err = u.bootstrap.Operate(c, func(ctx context.Context, kafka *operate.Cluster) (err error) {
		if state.Hold, err = kafka.UpgradeHold(ctx); err != nil {
			return err
		}
		got, err = state.Decide(decide, u.dryRun, func(hold *feature.Hold) error {
			return kafka.StoreUpgradeHold(ctx, hold)
		})
		return err
	})
	return got, err
}

// releasesOf asks for the version of each node. Any node passes the question on, so one admin address is enough.
func releasesOf(ctx context.Context, cl *api.Cluster) []api.NodeRelease {
	nodes := make([]api.NodeRelease, len(cl.Nodes))
	connect.AtOnce(cl, func(i int) {
		n := &nodes[i]
		n.Node = cl.Nodes[i].ID
		state, err := connect.AskAny(ctx, cl, adminapi.GetState{Node: &n.Node})
		n.Version = state.Replicas.Version
		switch {
		case err != nil:
			n.Error = "it does not answer"
		case n.Version == feature.V061.Release():
			n.Generation = int(feature.V061)
		}
	})
	return nodes
}
