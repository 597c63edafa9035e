package raftgroup

import (
	"go.etcd.io/raft/v3"

	"chronik/internal/raft/raftgroup/raftwire"
)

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
	r.applyDelayed(in.ticks)
	r.unpublished.status = r.unpublished.status || r.unpublished.followers
	r.waiters.Expire(in.now)
	r.reads.Expire(r.rn, in.now, r.h.opt.ElectionTimeout, r.lead != raft.None)
	if r.sinceSlowTick >= slowInterval-r.h.opt.HeartbeatInterval/2 {
		r.sinceSlowTick = 0
		r.handleReady(o)
		r.slowTick(o)
	}
}

// slowTick does, every slowInterval, the work that needs no exact time.
func (r *raftSide) slowTick(o *raftwire.Outbox) {
	r.offers.Watch()
	r.tickInstall(o)
	r.reportDamage(o)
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
