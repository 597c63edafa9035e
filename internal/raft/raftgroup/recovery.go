package raftgroup

import (
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
)

// Recovery is the state of a node's budget for elections, hand-overs and wake-ups. Decision 47 has its rules.
type Recovery struct {
	// Waiting replicas need a slot, and Running ones have one.
	Waiting, Running int
	// Awake is the number of replicas that are ticked.
	Awake int
	// Late is how late this node's ticks were in the last seconds. It is 0 on a node with enough CPU time.
	Late time.Duration
}

// Recovery returns the state of the budget.
func (h *Host) Recovery() Recovery {
	running, waiting := h.slots.Count()
	return Recovery{Waiting: waiting, Running: running, Awake: h.ticking.Len(), Late: h.opt.Lateness.Recent()}
}

const (
	// inDemandFor is how long a group counts as used after its last records, or after a client has asked for its
	// leader.
	inDemandFor = 30 * time.Second
	// wakeTicks is the number of raft's ticks for which a wake-up keeps its slot. A healthy group is idle again sooner.
	wakeTicks = 4
)

// NoteDemand records that a client waits for the group's leader.
func (r *Replica) NoteDemand() {
	known := r.InDemand()
	r.noteUse(time.Now())
	if !known {
		r.toRaft.raise(flagSlot)
	}
}

func (r *shared) noteUse(now time.Time) {
	r.inDemandUntil.Store(int64(now.Sub(r.h.started) + inDemandFor))
}

// InDemand reports whether clients have used the group lately or wait for it. They need the metadata and the
// coordinators at any time.
func (r *shared) InDemand() bool {
	if r.spec.Priority || r.spec.Kind.IsCoordinator() {
		return true
	}
	until := r.inDemandUntil.Load()
	return until != 0 && int64(time.Since(r.h.started)) < until
}

// slotUse is the raft worker's knowledge of the replica's slot.
type slotUse struct {
	// asked: the replica waits for a slot or has one. begun: its work in that slot has begun.
	asked, begun bool
	// waking: the work is a wake-up. ticks counts raft's ticks since the work began.
	waking bool
	ticks  int
	// handOver begins the hand-over that waits for the slot.
	handOver func(*handover)
}

// handOverSoon runs begin on the raft worker when the replica has a slot, if it leads then. An idle group stays idle
// meanwhile. A call does nothing while an earlier one waits.
func (r *shared) handOverSoon(begin func(*handover)) {
	r.notify(func(in *inbox) {
		if in.handOver == nil {
			in.handOver = begin
		}
	})
}

// useSlot ends each pass. It asks for a slot if work is due, begins that work if there is one, and releases the slot
// when the work is done. It looks only at the replica's state, so no event can be missed.
func (r *raftSide) useSlot(o *raftwire.Outbox) {
	s := &r.slot
	if r.role != raft.StateLeader {
		s.handOver = nil
	}
	if u, due := r.dueWork(); due {
		s.asked = true
		if !r.spec.Priority && !r.toRaft.slot.Take(u) {
			return
		}
		r.beginWork(o)
	}
	if s.asked && (!s.begun || !r.workGoesOn()) {
		r.releaseSlot()
	}
}

func (r *raftCore) releaseSlot() {
	r.slot = slotUse{}
	r.toRaft.slot.Release()
}

func (r *raftSide) dueWork() (u sched.Urgency, due bool) {
	switch {
	case r.campaign.due && r.campaign.attempts >= campaignAttempts:
		return sched.Routine, true // also with clients: groups that cannot elect must not keep out those that can
	case r.campaign.due && !r.campaign.isFirstChoice():
		if r.InDemand() {
			return sched.SecondForClients, true
		}
		return sched.SecondChoice, true
	case r.campaign.due, r.slot.handOver != nil:
		u = sched.FirstChoice
	case r.activity.WakeIsDue():
		u = sched.Routine
	default:
		return 0, false
	}
	if r.InDemand() {
		u = sched.ForClients
	}
	return u, true
}

func (r *raftSide) beginWork(o *raftwire.Outbox) {
	handOver := r.slot.handOver
	r.slot = slotUse{asked: true, begun: true}
	switch {
	case r.campaign.due:
		r.campaign.stand(o)
	case handOver != nil:
		r.wake()
		r.activity.NoteLocalWork(false)
		handOver(&r.handover)
	default:
		r.slot.waking = true
		r.wakeToCheck(o)
		r.slowTick(o)
	}
	r.handleReady(o)
}

// workGoesOn reports whether the work in the slot is neither finished nor given up.
func (r *raftSide) workGoesOn() bool {
	switch {
	case r.lead == raft.None:
		return r.campaign.isPlanned() && !r.campaign.resting
	case r.role == raft.StateLeader && (!r.serving.Load() || r.handover.underWay()):
		return r.slot.ticks < 2*r.h.opt.ticksIn(r.h.opt.ElectionTimeout)
	}
	return r.slot.waking && !r.activity.IsIdle() && r.slot.ticks < wakeTicks
}

// updateTicked ends each pass. A replica without a leader needs no ticks: timers and slots drive its elections.
func (r *raftSide) updateTicked() {
	ticked := r.released.Load() && !r.activity.IsIdle()
	if ticked && r.lead == raft.None && !r.needsClock() {
		ticked = false
		if r.applied.Load() < uint64(r.hs.Commit) {
			r.toApply.wake() // the next tick would have done it
		}
	}
	if ticked == r.ticked {
		return
	}
	r.ticked = ticked
	if !ticked {
		r.toRaft.ticker.Stop()
		return
	}
	r.now = time.Now()
	r.toRaft.ticker.Start()
}

// needsClock reports whether the replica has deadlines, or work for slow ticks.
func (r *raftSide) needsClock() bool {
	if r.spec.Priority || !r.repair.IsIntact() {
		return true
	}
	return !r.reads.Empty() || r.proposals.Any()
}
