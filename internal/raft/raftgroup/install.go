package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
)

// installer performs the steps of an install. steps.go describes them.
type installer struct {
	*raftDriver
	taken     *snapshot.Offer // whose pins this replica must end; nil: none
	followUps followUps
}

// followUpsAhead is the number of follow-ups in a row that go first. The next one waits its turn, so that a replica
// that cannot catch up does not keep the others out.
const followUpsAhead = 4

// followUps lets a replica finish its return before others begin theirs. Under heavy load, the leader's log moves on
// while an offer waits here, and the replica needs a second snapshot. If that one waited as long, it would be too old,
// too.
type followUps struct {
	installed ident.Index // by the last snapshot
	inARow    int
}

// raise returns the priority of the next fetch. last is the replica's last index.
func (f *followUps) raise(p snapshot.Priority, last ident.Index) snapshot.Priority {
	if f.installed == 0 || last != f.installed || f.inARow == followUpsAhead {
		f.inARow = 0
		return p
	}
	f.inARow++
	return min(p, snapshot.PriorityFollowUp)
}

// step gives an event to the state machine and performs the action that it returns.
func (r *installer) step(o *raftwire.Outbox, ev installEvent, offer *raftwire.Offer, inst *install) {
	rc := &r.recv
	do := rc.advance(ev, offer, inst)
	switch {
	case rc.step == stepClosed: // the replica's state is the caller's matter
	case rc.installing():
		r.setState(StateReceiving)
	default:
		r.setState(StateRunning)
	}
	switch do {
	case startFetch:
		r.fetch(rc.offer)
	case cancelFetch:
		rc.cancel()
	case passToRaft:
		r.passToRaft(o)
	case switchState:
		r.toApply.post(applyItem{install: inst})
	case removeStaging:
		r.removeStaging()
	case doNothing:
	}
}

// slowTick runs on the slow tick.
func (r *installer) slowTick(o *raftwire.Outbox) {
	r.reportTransfer(o)
	r.passToRaft(o)
	r.removeLeftover(o)
}

// takeOffer takes a leader's offer of a snapshot.
func (r *installer) takeOffer(o *raftwire.Outbox, it *raftwire.Item) {
	if r.state == StateHalted {
		return
	}
	msg, err := raftwire.DecodeOffer(it.Offer)
	if err != nil {
		r.log.Warn("bad snapshot offer", "peer", it.Source.Node, "err", err)
		return
	}
	if !r.adoptLeader(o, it) || r.acknowledgeIfWithinReach(o, it.From, msg.First) {
		return
	}
	r.sendStatus(o, raftwire.TransferAlive, msg.Snapshot.Index)
	r.step(o, offerArrived, &msg, nil)
}

// acknowledgeIfWithinReach returns true if the leader's log, which begins at first, reaches down to the durable commit
// index here. Then there is no transfer (correctness rule 15). That index is durable with all entries up to it, so the
// acknowledgement is true.
func (r *installer) acknowledgeIfWithinReach(o *raftwire.Outbox, leader ident.ReplicaID, first ident.Index) bool {
	if r.durable.Commit+1 < first {
		return false
	}
	r.step(o, logSuffices, nil, nil)
	index, term := uint64(r.durable.Commit), uint64(r.hs.Term)
	from, to := uint64(r.spec.Replica), uint64(leader)
	r.route(o, &pb.Message{Type: pb.MsgAppResp.Enum(), From: &from, To: &to, Term: &term, Index: &index})
	return true
}

// adoptLeader makes raft accept the offer's sender as leader of its term, because an offer
// replaces a MsgSnap. It returns false if raft does not accept it.
func (r *installer) adoptLeader(o *raftwire.Outbox, it *raftwire.Item) bool {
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

// fetch is step fetching of an install: it stages the offered snapshot on a goroutine of its own. The
// receiver's slots limit how many transfers run at a time.
func (r *installer) fetch(msg *raftwire.Offer) {
	r.releasePins()
	r.taken = &msg.Snapshot
	ctx, cancel := context.WithCancel(r.h.ctx)
	r.recv.cancel = cancel
	gen, priority := r.gen, r.followUps.raise(r.priority(r.votes(), msg.Snapshot), r.last)
	r.fetches.Go(func() {
		inst, err := r.stage(ctx, msg.Snapshot, gen, priority)
		cancel()
		r.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) { r.install.fetchEnded(o, inst, err) })
	})
}

// fetchEnded takes the result of a fetch.
func (r *installer) fetchEnded(o *raftwire.Outbox, inst *install, err error) {
	rc := &r.recv
	offer := rc.offer
	if err != nil {
		r.releasePins()
		r.step(o, fetchFailed, nil, nil)
		if rc.step == stepLeftover && !errors.Is(err, context.Canceled) {
			r.reportFailedFetch(o, offer.Snapshot, err)
		}
		return
	}
	if rc.step == stepClosed {
		return
	}
	inst.staged = time.Now()
	r.h.timing.received.observe(inst.staged.Sub(inst.started))
	r.count.received.Add(uint64(inst.received))
	r.count.reused.Add(uint64(inst.reused))
	r.logStep(inst, "Received snapshot for ", "from", fromText(inst.from))
	r.step(o, fetchDone, nil, inst)
}

// reportFailedFetch logs a failed fetch and reports it to the leader, which offers again.
func (r *installer) reportFailedFetch(o *raftwire.Outbox, offer snapshot.Offer, err error) {
	got := snapshot.FetchedBefore(err)
	r.log.Warn("Failed to install snapshot for "+r.spec.Name, "topic", r.spec.Topic, "partition", r.spec.Partition,
		"index", offer.Index, "term", offer.Term, "bytes", got.Received, "reused", got.Reused, "took", got.Took, "err",
		err)
	st := raftwire.TransferFailed
	if errors.Is(err, errSentDamage) || errors.Is(err, snapshot.ErrWrongHash) {
		st = raftwire.TransferCorrupt
	}
	r.sendStatus(o, st, offer.Index)
}

// passToRaft steps a staged snapshot into raft, as a message of the current leader in the current term, since raft
// ignores any other. If raft accepts it, handleReady calls acceptSnapshot. Without a leader the snapshot stays staged.
func (r *installer) passToRaft(o *raftwire.Outbox) {
	inst := r.recv.staged
	if inst == nil || r.lead == raft.None || r.role != raft.StateFollower {
		return
	}
	c := checkpointInfo{index: inst.index, term: inst.term, mem: inst.mem}
	from, to, term := r.lead, uint64(r.spec.Replica), uint64(r.hs.Term)
	// judged below
	_ = r.rn.Step(&pb.Message{Type: pb.MsgSnap.Enum(), From: &from, To: &to, Term: &term, Snapshot: c.raftSnapshot()})
	r.handleReady(o)
	if r.recv.step == stepStaged {
		r.log.Info("snapshot not needed any more", "index", inst.index, "term", inst.term)
		r.releasePins()
		r.step(o, logSuffices, nil, nil)
	}
}

// recorded is called when the install record is durable: the replica is the snapshot now. Its state machine follows in
// the apply queue, ahead of every later entry, because raft learns of the record only afterwards.
func (r *installer) recorded(o *raftwire.Outbox, inst *install) {
	invariant.Point("raftgroup.install.durable")
	r.followUps.installed = inst.index
	r.gen = inst.gen
	r.dir.SetLive(r.gen)
	r.ckpt = &checkpointInfo{index: inst.index, term: inst.term, mem: inst.mem, gen: inst.gen, size: inst.size}
	r.lastConf = 0 // the snapshot's configuration is exact at its index
	r.snapIndex.Store(uint64(inst.index))
	r.forgetCommit()
	r.setMembers(inst.mem)
	r.step(o, recordDurable, nil, inst)
}

// switchState opens the snapshot in the state machine, on the apply worker. It returns false if the disk is
// full: the apply worker calls it again later (correctness rule 31).
func (a *applySide) switchState(inst *install) bool {
	invariant.Point("raftgroup.install.state")
	a.missing = nil // the snapshot has the file
	a.waitsForFile.Store(false)
	if err := a.sm.Install(inst.dir, inst.blob); err != nil {
		if vfs.IsNoSpace(err) {
			a.log.Warn("install waits for disk space", "index", inst.index, "err", err)
			return false
		}
		a.log.Error("Failed to install snapshot for "+a.spec.Name, "topic", a.spec.Topic, "partition", a.spec.Partition,
			"index", inst.index, "term", inst.term, "bytes", inst.received, "reused", inst.reused, "took",
			time.Since(inst.started), "err", err)
		a.failApply(fmt.Errorf("install at index %d: %w", inst.index, err))
		return true
	}
	invariant.Point("raftgroup.install.switched")
	a.index = inst.index
	a.term = inst.term
	a.mem = inst.mem
	a.gen = inst.gen
	a.dir = inst.dir
	a.ckpt.index, a.ckpt.has, a.ckpt.bytes = inst.index, true, 0
	a.applied.Store(uint64(inst.index))
	a.count.installed.Add(1)
	a.h.timing.installed.observe(time.Since(inst.staged))
	a.waiters.Applied(inst.index, func(ident.Index, ident.Term, bool) (Result, error) { return nil, ErrLeadershipLost })
	a.logStep(inst, "Successfully installed snapshot for ")
	a.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) { r.install.finish(o, inst) })
	return true
}

// finish takes the end of an install, when the state machine has switched. It reports to the leader, and
// removes the old generation in the background.
func (r *installer) finish(o *raftwire.Outbox, inst *install) {
	if r.ended() {
		return
	}
	r.step(o, stateSwitched, nil, nil)
	r.scheduleCheckpoint()
	r.sendStatus(o, raftwire.TransferDone, inst.index)
	r.releasePins()
	r.h.removals.Run(1, func() {
		inst.uncache()
		r.dir.Exclusively(func() {
			if r.dying.Load() || r.h.hasManyReplicas() && r.keepsFirstGeneration(inst.gen) {
				return
			}
			if err := checkpoint.RemoveOlder(r.h.opt.FS, r.dir.Path(), inst.gen); err != nil && r.h.ctx.Err() == nil {
				r.log.Warn("old generation not removed", "err", err) // the next start removes it
			}
		})
	})
}

// releasePins ends the pins of the offer that this replica has taken last: the snapshot is installed, or will not be.
// The leader cannot do this if it has lost its leadership meanwhile.
func (r *installer) releasePins() {
	offer := r.taken
	r.taken = nil
	if offer == nil {
		return
	}
	r.fetches.Go(func() {
		ctx, cancel := context.WithTimeout(r.h.ctx, 5*time.Second)
		defer cancel()
		_ = r.h.opt.Receiver.Done(ctx, *offer, r.h.opt.Sender) // the pins expire by themselves otherwise
	})
}

// removeStaging removes the staging of a snapshot that is not needed, in the background.
func (r *installer) removeStaging() {
	gen := r.gen
	r.fetches.Go(func() {
		var err error
		r.dir.Exclusively(func() { err = r.h.opt.Receiver.Discard(r.spec.Group, r.dir.Path(), gen) })
		if err != nil {
			r.log.Warn("staging not removed", "err", err)
		}
		r.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) { r.install.step(o, stagingRemoved, nil, nil) })
	})
}

// removeLeftover removes the staging of a fetch that ended early once the replica has caught up by the log.
// The index of an earlier process's snapshot is unknown: it is at most the commit index that the replica
// learned first after the start.
func (r *installer) removeLeftover(o *raftwire.Outbox) {
	if r.recv.step != stepLeftover || r.lead == raft.None {
		return
	}
	enough := r.replayTo.Load()
	if offer := r.recv.offer; offer != nil {
		enough = max(enough, uint64(offer.Snapshot.Index))
	}
	if r.applied.Load() >= enough {
		r.step(o, logSuffices, nil, nil)
	}
}

// dropTransfers ends the transfers in both directions when the replica closes.
func (r *installer) dropTransfers() {
	if r.recv.advance(replicaClosed, nil, nil) == cancelFetch {
		r.recv.cancel()
	}
	r.releasePins()
	r.offers.Close()
}

// reportTransfer reports to the leader that the transfer is alive, also one that waits for its turn
// (correctness rule 15). A halted replica takes no snapshot.
func (r *installer) reportTransfer(o *raftwire.Outbox) {
	if r.state != StateHalted && r.recv.installing() {
		r.sendStatus(o, raftwire.TransferAlive, 0)
	}
	if r.state != StateHalted && r.files.lacksFile() {
		r.files.reported = false // the leader forgets an old report
		r.files.reportWait(o)
	}
}

func (r *installer) setState(st State) {
	if !r.ended() && r.state != StateHalted && r.state != st {
		r.state = st
		r.unpublished.status = true
	}
}
