package raftgroup

import (
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
)

// pass is one turn of a replica on its raft worker: it steps everything in the inbox, then hands on the results of
// raft (handleReady).
//
// Proposals come first: no Ready waits at that moment, so r.last is exact and gives each proposal its index.
func (r *raftSide) pass(o *raftwire.Outbox) {
	in := r.toRaft.take()
	defer in.recycle()
	defer r.h.flow.Release(int64(in.propBytes), int64(in.itemBytes)) // storageAppend counts those that raft has taken
	r.h.beforePass(in, r.spec.Priority)
	defer func() {
		if p := recover(); p != nil {
			r.quarantineAfterPanic(p)
			in.refuse(r.toRaft.closedError())
		}
	}()
	if r.ended() {
		in.refuse(r.toRaft.closedError())
		for i := range in.local {
			r.stepLocal(o, &in.local[i])
		}
		return
	}

	r.handover.returnHeld(in)
	if !in.now.IsZero() {
		r.sinceSlowTick += max(in.now.Sub(r.now), 0)
		r.now = in.now
	} else if !r.ticked {
		r.now = time.Now()
	}
	if r.slot.handOver == nil {
		r.slot.handOver = in.handOver
	}

	r.wakeIfNeeded(o, in)
	if len(in.props)+len(in.reads)+len(in.local) > 0 {
		r.activity.NoteLocalWork(len(in.props)+len(in.reads) > 0)
	}
	r.inPass = passResponses{}

	r.stepProposals(in.props)
	reads := in.reads
	in.reads = nil
	r.stepReads(reads)
	for i := range in.items {
		r.stepItem(o, &in.items[i])
	}
	for i := range in.local {
		r.stepLocal(o, &in.local[i])
	}
	if in.flags != 0 || in.ticks > 0 {
		r.stepClock(o, in)
	}

	r.confirmForReaders()
	r.handleReady(o)
	r.finishPass(o, in)
}

// beforePass reports the pass that handles an inbox to Options.OnWork.
func (h *engine) beforePass(in *inbox, priority bool) {
	h.onWork(Work{
		Kind: WorkPass, Priority: priority, Ticks: in.ticks, Messages: len(in.items),
		Events: len(in.local) + len(in.props) + len(in.reads),
	})
}

// refuse answers the proposals and reads left in a closed replica's inbox.
func (in *inbox) refuse(err error) {
	for _, p := range in.props {
		if p.w != nil {
			p.w.Applied(0, 0, nil, err)
		}
	}
	for _, q := range in.reads {
		q.Done(0, err)
	}
	in.props, in.reads = in.props[:0], in.reads[:0]
}

// quarantineAfterPanic quarantines the replica after a panic of raft or of this package's
// own handling. A broken invariant ends the process instead.
func (r *raftSide) quarantineAfterPanic(p any) {
	if v, ok := p.(invariant.Violation); ok {
		panic(v)
	}
	err, ok := p.(error)
	if !ok {
		err = fmt.Errorf("panic: %v", p)
	}
	if errors.Is(err, raftlog.ErrCorrupt) { // raft has no other way to report an error of its storage
		r.log.Error("an entry of the Raft log is corrupt on this node's disk", "err", err)
	} else {
		r.log.Error("raft worker panicked", "err", err, "stack", string(debug.Stack()))
	}
	// Raft panics if durable state contradicts the group's.
	r.quarantinePermanently(fmt.Errorf("Raft group %d, replica %d: %w", r.spec.Group, r.spec.Replica, err))
}

// stepLocal handles an event of this node's storage or apply worker.
func (r *raftSide) stepLocal(o *raftwire.Outbox, ev *localEvent) {
	if r.ended() {
		if ev.fn != nil {
			ev.fn(r, o)
		}
		return
	}

	if ev.durable != nil {
		r.durable = *ev.durable
	}
	if ev.conf != nil {
		r.confChanged(o, ev.conf)
	}
	if ev.install != nil {
		r.installRecorded(o, ev.install)
	}
	if f := ev.failure; f != nil {
		r.fail(f)
	}
	if ev.fn != nil {
		ev.fn(r, o)
	}

	for _, m := range ev.responses {
		switch {
		case m.GetTo() != uint64(r.spec.Replica):
			r.route(o, m)
		case isGrant(m):
			r.takeGrant(m, r.isUnsureIn(m.GetTerm()))
		default:
			_ = r.rn.Step(m) // an error means that the message no longer matters
		}
	}
	r.unpublished.indexes = true
}

// stepItem handles an item of a peer's frame.
func (r *raftSide) stepItem(o *raftwire.Outbox, it *raftwire.Item) {
	if r.ended() || !r.roster.Admit(it) {
		return
	}
	if it.Kind == raftwire.KindStatus && it.Code == raftwire.LeaderResigned {
		r.campaign.leaderResigned(o, it.Term)
		return
	}

	r.activity.NoteItem(r.raftState(), it)
	switch it.Kind {
	case raftwire.KindMessage:
		r.stepMessage(o, it.Message)
	case raftwire.KindOffer:
		r.takeOffer(o, it)
	case raftwire.KindStatus:
		r.stepStatus(o, it)
	case raftwire.KindQuiesce: // goIdleIfAsked obeys it at the end of the pass
	}
}

func (r *raftSide) stepStatus(o *raftwire.Outbox, it *raftwire.Item) {
	switch it.Code {
	case raftwire.LogFull:
		r.onFullLog(o, it)
	case raftwire.NotNeeded:
		r.onNotNeeded(it)
	case raftwire.UnsurePreVote, raftwire.UnsureVote:
		r.takeGrant(unsureGrant(it), true)
	default:
		r.handleReport(it)
	}
}

func (r *raftSide) stepMessage(o *raftwire.Outbox, m *pb.Message) {
	switch m.GetType() { //nolint:exhaustive // the others need no care
	case pb.MsgHeartbeat:
		r.applyDelay.heartbeat = true
		if ident.Index(m.GetCommit()) > r.last && r.quarantineIfLogLost(o, m) {
			return
		}
	case pb.MsgTimeoutNow, pb.MsgVoteResp, pb.MsgPreVoteResp:
		if isGrant(m) {
			r.takeGrant(m, false)
			return
		}
		if r.mustNotWin() { // a leader that hands over gives up after an election timeout and leads on
			return
		}
	case pb.MsgPreVote:
		r.campaign.beforePreVote(o, m)
	case pb.MsgReadIndex:
		if r.hs.Commit < r.termStart && len(r.membership().Voters()) == 1 {
			return // as in pending.Reads.HandleAnswers; the learner asks again
		}
		r.noteReadIndex(m.GetFrom())
	case pb.MsgHeartbeatResp, pb.MsgAppResp:
		r.noteResponse(m)
	case pb.MsgApp:
		if !etcdraft.IsSmall(m.GetEntries()) && (r.lacksSpace(urgencyOf(m)) || r.files.needsSnapshot()) {
			r.dropped.Add(1)
			return
		}
		if m.GetTerm() >= uint64(r.hs.Term) {
			if r.refusesAppend(m) {
				return
			}
			r.noteCommitted(ident.Index(m.GetCommit()))
		}
	}
	_ = r.rn.Step(m) // an error means that the message no longer matters
}

// quarantineIfLogLost handles the one message that makes raft panic: a leader of this term
// or a later one remembers that this replica held more entries than it does. Its durable
// state was lost, so it must never vote again under this id.
func (r *raftSide) quarantineIfLogLost(o *raftwire.Outbox, m *pb.Message) bool {
	r.handleReady(o) // entries of this pass count
	if ident.Index(m.GetCommit()) <= r.last || m.GetTerm() < uint64(r.hs.Term) {
		return false
	}
	r.quarantinePermanently(fmt.Errorf("%w: the leader remembers index %d as durable here, the log ends at %d",
		ErrCorrupt, m.GetCommit(), r.last))
	return true
}

// finishPass is the end of a pass: it draws the consequences of all steps and publishes them.
func (r *raftSide) finishPass(o *raftwire.Outbox, in *inbox) {
	if r.ended() {
		return
	}

	r.campaign.forgetUnreachableLeader(o)
	r.campaign.plan()
	r.goIdleIfAsked()
	r.setAwaited()

	r.files.reportWait(o)
	if r.role == raft.StateFollower && r.lead != raft.None && r.repair.MustTell(r.hs.Term) {
		r.reportCorruption(o)
	}

	// A leader serves once it has applied its own term's empty entry (rule 25).
	mayServe := r.role == raft.StateLeader && r.termStart > 0 && !r.dying.Load()
	if mayServe && !r.serving.Load() && r.applied.Load() >= uint64(r.termStart) {
		r.serving.Store(true)
		r.unpublished.status = true
	}

	r.useSlot(o)
	if r.ended() {
		return
	}
	if r.lead == raft.None {
		r.wake()
	}
	r.updateTicked()

	if len(in.items)+len(in.local)+len(in.props) > 0 {
		r.updateProgress()
	}
	r.reads.Applied(ident.Index(r.applied.Load()))
	r.announceLeader()

	if r.unpublished.indexes && !r.unpublished.status {
		r.publishChanges()
	}
	if r.unpublished.status {
		r.publishStatus()
	}
	if r.activity.IsIdle() {
		r.isIdle.Store(!r.activity.WakeIsDue())
	}
}

// stepClock handles the ticks and the host's events in an inbox.
func (r *raftSide) stepClock(o *raftwire.Outbox, in *inbox) {
	if r.ended() {
		return
	}
	if in.flags&(flagStart|flagPeers) != 0 && r.released.Load() {
		r.campaign.peersChanged(o, in.events)
	}
	if in.flags&flagCampaign != 0 {
		r.campaign.onTimer()
	}
	if in.ticks == 0 || r.activity.IsIdle() {
		return
	}

	quiesce := r.idleTick(o, in.ticks)
	if r.urgentCommit <= r.hs.Commit {
		r.urgentCommit = 0 // the followers have been informed
	}
	r.inPass.skipHeartbeats = !quiesce && !r.needHeartbeats(in.ticks)

	ticks := r.activity.TicksForRaft(r.raftState(), in.ticks)
	if quiesce {
		ticks = max(ticks, 1) // for the last heartbeat
	}
	r.slot.ticks += ticks
	r.tickRaft(ticks)
	if quiesce && r.quiesce(o) {
		return
	}

	r.recallReaders()
	r.handover.leaveIfImpaired()
	r.applyDelayed(in.ticks)
	r.unpublished.status = r.unpublished.status || r.unpublished.followers
	r.proposals.Expire(in.now)
	r.reads.Expire(r.rn, in.now, r.h.opt.ElectionTimeout, r.lead != raft.None)

	if r.sinceSlowTick >= slowInterval-r.h.opt.HeartbeatInterval/2 {
		r.sinceSlowTick = 0
		r.handleReady(o)
		r.slowTick(o)
	}
}

// slowTick does, every slowInterval, the work that needs no exact time.
func (r *raftSide) slowTick(o *raftwire.Outbox) {
	r.lastAtSlowTicks.tick(r.last)
	r.leaveJoint()
	r.offers.Watch()
	r.tickInstall(o)
	r.reportCorruption(o)
	r.trim()
	r.unpublished.indexes = true

	if r.state == StateRunning && !r.nextCkpt.IsZero() && r.now.After(r.nextCkpt) {
		r.scheduleCheckpoint()
		if r.gainsByCheckpoint() {
			r.onApplyWorker(func(a *applySide) { a.checkpointNow("interval", nil) })
		}
	}
	r.unpublished.status = r.unpublished.status || r.role == raft.StateLeader
}

// tickRaft gives raft its ticks. A halted follower has another clock: with raft's it
// would stand for election. Raft refuses that while a membership change is not
// applied, and then renews the leader's lease, during which the replica gives no vote.
func (r *raftSide) tickRaft(ticks int) {
	if r.state != StateHalted || r.role == raft.StateLeader {
		for range ticks {
			r.rn.Tick()
		}
		return
	}

	if r.activity.TickHalted(ticks) {
		_ = r.rn.ForgetLeader() // never fails on a follower
	}
}
