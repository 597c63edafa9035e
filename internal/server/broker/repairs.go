package broker

import (
	"context"
	"path"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/backup"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/repair"
)

// addRepairs fetches corrupt batches and missing segments, from other nodes and from the backups.
func addRepairs(
	n *node, self peers.Self, limits *hostLimits, store *storage, snapshots *snapshotTransfers, raft *raftGroups,
	backups *backup.Service,
) *repair.Service {
	repairs := repair.New(repair.Options{
		Self: self, DirectoryID: store.dataDir.ID(), Host: raft.host, Backups: backups.Copies,
		Work: n.process.scheduler.repairs, Receiver: snapshots.receiver, DiskReserve: store.disk.Reserve(),
		FS: limits.fs, ReplicasDir: store.replicasDir(), ReplayDir: path.Join(n.cfg.Node.DataDir, "replay"),
		Raftlog: store.raftlog, FormerLogs: store.dataDir.FormerLogs, KeyBytes: int64(n.cfg.Log.Cleaner.DedupeBuffer),
	})
	raft.repairs.bind(repairs)
	repairs.AddMethods(n.methods)
	snapshots.server.SetApplied(repairs.ReadApplied)
	n.Go(repairs.Run)
	return repairs
}

// backfillPolicy implements raftgroup.Backfills.
type backfillPolicy struct {
	n       *node
	meta    *metadataState
	served  *replicaSet
	repairs *late[*repair.Service]
}

// threshold returns the size of what a replica lacks above which it omits segments, and whether any may.
func (b backfillPolicy) threshold() (bytes int64, on bool) {
	cfg := &b.n.cfg.Snapshot
	return int64(cfg.BackfillAboveBytes), cfg.Backfill && b.meta.features.Supports(feature.Backfill)
}

// Allows implements raftgroup.Backfills.
func (b backfillPolicy) Allows(spec raftgroup.Spec, bytes int64) bool {
	above, on := b.threshold()
	p := b.meta.Image().Partition(spec.Group)
	return on && bytes > above && p != nil && (p.MayBackfill(spec.Replica) || p.MayBackfillAsVoter(spec.Replica))
}

// Mark implements raftgroup.Backfills.
func (b backfillPolicy) Mark(ctx context.Context, spec raftgroup.Spec) error {
	return b.repairs.get().Mark(ctx, spec)
}

// Marked implements raftgroup.Backfills.
func (b backfillPolicy) Marked(g ident.RaftGroupID) []ident.ReplicaID {
	return repair.Marked(b.meta.Image(), g)
}

// Seal implements raftgroup.Backfills.
func (b backfillPolicy) Seal(g ident.RaftGroupID, done func()) {
	p := b.served.partitions.Get(g)
	if above, on := b.threshold(); on && p != nil {
		p.SealForBackfill(above, done)
	}
}
