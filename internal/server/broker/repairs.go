package broker

import (
	"context"
	"errors"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/backup"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/erasure"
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
		FS: limits.fs, ReplicasDir: store.replicasDir(), ReplayDir: store.replayDir(),
		Raftlog: store.raftlog, FormerLogs: store.dataDir.FormerLogs, KeyBytes: int64(n.cfg.Log.Cleaner.DedupeBuffer),
		SealForWitness: raft.backfills.sealForWitness, HasLoss: store.losses.Concerns,
		SurveyLosses: lossSurvey(&self, store.losses), Erasures: erasure.NewRules(self.Metadata, self.Wall).Of,
	})
	raft.repairs.bind(repairs)
	repairs.AddMethods(n.methods)
	snapshots.server.SetApplied(repairs.ReadApplied)
	snapshots.server.SetCheck(repairs.CheckSent)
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

// currentWait bounds how long a snapshot waits for the metadata after a start, before it fetches all files.
const currentWait = 5 * time.Second

var (
	errNotCurrent = errors.New("the metadata on this node is not current yet")
	errNoBackfill = errors.New("the cluster version or a move allows no backfill")
)

// Allows implements raftgroup.Backfills. After a start, snapshots come before the Image is current. Mark decides then.
func (b backfillPolicy) Allows(spec raftgroup.Spec, bytes int64) bool {
	cfg := b.meta.settings()
	backfills := cfg.Backfill && (!b.meta.Current() || b.imageAllows(spec))
	return bytes > int64(cfg.BackfillAboveBytes) && (backfills || b.MayDrop(spec))
}

func (b backfillPolicy) imageAllows(spec raftgroup.Spec) bool {
	p := b.meta.Image().Partition(spec.Group)
	return b.meta.features.Supports(feature.Backfill) && p != nil &&
		(p.MayBackfill(spec.Replica) || p.MayBackfillAsVoter(spec.Replica))
}

func (b backfillPolicy) awaitCurrent(ctx context.Context) bool {
	wait, cancel := context.WithTimeout(ctx, currentWait)
	defer cancel()
	select {
	case <-b.meta.current:
		return true
	case <-wait.Done():
		return false
	}
}

// Mark implements raftgroup.Backfills.
func (b backfillPolicy) Mark(ctx context.Context, spec raftgroup.Spec) error {
	if !b.awaitCurrent(ctx) {
		return errNotCurrent
	}
	if !b.imageAllows(spec) {
		return errNoBackfill
	}
	return b.repairs.get().Mark(ctx, spec)
}

// Marked implements raftgroup.Backfills.
func (b backfillPolicy) Marked(g ident.RaftGroupID) []ident.ReplicaID {
	return repair.Marked(b.meta.Image(), g)
}

// Witnesses implements raftgroup.Backfills.
func (b backfillPolicy) Witnesses(g ident.RaftGroupID) []ident.ReplicaID {
	if p := b.meta.Image().Partition(g); p != nil {
		return p.Witnesses()
	}
	return nil
}

// MayDrop implements raftgroup.Backfills.
func (b backfillPolicy) MayDrop(spec raftgroup.Spec) bool {
	p := b.meta.Image().Partition(spec.Group)
	return p != nil && p.MayDrop(spec.Replica)
}

// Secure implements raftgroup.Backfills. After a start, the Image may show a witness that has become a replica.
func (b backfillPolicy) Secure(
	ctx context.Context, witness raftgroup.Spec, index ident.Index, members []raftgroup.Member,
) raftgroup.Secured {
	if !b.awaitCurrent(ctx) {
		return raftgroup.NotSecured
	}
	return b.repairs.get().Secure(ctx, witness, index, members)
}

// witnessSegment is the size from which a leader may seal the active segment for its witness.
const witnessSegment = 32 << 20

func (b backfillPolicy) sealForWitness(g ident.RaftGroupID) {
	if p := b.served.partitions.Get(g); p != nil {
		p.SealForWitness(witnessSegment)
	}
}

// Seal implements raftgroup.Backfills.
func (b backfillPolicy) Seal(g ident.RaftGroupID, done func()) {
	cfg, p := b.meta.settings(), b.served.partitions.Get(g)
	if cfg.Backfill && b.meta.features.Supports(feature.Backfill) && p != nil {
		p.SealForBackfill(int64(cfg.BackfillAboveBytes), done)
	}
}
