package raftgroup

import (
	"context"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/snapshot"
)

// summedFrom is the number of snapshots from which a batch gets one log line in place of those of each replica.
const summedFrom = 8

// batchTaker is the host as its snapshot server sees it.
type batchTaker struct{ *Host }

// arrival is a snapshot of a batch whose replica is in step fetching for it.
type arrival struct {
	snapshot.Arrival
	r *shared
	// place is its index in the batch.
	place int
}

// receiverOf returns nil if the snapshot's replica does not take part here.
func (h batchTaker) receiverOf(s *snapshot.Small) *Replica {
	if r := h.byID(s.To); r != nil && r.Group() == s.Group && r.released.Load() {
		return r
	}
	return nil
}

// LocalDirs implements snapshot.BatchTaker.
func (h batchTaker) LocalDirs(s *snapshot.Small) []string {
	r := h.receiverOf(s)
	if r == nil || len(s.Files) == 0 {
		return nil
	}
	return append(r.donors(), r.dir.LivePath(), checkpoint.PreparedDir(r.dir.Path()))
}

// TakeBatch implements snapshot.BatchTaker. It is step fetching of all replicas of the batch. Once that has begun, it
// is finished, also if the caller has gone.
func (h batchTaker) TakeBatch(ctx context.Context, b *snapshot.Batch) []bool {
	taken := make([]bool, len(b.Snapshots))
	if len(taken) == 0 {
		return taken
	}
	select {
	case h.staging <- struct{}{}:
		defer func() { <-h.staging }()
	case <-ctx.Done():
		return taken
	}
	started := time.Now()
	all := h.claimAll(b, taken)
	h.stageAll(b.From, all)
	level := slog.LevelInfo
	if len(all) >= summedFrom {
		level = slog.LevelDebug
	}
	var staged, received, reused int64
	var failure error
	for _, a := range all {
		inst, err := a.verify()
		if err == nil {
			inst.started = started
			inst.level = level
			taken[a.place] = true
			staged++
			received += inst.received
			reused += inst.reused
		} else {
			failure = err
			err = context.Canceled // the leader learns it from the answer, and sends an offer
		}
		a.r.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) { r.install.fetchEnded(o, inst, err) })
		a.r.fetches.Done()
	}
	if level == slog.LevelDebug {
		h.log.Info("received small snapshots", "peer", b.From, "snapshots", staged, "bytes", received, "reused", reused,
			"took", time.Since(started))
	}
	if failure != nil && h.ctx.Err() == nil {
		h.log.Info("snapshots of a batch will come one by one", "peer", b.From, "snapshots", int64(len(all))-staged,
			"err", failure)
	}
	return taken
}

// claimAll returns the snapshots that must be staged, and sets taken for those that are not needed. The replica of
// each result does not end before the caller's fetches.Done.
func (h batchTaker) claimAll(b *snapshot.Batch, taken []bool) (all []*arrival) {
	g := sched.NewGathering(len(b.Snapshots))
	for i := range b.Snapshots {
		s := &b.Snapshots[i]
		replica := h.receiverOf(s)
		if replica == nil {
			g.Answer(func() {})
			continue
		}
		replica.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) {
			g.Answer(func() {
				switch {
				case !r.install.follows(b.From, s):
				case r.install.acknowledgeIfWithinReach(o, s.Leader, s.First):
					taken[i] = true
				case r.recv.step == stepRecording || r.recv.step == stepSwitching:
					taken[i] = true
				case r.recv.step == stepIdle:
					r.install.awaitBatch(b.From, s)
					all = append(all, &arrival{snapshot.Arrival{Small: s, Base: r.dir.Path(), Live: r.gen}, r.shared, i})
				}
			})
		})
	}
	g.Wait(h.ctx)
	return all
}

// follows reports whether the replica can install snapshots, and knows the sender of s as its leader. Only frames make
// a leader known, because their senders are checked (correctness rule 19).
func (r *installer) follows(from ident.NodeID, s *snapshot.Small) bool {
	if r.ended() || r.state == StateHalted || r.role != raft.StateFollower {
		return false
	}
	return r.hs.Term == s.Term && r.lead == uint64(s.Leader) && r.roster.NodeOf(r.lead) == from
}

// awaitBatch moves an idle install to step fetching, whose work the goroutine of a batch does.
func (r *installer) awaitBatch(from ident.NodeID, s *snapshot.Small) {
	offer := snapshot.Offer{Group: s.Group, Index: s.First - 1, Sources: []snapshot.OfferSource{{Node: from}}}
	r.recv.advance(offerArrived, &raftwire.Offer{First: s.First, Snapshot: offer}, nil)
	r.recv.cancel = func() {} // a batch ends soon
	r.setState(StateReceiving)
	r.fetches.Add(1)
}

// stageAll makes the snapshots durable. It copies the local bytes that it has hashed, so rule O13 needs no wait.
func (h batchTaker) stageAll(from ident.NodeID, all []*arrival) {
	var anchored []*snapshot.Arrival
	var failed error
	for _, a := range all {
		if failed == nil {
			failed = a.r.dir.AnchorName()
		}
		a.Err = failed
		if failed == nil {
			a.LocalDirs = h.LocalDirs(a.Small)
			anchored = append(anchored, &a.Arrival)
		}
	}
	h.opt.Receiver.StageBatch(from, anchored, h.opt.DiskReserve)
}

// verify reads a staged snapshot back, as after a fetch.
func (a *arrival) verify() (*install, error) {
	if a.Err != nil {
		return nil, a.Err
	}
	a.r.dir.NoteAnchored() // StageBatch has synced the replica's directory
	return a.r.verifySnapshot(a.r.h.ctx, a.Staged)
}
