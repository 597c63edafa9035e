package raftgroup

import (
	"context"
	"io"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftgroup/snapsend"
	"chronik/internal/raft/snapshot"
)

// This file has the replica as the packages below it see it. Each asks for a small interface, and gets nothing else.

// workerPort has the methods that several of them need.
type workerPort struct{ r *raftDriver }

// RunOnWorker runs fn on the raft worker, also of a replica that is closed. Any goroutine may call it.
func (p workerPort) RunOnWorker(fn func(*raftwire.Outbox)) {
	p.r.onRaftWorker(func(_ *raftSide, o *raftwire.Outbox) { fn(o) })
}

func (p workerPort) Ended() bool                   { return p.r.ended() }
func (p workerPort) State() etcdraft.State         { return p.r.raftState() }
func (p workerPort) NodeOf(id uint64) ident.NodeID { return p.r.roster.NodeOf(id) }

// pacerPort implements flow.Replica.
type pacerPort struct{ workerPort }

func (p pacerPort) HandleReady(o *raftwire.Outbox) { p.r.handleReady(o) }

func (p pacerPort) UrgentEntries() (termStart, urgentCommit ident.Index) {
	return p.r.termStart, p.r.urgentCommit
}

func (p pacerPort) InHurry() bool {
	r := p.r
	return r.role == raft.StateLeader && (!r.serving.Load() || r.urgentCommit > r.hs.Commit || r.handover.underWay())
}

// senderPort implements snapsend.Leader.
type senderPort struct{ workerPort }

func (p senderPort) Followers() []Follower { return p.r.followers() }

func (p senderPort) Capture(done func(snapsend.Capture)) {
	p.r.capture(func(c *Captured, err error) {
		if err != nil {
			done(nil)
			return
		}
		done(batchCapture{c})
	})
}

func (p senderPort) Rank(to ident.ReplicaID) snapsend.Rank {
	r := p.r
	member, _ := r.membership().Find(to)
	switch {
	case r.priority(true, snapshot.Offer{Peers: r.offers.PeersFor(to, 0)}) <= fetch.PriorityClients:
		return snapsend.RankUrgent
	case r.InDemand():
		return snapsend.RankInUse
	case !member.Learner:
		return snapsend.RankVoter
	}
	return snapsend.RankLearner
}

func (p senderPort) ReportSnapshot(to ident.ReplicaID, status raft.SnapshotStatus) {
	if p.r.rn != nil {
		p.r.rn.ReportSnapshot(uint64(to), status)
	}
}

func (p senderPort) Checkpoint() snapsend.CheckpointState {
	r := p.r
	ck := snapsend.CheckpointState{
		LogFirst: r.storage.First(), MinIndex: r.leastSnapshot(), Usable: r.canOfferCheckpoint(),
		// A witness has all that a complete replica has missed (rule V16).
		Corrupt: (!r.repair.IsIntact() || (r.isIncomplete() && !r.isWitness())) && !r.stateless,
	}
	if r.ckpt != nil {
		ck.Bytes = r.ckpt.size
	}
	return ck
}

func (p senderPort) TakeCheckpoint(need ident.Index, done func(ident.Index, error)) {
	p.r.toApply.post(applyItem{ahead: true, fn: func(a *applySide) { a.checkpointFor(need, done) }})
}

func (p senderPort) Seal(done func(ident.Index)) {
	r := p.r.shared
	if b := r.h.opt.Backfills; b != nil {
		b.Seal(r.spec.Group, func() { done(ident.Index(r.applied.Load())) })
	}
}

// batchCapture implements snapsend.Capture. Only the goroutine of its batch uses it.
type batchCapture struct{ *Captured }

func (c batchCapture) WriteBlob(w io.Writer) (int64, error) { return c.capture.WriteTo(w) }

func (c batchCapture) Describe() (checkpoint.Checkpoint, ident.Index, error) {
	if !c.r.isIntact() || c.r.isIncomplete() {
		return checkpoint.Checkpoint{}, 0, errNotServing
	}
	return c.at.header(c.r.spec.Group, c.capture.Files(), time.Now()), ident.Index(c.r.firstIndex.Load()), nil
}

// installerPort implements snaprecv.Replica.
type installerPort struct{ workerPort }

func (p installerPort) Priority(offer snapshot.Offer) fetch.Priority {
	return p.r.priority(p.r.votes(), offer)
}

func (p installerPort) StepSnapshot(o *raftwire.Outbox, snap *snaprecv.Snapshot) {
	p.r.stepSnapshot(o, snap)
}

func (p installerPort) SwitchState(snap *snaprecv.Snapshot) {
	p.r.toApply.post(applyItem{install: snap})
}

func (p installerPort) SendStatus(o *raftwire.Outbox, code raftwire.Code, index ident.Index) {
	p.r.sendStatus(o, code, index)
}

func (p installerPort) SetReceiving(receiving bool) {
	r, state := p.r, StateRunning
	r.receiving.Store(receiving)
	if receiving {
		state = StateReceiving
		r.stopBackfill(ErrInstalling)
	}
	if !r.state.Ended() && r.state != state {
		r.state = state
		r.unpublished.status = true
	}
}

func (p installerPort) NoteStaged(snap *snaprecv.Snapshot) {
	p.r.h.timing.received.observe(snap.StagedAt.Sub(snap.StartedAt))
	p.r.count.received.Add(uint64(snap.Received))
	p.r.count.reused.Add(uint64(snap.Reused))
}

// filesPort implements snaprecv.Files. It sees only the shared part of the replica.
type filesPort struct{ r *shared }

func (p filesPort) Donors() []string { return p.r.donors() }

func (p filesPort) Planner(ctx context.Context, offer snapshot.Offer) (snapshot.PlanFunc, error) {
	return p.r.planner(ctx, offer)
}

// AwaitLogs waits for this replica and the earlier ones. They give no places during a transfer, but blocks may be on
// their way.
func (p filesPort) AwaitLogs(ctx context.Context) error {
	for _, owner := range append(slices.Clone(p.r.earlier), p.r) {
		if err := owner.awaitLog(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (p filesPort) Verify(ctx context.Context, staged *snapshot.Staged, blob []byte) error {
	opt := &p.r.h.opt
	if opt.Verify == nil {
		return nil
	}
	return opt.Verify(ctx, opt.FS, p.r.spec, Staged{
		Dir: staged.Dir, Blob: blob, Files: CheckpointFiles(staged.Checkpoint), Matched: staged.Matched,
	})
}

func (p filesPort) Dying() bool { return p.r.dying.Load() }
