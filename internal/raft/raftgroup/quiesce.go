package raftgroup

import (
	"math/bits"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
)

// idling makes the replica idle and wakes it: see idleState.
type idling struct{ *raftDriver }

// mustWake reports whether anything in the inbox wakes an idle replica.
func (r *idling) mustWake(in *inbox) bool {
	// flagCampaign belongs to an election that is over
	local := slices.ContainsFunc(in.local, func(ev localEvent) bool { return !ev.quiet })
	if len(in.props)+len(in.reads) > 0 || local || in.flags&flagStart != 0 {
		return true
	}
	return slices.ContainsFunc(in.items, func(it raftwire.Item) bool { return !r.allowedWhileIdle(&it) })
}

// allowedWhileIdle reports whether an idle replica takes an item without waking: an answer to an earlier heartbeat,
// its leader's request to quiesce, and a resignation, which is mostly that of an earlier leader.
func (r *idling) allowedWhileIdle(it *raftwire.Item) bool {
	switch it.Kind {
	case raftwire.KindMessage:
		return r.role == raft.StateLeader && it.Message.GetType() == pb.MsgHeartbeatResp &&
			it.Message.GetTerm() == uint64(r.hs.Term) && len(it.Message.GetContext()) == 0
	case raftwire.KindQuiesce:
		return r.lead == uint64(it.From) && it.Term == r.hs.Term && it.Index == r.last
	case raftwire.KindStatus:
		return it.Code == raftwire.LeaderResigned
	case raftwire.KindOffer:
	}
	return false
}

// noteEvent takes a change of a peer, and reports whether an idle replica must wake for it (rule B5).
func (r *idling) noteEvent(ev nodeEvent) bool {
	if r.role == raft.StateLeader {
		switch ev.what {
		case nodeConnected:
			isBack := func(m Member) bool { return m.Node == ev.node && r.isPresent(uint64(m.Replica)) }
			return slices.ContainsFunc(r.mem.Members(), isBack) || !r.isMajority(r.mayAnswer)
		case nodeLost, nodeSilent:
			return !r.isMajority(r.mayAnswer) || r.namedIsAway()
		case epochChanged:
		}
		return false
	}
	if r.lead == raft.None || r.nodeOf(r.lead) != ev.node {
		return false
	}
	if ev.what == nodeSilent {
		r.patience.suspects = r.idle.on || r.patience.unheard > lateAfter
		return false
	}
	r.patience.doubts = true
	return true
}

// wakeIfNeeded begins a pass. A follower that its leader has not woken asks the leader to wake too.
func (r *idling) wakeIfNeeded(o *raftwire.Outbox, in *inbox) {
	q := &r.idle
	for _, ev := range in.events {
		if r.noteEvent(ev) && q.on {
			q.wakeDue = true
		}
	}
	if in.flags&flagRecheck != 0 {
		q.armed = false
		if q.on && !time.Now().Before(q.recheckAt) {
			q.wakeDue = true
		}
	}
	switch {
	case !q.on:
	case r.mustWake(in):
		r.wake()
		if r.role == raft.StateFollower &&
			!slices.ContainsFunc(in.items, func(it raftwire.Item) bool { return uint64(it.From) == r.lead }) {
			r.sendWake(o, r.lead)
		}
	case !q.wakeDue:
		r.armRecheck()
	}
}

// wakeToCheck wakes the replica to find out whether its group is still as it was.
func (r *idling) wakeToCheck(o *raftwire.Outbox) {
	r.wake()
	r.idle.ticks = idleAfter - 1 // it was idle all the time
	if r.role == raft.StateFollower {
		r.sendWake(o, r.lead)
	}
}

// wake makes an idle replica take part again.
func (r *idling) wake() {
	q := &r.idle
	if !q.on {
		return
	}
	q.on = false
	q.wakeDue = false
	q.ticks = 0
	q.answered = q.answered[:0]
	q.request = raftwire.Item{}
	r.isIdle.Store(false)
	r.answers.expire()
}

// goIdle ends the replica's ticks and messages. It wakes by itself after the given time.
func (r *idling) goIdle(recheck time.Duration) {
	q := &r.idle
	invariant.Check(r.last == r.hs.Commit, "group %d: idle with last %d, commit %d", r.spec.Group, r.last,
		r.hs.Commit)
	q.on, q.request = true, raftwire.Item{}
	// No tick corrects the status of an idle group. Time alone ends a follower's state of being halted.
	r.unpublished.status = r.unpublished.status || r.unpublished.followers || len(r.answers.stateless) > 0 ||
		len(r.answers.damaged) > 0
	q.wakeDue = false
	r.patience = patience{}
	recheck = max(recheck, recheck/recheckReplicas*time.Duration(r.h.replicas.Load()))
	now := time.Now()
	q.recheckAt = now.Add(sched.Jitter(recheck, r.spec.Replica))
	if !r.nextCkpt.IsZero() && r.gainsByCheckpoint() && r.nextCkpt.Before(q.recheckAt) {
		q.recheckAt = r.nextCkpt
	}
	r.armRecheck()
}

// armRecheck starts the timer for recheckAt, unless one runs already.
func (r *idling) armRecheck() {
	q := &r.idle
	if q.armed {
		return
	}
	q.armed = true
	r.h.timers.After(max(time.Until(q.recheckAt), time.Millisecond), func() {
		r.notify(func(in *inbox) { in.flags |= flagRecheck })
	})
}

// noteActivity takes every item that a replica receives while it is awake.
func (r *idling) noteActivity(it *raftwire.Item) {
	q := &r.idle
	if uint64(it.From) == r.lead {
		q.ticksWithoutLeader, q.request = 0, raftwire.Item{}
		r.patience = patience{}
	}
	if it.Kind == raftwire.KindStatus && it.Code == raftwire.WakeRequest {
		return // a leader whose ticks are rare would never become idle
	}
	if it.Kind != raftwire.KindMessage {
		q.ticks = 0
		return
	}
	t := it.Message.GetType()
	plain := len(it.Message.GetContext()) == 0 // else it belongs to a read
	answer := t == pb.MsgHeartbeatResp || t == pb.MsgAppResp && !it.Message.GetReject()
	toThisLeader := r.role == raft.StateLeader && it.Message.GetTerm() == uint64(r.hs.Term)
	if plain && answer && toThisLeader && !slices.Contains(q.answered, uint64(it.From)) {
		q.answered = append(q.answered, uint64(it.From))
	}
	if t != pb.MsgHeartbeat && (t != pb.MsgHeartbeatResp || !plain) {
		q.ticks = 0
	}
}

// idleTick is a tick of a replica that is awake, before raft's tick. It returns true on a leader whose group can
// quiesce.
func (r *idling) idleTick(o *raftwire.Outbox, ticks int) bool {
	q := &r.idle
	switch r.role {
	case raft.StateLeader:
		q.ticks += ticks
		return q.ticks >= idleAfter && r.mayQuiesce()
	case raft.StateFollower:
		if r.lead == raft.None {
			break
		}
		// The pause doubles after each question.
		asked := bits.Len(uint(r.patience.unheard / askLeaderAfter))
		if bits.Len(uint((r.patience.unheard+ticks)/askLeaderAfter)) > asked {
			r.sendWake(o, r.lead)
		}
	case raft.StateCandidate, raft.StatePreCandidate:
	}
	return false
}

// mayQuiesce checks the conditions that idleState lists.
func (r *idling) mayQuiesce() bool {
	if r.h.opt.NeverQuiesce || r.spec.Priority || r.state != StateRunning {
		return false
	}
	if !r.serving.Load() || !r.nothingPending() || r.namedIsAway() {
		return false
	}
	st := r.rn.BasicStatus()
	conf := r.mem.Conf()
	if st.Applied != uint64(r.last) || st.LeadTransferee != raft.None || len(conf.GetVotersOutgoing()) > 0 ||
		len(r.offers.all) > 0 {
		return false
	}
	there, all := 0, true
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		voter := slices.Contains(conf.GetVoters(), id)
		if id != uint64(r.spec.Replica) {
			node := r.nodeOf(id)
			if node != 0 && !r.isPresent(id) {
				return // the group wakes when the node connects
			}
			all = all && node != 0 && r.h.contacts.epochOf(node) != 0 && r.hasWholeLog(id, &pr)
		}
		if voter {
			there++
		}
	})
	// the log is trimmed when a pin ends
	return all && there > len(conf.GetVoters())/2 && len(r.h.opt.Server.Live(r.spec.Group)) == 0
}

// hasWholeLog reports whether a follower has the whole log and its state, and has answered since the last activity.
func (r *idling) hasWholeLog(id uint64, pr *tracker.Progress) bool {
	if pr.Match != uint64(r.last) || pr.State != tracker.StateReplicate {
		return false
	}
	if r.answers.isDamaged(ident.ReplicaID(id)) {
		return false
	}
	heard := pr.RecentActive || r.answers.ackedRecently(id)
	_, stateless := r.answers.lacksState(ident.ReplicaID(id))
	return heard && !stateless && slices.Contains(r.idle.answered, id)
}

// nothingPending reports, on leader and follower alike, whether the replica has no work left.
func (r *idling) nothingPending() bool {
	if r.last != r.hs.Commit || uint64(r.last) != r.applied.Load() {
		return false
	}
	if r.damage.err != nil || r.damage.verifying != nil || r.recv.step != stepIdle {
		return false
	}
	return r.reads.Empty() && !r.waiters.Any() && !r.rn.HasReady()
}

// quiesce makes the group idle, after the heartbeats of this tick. It does nothing if raft used the tick for something
// else.
func (r *idling) quiesce(o *raftwire.Outbox) bool {
	r.handleReady(o)
	if r.ended() || r.role != raft.StateLeader || !r.nothingPending() {
		return false
	}
	r.trim()
	// read before the requests are sent: a follower that has missed a later list of resignations ignores them
	epoch := r.h.contacts.ownEpoch()
	for _, m := range r.mem.Members() {
		if m.Replica == r.spec.Replica || !r.isPresent(uint64(m.Replica)) {
			continue
		}
		o.Control(m.Node).Quiesce(r.spec.Group, r.spec.Replica, m.Replica, r.hs.Term, r.last, epoch)
	}
	r.goIdle(recheckLeader)
	return true
}

// goIdleIfAsked obeys the leader's request to quiesce, at the end of a pass. A request that does not fit is not
// answered: the replica stays awake, hears nothing, and asks the leader to wake.
func (r *idling) goIdleIfAsked() {
	q := &r.idle.request
	if q.Kind == 0 {
		return
	}
	if r.h.opt.NeverQuiesce || r.state != StateRunning || !r.fits(q) {
		*q = raftwire.Item{}
		return
	}
	if r.nothingPending() && r.rn.BasicStatus().Applied == uint64(r.last) {
		r.goIdle(recheckFollower)
	}
}

// fits reports whether a request to quiesce comes from this follower's leader, which is in contact, and whether the
// follower has the same log.
func (r *idling) fits(q *raftwire.Item) bool {
	if r.role != raft.StateFollower || r.lead != uint64(q.From) || q.Term != r.hs.Term || q.Index != r.last {
		return false
	}
	return r.h.contacts.knowsAllSince(q.Source.Node, q.Epoch) && r.nodeOf(r.lead) == q.Source.Node
}

// sendWake asks a replica to wake. One that is awake ignores it.
func (r *raftCore) sendWake(o *raftwire.Outbox, to uint64) {
	node := r.nodeOf(to)
	if node == 0 || node == r.h.opt.Node || !r.h.reachable(node) {
		return
	}
	o.Control(node).Status(r.spec.Group, r.spec.Replica, ident.ReplicaID(to), r.hs.Term, r.last,
		raftwire.WakeRequest)
}
