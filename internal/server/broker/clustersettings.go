package broker

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/clustersettings"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
	"chronik/internal/server/admin"
)

// addClusterSettings puts the cluster settings in force. Before its start step, nothing expires on this node.
func addClusterSettings(n *node, self peers.Self, nw *network) *clustersettings.Service {
	settings := clustersettings.New(self, n.cfg.ClusterValues())
	nw.watchPeers(peerWatcher{up: func(transport.PeerInfo) { settings.CompareSoon() }})
	n.OnStart(settings.Start)
	n.Go(settings.Run)

	n.admin.ClusterName = func() string { return self.Metadata.Image().ClusterSettings().Name }
	n.addRoutes(admin.Handle(func(ctx context.Context, _ adminapi.GetClusterSettings) (api.ClusterSettings, error) {
		return whileServing(ctx, n, func(ctx context.Context) (api.ClusterSettings, error) {
			return settings.Describe(ctx), nil
		})
	}))
	n.health.AddFacts(func(r *api.Replicas) {
		if n.serving.Load() {
			r.SettingDifferences = settings.Differences()
		}
	})
	return settings
}
