package broker

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/fence"
	"chronik/internal/objstore/stores"
	"chronik/internal/server/admin"
)

// addBackups copies the snapshots of the groups that this node leads to the object store, if there is one.
func addBackups(
	n *node, self peers.Self, limits *hostLimits, objects *objectStore, store *storage, snapshots *snapshotTransfers,
	nw *network, served *replicaSet, raft *raftGroups,
) *backup.Service {
	if objects.bucket != nil && !n.process.opt.Drill {
		objects.fence = fence.New(self, objects.bucket)
		objects.bucket = objects.fence.Bucket() // for all later components
	}
	backups := backup.New(backup.Options{
		Self: self, Config: n.cfg, FS: limits.fs, Fence: objects.fence, DataDir: store.dataDir, Host: raft.host,
		Partitions: &served.partitions, Server: snapshots.server, Transport: nw.transport, DiskShort: store.disk.Short,
		Phase: n.phaseName,
		AwaitDowngrade: func(ctx context.Context, g ident.RaftGroupID) error {
			return awaitUnbound(ctx, self, served.coordinators.Get(g))
		},
	})
	n.jobResources[jobs.ObjectStore] = jobs.Resource{Lacking: backups.Fails, Explain: stores.Explain}

	backups.AddMethods(n.methods)
	n.addRoutes(admin.BackupRoutes(backups)...)
	n.addMetrics(backups.Collect)
	n.health.AddFacts(func(r *api.Replicas) { r.ObjectStore = backups.ObjectStore() })

	// The folder in the object store has the id of the cluster, which a new node learns when it joins.
	n.OnStart(func(context.Context) error { return backups.Open() })
	n.Go(backups.Run)
	return backups
}
