package raftgroup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/raft/fetch"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/snapshot"
)

// This file has the steps of an install that concern raft, the log and the state machine. Package snaprecv describes
// all steps, and decides when each is due.

// takeOffer takes a leader's offer of a snapshot.
func (r *raftDriver) takeOffer(o *raftwire.Outbox, it *raftwire.Item) {
	if r.state == StateHalted {
		return
	}
	offer, err := raftwire.DecodeOffer(it.Offer)
	if err != nil {
		r.log.Warn("bad snapshot offer", "peer", it.Source.Node, "err", err)
		return
	}

	if !r.adoptLeader(o, it) || r.divergesAt(offer.Snapshot.Index, offer.Snapshot.Term) {
		return
	}
	if !r.acknowledgeIfWithinReach(o, it.From, offer.First) {
		r.installer.TakeOffer(o, &offer)
	}
}

// acknowledgeIfWithinReach returns true if the leader's log, which begins at first, reaches down to the durable commit
// index here. Then there is no transfer (correctness rule 15). That index is durable with all entries up to it, so the
// acknowledgement is true.
func (r *raftDriver) acknowledgeIfWithinReach(o *raftwire.Outbox, leader ident.ReplicaID, first ident.Index) bool {
	if r.durable.Commit+1 < first {
		return false
	}

	r.installer.LogSuffices(o)
	index, term := uint64(r.durable.Commit), uint64(r.hs.Term)
	from, to := uint64(r.spec.Replica), uint64(leader)
	r.route(o, &pb.Message{Type: pb.MsgAppResp.Enum(), From: &from, To: &to, Term: &term, Index: &index})
	return true
}

// adoptLeader makes raft accept the offer's sender as leader of its term, because an offer
// replaces a MsgSnap. It returns false if raft does not accept it.
func (r *raftDriver) adoptLeader(o *raftwire.Outbox, it *raftwire.Item) bool {
	if it.Term < r.hs.Term {
		return false
	}

	if it.Term > r.hs.Term || r.lead != uint64(it.From) {
		from, to, term := uint64(it.From), uint64(r.spec.Replica), uint64(it.Term)
		_ = r.rn.Step(&pb.Message{Type: pb.MsgHeartbeat.Enum(), From: &from, To: &to, Term: &term}) // judged below
		r.handleReady(o)
	}
	return r.role == raft.StateFollower && r.lead == uint64(it.From)
}

// stepSnapshot steps a staged snapshot into raft, as a message of the current leader in the current term, since raft
// ignores any other. If raft accepts it, handleReady calls acceptSnapshot.
func (r *raftDriver) stepSnapshot(o *raftwire.Outbox, snap *snaprecv.Snapshot) {
	_ = r.rn.Step(&pb.Message{ // the installer sees whether it was accepted
		Type: pb.MsgSnap.Enum(), From: new(r.lead), To: new(uint64(r.spec.Replica)), Term: new(uint64(r.hs.Term)),
		Snapshot: snap.Membership.Snapshot(snap.Index, snap.Term),
	})
	r.handleReady(o)
}

// acceptSnapshot is called when raft hands the staged snapshot back for storage. It returns the snapshot whose record
// the caller writes. From now on no entry at or below its index is applied (correctness rule 10).
func (r *raftDriver) acceptSnapshot(s *pb.Snapshot) *snaprecv.Snapshot {
	snap := r.installer.Accept(ident.Index(s.GetMetadata().GetIndex()))
	r.fence.Store(uint64(snap.Index))
	snap.LogStep("Installing snapshot for ")
	return snap
}

// installRecorded is called when the install record is durable: the replica is the snapshot now.
func (r *raftDriver) installRecorded(o *raftwire.Outbox, snap *snaprecv.Snapshot) {
	invariant.Point("raftgroup.install.durable")
	r.gen = snap.Generation
	r.dir.SetLive(r.gen)
	if !snap.IsInline() {
		r.dir.NoteAnchored()
		r.ckpt = &checkpointInfo{index: snap.Index, term: snap.Term, mem: snap.Membership, gen: r.gen, size: snap.Bytes}
		r.snapIndex.Store(uint64(snap.Index))
	}
	r.lastConf = 0 // the snapshot's configuration is exact at its index
	r.forgetCommit()
	r.setMembers(snap.Membership)
	r.filesReplaced()

	// The state machine follows in the apply queue, ahead of every later entry, because raft learns of the record only
	// afterwards.
	r.installer.Recorded(o, snap)
}

// switchState opens the snapshot in the state machine, on the apply worker. It returns false if the disk is
// full: the apply worker calls it again later (correctness rule 31).
func (a *applySide) switchState(snap *snaprecv.Snapshot) bool {
	invariant.Point("raftgroup.install.state")
	a.missing = nil // the snapshot has the file
	a.waitsForFile.Store(false)
	a.waitsForRepair.Store(false)

	err := a.sm.Install(snap.Dir, snap.Blob)
	a.waitsForSpace.Store(vfs.IsNoSpace(err))
	if err != nil {
		if vfs.IsNoSpace(err) {
			a.log.Warn("install waits for disk space", "index", snap.Index, "err", err)
			return false
		}
		a.log.Error("Failed to install snapshot for "+a.spec.Name, "topic", a.spec.Topic, "partition", a.spec.Partition,
			"index", snap.Index, "term", snap.Term, "bytes", snap.Received, "reused", snap.Reused, "took",
			time.Since(snap.StartedAt), "err", err)
		a.failApply(fmt.Errorf("install at index %d: %w", snap.Index, err))
		return true
	}

	invariant.Point("raftgroup.install.switched")
	a.h.opt.Server.UnpinDir(a.dir) // from an earlier leadership
	a.index = snap.Index
	a.term = snap.Term
	a.mem = snap.Membership
	a.gen = snap.Generation
	a.dir = snap.Dir
	a.ckpt.index = snap.Index
	a.ckpt.has = !snap.IsInline()
	a.ckpt.bytes = 0
	a.applied.Store(uint64(snap.Index))

	if sm, ok := a.sm.(CorruptionReporter); ok && sm.CorruptionAtOpen() != nil && a.reportFiles(sm.CorruptionAtOpen()) {
		a.notifyCorruption(CorruptRead, sm.CorruptionAtOpen())
	}

	a.count.installed.Add(1)
	a.h.timing.installed.observe(time.Since(snap.StagedAt))
	a.proposals.Applied(snap.Index, func(ident.Index, ident.Term, bool) (Result, error) {
		return nil, ErrLeadershipLost
	})
	snap.LogStep("Successfully installed snapshot for ")
	a.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) { r.finishInstall(o, snap) })
	return true
}

// finishInstall takes the end of an install, when the state machine has switched.
func (r *raftDriver) finishInstall(o *raftwire.Outbox, snap *snaprecv.Snapshot) {
	if !r.ended() {
		r.scheduleCheckpoint()
		r.filesReplaced()
		r.installer.Switched(o, snap)
	}
}

// tickInstall runs on the slow tick.
func (r *raftDriver) tickInstall(o *raftwire.Outbox) {
	// The leader must hear that a transfer is alive, also one that waits for its turn (correctness rule 15). A halted
	// replica takes no snapshot.
	if r.state != StateHalted && r.installer.Installing() {
		r.sendStatus(o, raftwire.TransferAlive, 0)
	}
	if r.applyMayWait() {
		r.files.reported = false // the leader forgets an old report
		r.files.reportWait(o)
	}

	r.installer.PassToRaft(o)
	r.installer.RemoveLeftover(o, ident.Index(r.applied.Load()), ident.Index(r.replayTo.Load()))
}

// priority returns how urgent an offered snapshot is for this replica. The leader and the peers that it names are in
// sync. If they are fewer than a write needs, writes wait for this replica.
func (r *shared) priority(voter bool, offer snapshot.Offer) fetch.Priority {
	need := r.h.opt.MinReplicas
	switch {
	case r.spec.Group == ident.MetaRaftGroup:
		return fetch.PriorityMeta
	case r.spec.Priority || r.spec.Kind.IsCoordinator():
		return fetch.PriorityCoordinator
	case !voter:
		return fetch.PriorityLearner
	case need != nil && 1+len(offer.Peers) < need(r.spec):
		return fetch.PriorityClients
	}
	return fetch.PriorityVoter
}

// donors returns the generations of the group's other replicas on this disk.
func (r *shared) donors() []string {
	dirs, err := r.dir.Donors()
	if err != nil {
		r.log.Warn("no donor directories", "err", err)
	}

	for _, other := range r.earlier {
		if dir := other.dir.LivePath(); !slices.Contains(dirs, dir) {
			dirs = slices.Insert(dirs, 0, dir)
		}
	}
	return dirs
}

// batchTaker is the host as its snapshot server sees it.
type batchTaker struct{ *Host }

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

// TakeBatch implements snapshot.BatchTaker.
func (h batchTaker) TakeBatch(ctx context.Context, b *snapshot.Batch) []bool {
	return h.stager.TakeBatch(ctx, b, h)
}

// Claim implements snaprecv.BatchReplicas. Each replica decides on its raft worker.
func (h batchTaker) Claim(b *snapshot.Batch, taken []bool) (all []*snaprecv.Arrival) {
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
				switch step := r.installer.Step(); {
				case !r.followsSender(b.From, s) || r.divergesFromCheckpoint(s.Checkpoint):
				case r.mayOmit(s.DataBytes()): // it needs an offer for that
				case r.acknowledgeIfWithinReach(o, s.Leader, s.First):
					taken[i] = true
				case step == snaprecv.StepRecording || step == snaprecv.StepSwitching:
					taken[i] = true
				case step == snaprecv.StepIdle:
					all = append(all, r.installer.JoinBatch(b.From, s, i, r.mayInline(s)))
				}
			})
		})
	}

	g.Wait(h.ctx)
	return all
}

// followsSender reports whether the replica can install snapshots, and knows the sender of s as its leader. Only frames
// make a leader known, because their senders are checked (correctness rule 19).
func (r *raftDriver) followsSender(from ident.NodeID, s *snapshot.Small) bool {
	if r.ended() || r.state == StateHalted || r.role != raft.StateFollower {
		return false
	}
	return r.hs.Term == s.Term && r.lead == uint64(s.Leader) && r.roster.NodeOf(r.lead) == from
}
