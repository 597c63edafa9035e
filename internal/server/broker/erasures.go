package broker

import (
	"context"
	"path"

	"chronik/internal/cluster/peers"
	"chronik/internal/server/admin"
	"chronik/internal/storage/erasure"
)

// addErasures makes removed records leave the disks, and erases records on request.
func addErasures(
	n *node, self peers.Self, limits *hostLimits, objects *objectStore, store *storage, served *replicaSet,
	raft *raftGroups, access *clientAccess, upkeep *upkeepService, tiers *tierService,
) *erasure.Rules {
	rules := erasure.NewRules(self.Metadata, self.Wall)
	erasures := erasure.New(erasure.Options{
		Self: self, Within: n.cfg.Node.EraseWithin, FS: limits.fs, DirectoryID: store.dataDir.ID(),
		ReplicasDir: store.replicasDir(), ReplayDir: store.replayDir(), SetAside: store.dataDir.SetAside,
		UnpurgedFile:  path.Join(n.cfg.Node.DataDir, "unpurged"),
		RemoveRetired: func(ctx context.Context) error { return upkeep.upkeep.RemoveRetired(ctx, self.Metadata.Image()) },
		FormerLogs:    store.dataDir.FormerLogs, RemoveFormerLogs: upkeep.upkeep.RemoveFormerLogs,
		HasLoss: store.losses.Concerns, HasRoom: func(bytes int64) bool { return store.freeDiskBytes() >= bytes },
		Raftlog: store.raftlog, Host: raft.host, Partitions: &served.partitions, Rules: rules,
		Work: n.process.scheduler.erasure, HasStore: objects.bucket != nil, Put: tiers.tiers.Replace,
		Rights: access.authorizer, Audit: access.audit,
	})
	erasures.AddMethods(n.methods)
	n.addRoutes(admin.ErasureRoutes(erasures)...)
	n.Go(erasures.Run)
	return rules
}
