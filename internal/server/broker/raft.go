package broker

import (
	"cmp"
	"context"
	"errors"
	"runtime"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/demotion"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/membership"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/repair"
)

// raftGroups runs the replicas of this node.
type raftGroups struct {
	host   *raftgroup.Host
	events *raftEvents

	// These are the services of later components that the Host needs, and that need the Host.
	judge   *late[*demotion.Judge]
	repairs *late[*repair.Service]

	backfills backfillPolicy
}

// addRaft makes the Host. Its replicas are opened when all components exist.
func addRaft(
	n *node, meta *metadataState, limits *hostLimits, store *storage, snapshots *snapshotTransfers, nw *network,
	served *replicaSet,
) (*raftGroups, error) {
	compression, err := checkpoint.ParseCompression(n.cfg.Snapshot.Compression)
	if err != nil {
		return nil, err
	}
	r := &raftGroups{
		events:  &raftEvents{node: n, served: served, memory: store.memory},
		judge:   newLate[*demotion.Judge](n, "the fitness of nodes"),
		repairs: snapshots.repairs,
	}

	r.backfills = backfillPolicy{n, meta, served, r.repairs}
	cfg, budget, disk := n.cfg, n.cfg.Budget(), store.disk
	opt := raftgroup.Options{
		Node: n.id, DirectoryID: store.dataDir.ID(), FS: limits.waitingFS, Dir: store.replicasDir(), Log: store.raftlog,
		Sender: n.process.opt.Net.send(nw.transport), Server: snapshots.server, Receiver: snapshots.receiver,
		Events: r.events, OnCorruption: n.process.metrics.corruption.Add, Logger: n.log, Lateness: &nw.lateness,
		ElectionTimeout: cfg.Raft.ElectionTimeout, HeartbeatInterval: cfg.Raft.HeartbeatInterval,
		Workers: runtime.GOMAXPROCS(0), MaxInflightBytes: int64(cfg.Raft.MaxInflightBytes),
		NeverQuiesce: !cfg.Raft.Quiesce, Compression: compression, Checksum: checksum, Verify: verifyStaged,
		DiskReserve: disk.Reserve(), DiskFull: disk.Refuse(store.raftlog), RefusesRecords: disk.StaysFull,
		ShortOfSpace: disk.Short, MinReplicas: meta.minReplicas, Succession: meta.succession, Fitness: r.fitness,
		Policy: checkpointPolicy(cfg), Backfills: r.backfills,
		LossHooks: raftgroup.LossHooks{
			OnUnsureMajority: func(s raftgroup.Spec, noted func()) { store.losses.Add(losses.UnsureMajority, s.Name, noted) },
			OnDiverged:       func(s raftgroup.Spec, noted func()) { store.losses.Add(losses.Diverged, s.Name, noted) },
		},
		Memory: raftgroup.Memory{
			Proposed: budget.Proposed, Received: budget.Received, Sent: budget.Sent, Applying: budget.Replay,
		},
		Repair: func(ctx context.Context, replica *raftgroup.Replica, onlyKnown bool) (int, error) {
			return r.repairs.get().Repair(ctx, replica, onlyKnown)
		},
		FetchEntry: func(ctx context.Context, of *raftgroup.Replica, i ident.Index, t ident.Term) (raftlog.Entry, error) {
			return r.repairs.get().FetchEntry(ctx, of, i, t)
		},
		Rebuild: func(ctx context.Context, id ident.ReplicaID, f *raftgroup.MissingFile) error {
			return r.repairs.get().Rebuild(ctx, id, f)
		},
	}
	if change := n.process.opt.Raft; change != nil {
		change(&opt)
	}
	if r.host, err = raftgroup.NewHost(opt); err != nil {
		return nil, err
	}
	disk.OnSpace = r.host.SpaceAvailable
	nw.handleFrames(raftgroup.IsFrame, r.host.HandleFrame)

	n.OnStop(func(ctx context.Context) {
		if err := r.host.Stop(ctx); err != nil {
			n.log.Warn("groups stopped", "err", err)
		}
		// The hand-over needed the gossip and the verdicts on nodes. The steps that follow wait for calls with this
		// context.
		n.EndLife()
	})
	return r, nil
}

// takeFirstCheckpoint gives the metadata of a young node a checkpoint. A recovery needs one if the raftlog is lost.
func (r *raftGroups) takeFirstCheckpoint(context.Context) {
	if meta := r.host.Replica(ident.MetaRaftGroup); meta != nil && meta.Status().CheckpointIndex == 0 {
		meta.TakeCheckpoint(nil)
	}
}

// fitness is the verdict on a node. The Host's timers run before there is a judge, for which no node would be degraded
// yet.
func (r *raftGroups) fitness(node ident.NodeID) raftgroup.Fitness {
	if judge, bound := r.judge.lookup(); bound {
		return judge.Fitness(node)
	}
	return raftgroup.Fit
}

func checkpointPolicy(cfg *config.Config) raftgroup.Policy {
	return raftgroup.Policy{
		ThresholdEntries: cfg.Snapshot.ThresholdEntries,
		ThresholdBytes:   int64(cfg.Snapshot.ThresholdBytes),
		Interval:         cfg.Snapshot.Interval,
		KeepEntries:      cmp.Or(cfg.Snapshot.KeepEntries, -1), // raftgroup uses its default for 0
		HoldBytes:        int64(cfg.Snapshot.HoldBytes),
		MaxConcurrent:    cfg.Snapshot.MaxConcurrent,
	}
}

// verifyStaged checks a received snapshot of a group that has its state in files. The state of other groups is all in
// the checkpoint, which has a checksum.
func verifyStaged(ctx context.Context, fs vfs.FS, spec raftgroup.Spec, staged raftgroup.Staged) error {
	if spec.Kind != ident.KindPartition {
		return nil
	}
	return partition.VerifyStaged(ctx, fs, staged)
}

// checksum is raftgroup.Options.Checksum: the entries of partitions contain batches, which have checksums.
func checksum(kind ident.RaftGroupKind, data []byte) (size, sum uint32) {
	if kind != ident.KindPartition {
		return 0, 0
	}
	return partition.Checksum(data)
}

// raftEvents implements raftgroup.Events. Later components append their functions to its lists.
type raftEvents struct {
	node   *node
	served *replicaSet
	memory *membership.Memory

	leaderChanged     []func(group ident.RaftGroupID, leader ident.NodeID, term ident.Term, isMe bool)
	membersChanged    []func(group ident.RaftGroupID, members []raftgroup.Member)
	replacementNeeded []func(group ident.RaftGroupID, replica ident.ReplicaID, why string)
}

// LeaderChanged implements raftgroup.Events.
func (e *raftEvents) LeaderChanged(
	group ident.RaftGroupID, _ ident.ReplicaID, leader ident.NodeID, term ident.Term, isMe bool,
) {
	for _, notify := range e.leaderChanged {
		notify(group, leader, term, isMe)
	}
}

// MembersChanged implements raftgroup.Events.
func (e *raftEvents) MembersChanged(group ident.RaftGroupID, members []raftgroup.Member) {
	for _, notify := range e.membersChanged {
		notify(group, members)
	}
}

// ReplacementNeeded implements raftgroup.Events.
func (e *raftEvents) ReplacementNeeded(group ident.RaftGroupID, replica ident.ReplicaID, why string) {
	for _, notify := range e.replacementNeeded {
		notify(group, replica, why)
	}
}

// Quarantined implements raftgroup.Events.
func (e *raftEvents) Quarantined(group ident.RaftGroupID, replica ident.ReplicaID, err error) {
	if !errors.Is(err, replicastate.ErrMissedCompaction) {
		e.node.process.metrics.quarantines.Inc()
	}
	e.served.Forget(group, replica)
	e.served.ReplicasChanged()
}

// PeerLSN implements raftgroup.Events.
func (e *raftEvents) PeerLSN(_ ident.NodeID, dirID ident.DirectoryID, lsn uint64) {
	e.memory.Tracker.Saw(dirID, lsn)
}

// Fatal implements raftgroup.Events.
func (e *raftEvents) Fatal(err error) {
	e.node.Fail(&hint.Error{
		Msg: "the raftlog failed and the node must stop", Err: err,
		Hint: "see the disk; what was acknowledged is on the other nodes, and on this one up to the last success",
	})
}
