package broker

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/admin"
	"chronik/internal/storage/cleaner"
	"chronik/internal/storage/diskguard"
)

// upkeepService applies retention, compacts topics, and makes room on a full disk.
type upkeepService struct {
	upkeep *cleaner.Upkeep
	space  *diskguard.Space

	compact admin.CompactFunc
	release admin.ReleaseFunc
}

func addUpkeep(
	n *node, self peers.Self, limits *hostLimits, store *storage, nw *network, served *replicaSet, raft *raftGroups,
	mirrors *mirrorService,
) *upkeepService {
	space := &diskguard.Space{
		Log: n.log, Disk: store.disk, Raftlog: store.raftlog, Host: raft.host, Partitions: &served.partitions,
		Transport: nw.transport,
	}
	space.AddMethods(n.methods.Methods)
	n.GoEarly(space.Run) // the join may need the room

	corruption := n.process.metrics.corruption
	upkeep := cleaner.New(cleaner.Options{
		Self: self, Config: n.cfg, FS: limits.fs, ReplicasDir: store.replicasDir(), Raftlog: store.raftlog,
		Partitions: &served.partitions, Corruption: corruption, DiskTight: store.disk.Tight, Host: raft.host,
		SurveyLosses: lossSurvey(&self, store.losses),
		SourceStart:  mirrors.mirrors.SourceStart, DropOffsets: served.dropOffsets, HeldOffsets: served.heldOffsets,
		Compaction: n.process.scheduler.compaction, Scrub: n.process.scheduler.scrub,
		ScrubIdentity: func() error { return store.scrubIdentity(corruption) },
	})
	upkeep.AddMethods(n.methods)
	n.addMetrics(upkeep.Collect)
	n.health.AddFacts(func(r *api.Replicas) { r.Corruption = corruption.Recent() })
	n.Go(upkeep.Run)
	n.Go(raft.takeFirstCheckpoint)

	compact := func(ctx context.Context, topic string, partition int32, wait bool) (api.Compactions, error) {
		return whileServing(ctx, n, func(ctx context.Context) (api.Compactions, error) {
			return upkeep.Cleaner.Compact(ctx, topic, partition, wait)
		})
	}
	release := func(ctx context.Context, topics []string, dryRun bool) (api.Release, error) {
		return whileServing(ctx, n, func(ctx context.Context) (api.Release, error) {
			return upkeep.Release(ctx, topics, dryRun)
		})
	}
	n.addRoutes(admin.UpkeepRoutes(compact, release)...)
	return &upkeepService{upkeep: upkeep, space: space, compact: compact, release: release}
}
