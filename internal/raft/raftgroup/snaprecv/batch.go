package snaprecv

import (
	"context"
	"log/slog"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
)

// summedFrom is the number of snapshots from which a batch gets one log line in place of those of each replica.
const summedFrom = 8

// Arrival is a snapshot of a batch whose replica is in StepFetching for it.
type Arrival struct {
	files     snapshot.Arrival
	installer *Installer
	// place is its index in the batch.
	place int
}

// JoinBatch moves an idle install to StepFetching, whose work TakeBatch does. place is the index of s in its batch. The
// result counts as one of Target.Tasks until TakeBatch is done with it. An inline snapshot is staged in memory.
func (in *Installer) JoinBatch(from ident.NodeID, s *snapshot.Small, place int, inline bool) *Arrival {
	offer := snapshot.Offer{Group: s.Group, Index: s.First - 1, Node: from}
	in.state.advance(offerArrived, &raftwire.Offer{First: s.First, Snapshot: offer}, nil)
	in.state.cancel = func() {} // a batch ends soon
	in.replica.SetReceiving(true)
	in.target.Tasks.Add(1)

	dir := in.target.Dir
	files := snapshot.Arrival{Small: s, Base: dir.Path(), Live: dir.Live(), Inline: inline}
	return &Arrival{files: files, installer: in, place: place}
}

// BatchReplicas finds the replicas for the snapshots of a batch.
type BatchReplicas interface {
	// Claim returns the snapshots that must be staged, and sets taken for those that are not needed.
	Claim(b *snapshot.Batch, taken []bool) []*Arrival
	// LocalDirs returns the directories whose files may have bytes of a snapshot.
	LocalDirs(s *snapshot.Small) []string
}

// TakeBatch is StepFetching of all replicas of a batch, and returns which snapshots need not be sent again. Once that
// has begun, it is finished, also if ctx ends.
func (s *Stager) TakeBatch(ctx context.Context, b *snapshot.Batch, replicas BatchReplicas) []bool {
	taken := make([]bool, len(b.Snapshots))
	if len(taken) == 0 {
		return taken
	}
	select {
	case s.batches <- struct{}{}:
		defer func() { <-s.batches }()
	case <-ctx.Done():
		return taken
	}

	started := time.Now()
	all := replicas.Claim(b, taken)
	s.stageAll(b.From, all, replicas)

	level := slog.LevelInfo
	if len(all) >= summedFrom {
		level = slog.LevelDebug
	}
	var staged, inline, received, reused int64
	var failure error
	for _, a := range all {
		snap, err := s.verifyArrival(a)
		if err == nil {
			snap.StartedAt = started
			snap.logLevel = level
			taken[a.place] = true
			staged++
			if snap.IsInline() {
				inline++
			}
			received += snap.Received
			reused += snap.Reused
		} else {
			failure = err
			err = context.Canceled // the leader learns it from the answer, and sends an offer
		}

		in := a.installer
		in.replica.RunOnWorker(func(o *raftwire.Outbox) { in.FetchEnded(o, snap, err) })
		in.target.Tasks.Done()
	}

	if level == slog.LevelDebug {
		s.opt.Logger.Info("received small snapshots", "peer", b.From, "snapshots", staged, "bytes", received,
			"reused", reused, "inline", inline, "took", time.Since(started))
	}
	if failure != nil && s.ctx.Err() == nil {
		s.opt.Logger.Info("snapshots of a batch will come one by one", "peer", b.From,
			"snapshots", int64(len(all))-staged, "err", failure)
	}
	return taken
}

// stageAll makes the snapshots durable. It copies the local bytes that it has hashed, so rule O13 needs no wait.
func (s *Stager) stageAll(from ident.NodeID, all []*Arrival, replicas BatchReplicas) {
	var failed error
	for _, step := range []func(*checkpoint.ReplicaDir) error{
		(*checkpoint.ReplicaDir).Make, (*checkpoint.ReplicaDir).AnchorName,
	} {
		for _, a := range all {
			if failed == nil && !a.files.Inline {
				failed = step(a.installer.target.Dir)
			}
		}
	}

	var ready []*snapshot.Arrival
	for _, a := range all {
		if failed != nil && !a.files.Inline {
			a.files.Err = failed
			continue
		}
		a.files.LocalDirs = replicas.LocalDirs(a.files.Small)
		ready = append(ready, &a.files)
	}
	s.opt.Receiver.StageBatch(from, ready, s.opt.DiskReserve)
}

// verifyArrival reads a staged snapshot back, as after a fetch.
func (s *Stager) verifyArrival(a *Arrival) (*Snapshot, error) {
	if a.files.Err != nil {
		return nil, a.files.Err
	}
	return s.verifyStaged(s.ctx, &a.installer.target, a.files.Staged)
}
