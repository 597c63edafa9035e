package raftgroup

import (
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
)

// campaign holds the elections of a replica that has no leader. Raft gets no ticks meanwhile. An election is planned
// with a timer, is then due, and begins when the replica has a slot (rule B1).
//
// The first attempts come early, and save the group its election timeout: at start as soon as a majority is connected
// (correctness rule 29), and when the leader's node goes away. They are safe because each begins with a PreVote: a
// group whose majority hears a leader refuses it.
type campaign struct {
	*raftDriver

	// at is when a timer will set flagCampaign; zero: none will. due: that time has come.
	at  time.Time
	due bool
	// attempts since a leader was last known or the peers changed.
	attempts int
	// resting: the early attempts have failed, and the replica waits for the next one without a slot.
	resting bool
	// led: a leader was known since the process started.
	led bool
	// term is the latest term whose candidates had time to win. In a later one an election is under way. failed
	// counts such terms since a leader was last known.
	term   ident.Term
	failed int
	ballot ballot
}

const (
	campaignFirst = 50 * time.Millisecond  // the shortest delay
	campaignRank  = 100 * time.Millisecond // from one voter to the next
	campaignRetry = 100 * time.Millisecond // added after an attempt that did not win
	// campaignAttempts bounds the early elections. The later ones are one to two election timeouts apart.
	campaignAttempts = 8
	// campaignDoublings is how often the time for an election doubles (rule B6).
	campaignDoublings = 3
	// A voter that voted for itself last asks ownVoteAttempts times before the first attempt of any other: a peer is
	// connected a little before its replicas are released, and messages that reach it in between are dropped.
	// Inequality: (ownVoteAttempts-1) * ownVoteRetry < campaignFirst.
	ownVoteAttempts = 4
	ownVoteRetry    = 15 * time.Millisecond
)

// peersChanged reacts to nodes that came and went.
func (r *campaign) peersChanged(o *raftwire.Outbox, events []liveness.Event) {
	lost := false
	for _, ev := range events {
		if ev.Change == liveness.NodeDisconnected {
			lost = true
			r.nodeDown(ev.Node)
		}
	}
	r.handleReady(o)
	r.attempts = 0
	if r.resting || (lost && r.role != raft.StateCandidate) {
		r.cancel() // the candidate for which it waits may be gone
	}
	r.term = r.hs.Term
	if lost {
		r.trim() // a disconnected follower keeps no log (rule 28)
	}
	r.unpublished.status = r.unpublished.status || r.role == raft.StateLeader || r.lead == raft.None
}

// nodeDown handles a lost connection. Members that are back already stay as they are.
func (r *campaign) nodeDown(node ident.NodeID) {
	if r.role != raft.StateLeader {
		if r.lead != raft.None && r.roster.NodeOf(r.lead) == node && !r.roster.IsPresent(r.lead) {
			// Without this the followers would refuse each other's PreVote until
			// their lease on the dead leader runs out.
			_ = r.rn.ForgetLeader() // never fails on a follower
		}
		return
	}
	for _, f := range r.followers() {
		if f.Node != node || r.roster.IsPresent(uint64(f.Replica)) {
			continue
		}
		r.rn.ReportUnreachable(uint64(f.Replica))
		if f.State == liveness.StateSnapshot {
			r.offers.Fail(f.Replica)
		}
	}
}

// forgetUnreachableLeader checks a leader that became known in this pass. The last messages of a dead node may
// arrive after its PeerDown, and must not renew its lease here.
func (r *campaign) forgetUnreachableLeader(o *raftwire.Outbox) {
	if !r.newLeader {
		return
	}
	r.newLeader, r.term = false, r.hs.Term // its election is over
	r.cancel()
	node := r.roster.NodeOf(r.lead)
	if (node != 0 && !r.h.monitor.Reachable(node)) || r.hs.Term <= r.endedTerm {
		r.forgetLeader(o)
	}
}

func (r *campaign) forgetLeader(o *raftwire.Outbox) {
	_ = r.rn.ForgetLeader() // never fails on a follower
	r.handleReady(o)
}

// leaderResigned takes the report that the leadership of a term has ended.
func (r *campaign) leaderResigned(o *raftwire.Outbox, term ident.Term) {
	r.handleReady(o) // the next leader may have come in this pass
	r.endedTerm = max(r.endedTerm, term)
	if r.role == raft.StateFollower && r.lead != raft.None && r.hs.Term <= term {
		r.forgetLeader(o)
		r.deposed = true
	}
}

// beforePreVote ends the lease of a leader that is gone, or that stands for election itself.
func (r *campaign) beforePreVote(o *raftwire.Outbox, m *pb.Message) {
	r.handleReady(o)
	if r.role != raft.StateFollower || r.lead == raft.None {
		return
	}
	stands := m.GetFrom() == r.lead && m.GetTerm() > uint64(r.hs.Term)
	if stands || r.activity.LeaderIsSilent(r.raftState()) || !r.roster.IsPresent(r.lead) {
		r.forgetLeader(o)
	}
}

func (r *campaign) isPlanned() bool { return r.due || !r.at.IsZero() }

func (r *campaign) cancel() {
	r.at = time.Time{}
	r.due = false
	r.resting = false
}

// plan ends each pass. Invariant: a replica that may stand for election has one planned.
func (r *campaign) plan() {
	deposed := r.deposed
	r.deposed = false
	if r.lead != raft.None && !r.activity.LeaderIsSilent(r.raftState()) {
		r.cancel()
		r.attempts = 0
		r.failed = 0
		r.ballot = ballot{}
		r.led = true
		r.term = r.hs.Term
		return
	}
	switch {
	case !r.mayBegin():
		r.cancel()
	case r.hs.Term > r.term:
		// An election is under way. Each vote takes a way through the network and a sync, and a new term would void
		// them. But the candidate may lack entries, or get too few votes.
		wait := r.h.opt.ElectionTimeout
		if deposed || r.attempts > 0 {
			wait /= 2
		}
		r.term = r.hs.Term
		r.after(wait<<min(r.failed, campaignDoublings) + r.turn() + r.h.opt.Lateness.Grace())
		r.failed++
	case r.isPlanned():
	case deposed:
		r.after(r.h.opt.ElectionTimeout/2 + r.turn())
	case r.lead != raft.None: // see liveness.Monitor.Silence
		r.after(r.h.opt.HeartbeatInterval + r.delay())
	default:
		r.after(r.delay())
	}
}

// after replaces the plan.
func (r *campaign) after(d time.Duration) {
	r.cancel()
	if d == 0 {
		r.due = true
		return
	}
	r.at = time.Now().Add(d)
	r.h.timers.After(d, func() { r.notify(func(in *inbox) { in.flags |= flagCampaign }) })
}

// onTimer makes the planned election due. The timer of a plan that was replaced does nothing.
func (r *campaign) onTimer() {
	if r.at.IsZero() || time.Now().Before(r.at) {
		return
	}
	if r.attempts < campaignAttempts || r.resting {
		r.after(0)
		return
	}
	r.after(r.h.opt.ElectionTimeout/2 + rand.N(r.h.opt.ElectionTimeout))
	r.resting = true
}

// mayBegin reports whether this replica is a released voter with a state machine, and a majority is connected.
func (r *campaign) mayBegin() bool {
	if r.state.Ended() || !r.released.Load() || r.repair.AwaitsEntry() {
		return false
	}
	leaves := r.membership().IsOutgoingVoter(uint64(r.spec.Replica))
	return (r.votes() || leaves) && r.roster.MajorityIsPresent()
}

// isLastChoice reports whether this replica should lead only if no other can.
func (r *campaign) isLastChoice() bool {
	return r.h.monitor.OwnFitness() != Fit || !r.repair.IsIntact() || r.state != StateRunning || !r.votes()
}

// isFirstChoice reports whether no other voter is expected to stand before this one.
func (r *campaign) isFirstChoice() bool {
	if vote := r.durable.Vote; !r.led && vote != 0 && r.roster.MayAnswer(uint64(vote)) {
		return vote == r.spec.Replica
	}
	return r.rank() == 0
}

// delay orders the voters: a sole voter and one that voted for itself
// last go first. The others follow in the order of their succession, 100 ms apart, so
// that two rarely stand for election at once. A voter that is corrupt, or whose node is not fit, comes last.
func (r *campaign) delay() time.Duration {
	voters := r.membership().Conf().GetVoters()
	if len(voters) == 1 && !r.membership().IsJoint() && r.attempts == 0 {
		return 0
	}
	last := r.isLastChoice()
	if !last && r.attempts < ownVoteAttempts && !r.led && r.durable.Vote == r.spec.Replica {
		if r.attempts == 0 {
			return 0
		}
		return ownVoteRetry
	}
	d := campaignFirst + r.turn()
	if last {
		d += r.h.opt.ElectionTimeout / 2
	}
	if r.attempts > 0 {
		return d + campaignRetry
	}
	if r.last == etcdraft.InitialIndex && r.h.hasManyReplicas() && r.rank() > 0 {
		d += 2 * r.h.opt.ElectionTimeout // the first choice may not have created its replica of this new group yet
	}
	return d
}

// rank is this voter's place among those that may answer. Those on fitter nodes come first.
func (r *campaign) rank() int {
	rank, own, before := 0, r.h.monitor.OwnFitness(), true
	for _, m := range r.handover.succession() {
		before = before && m.Replica != r.spec.Replica
		if f := r.h.monitor.Fitness(m.Node); (f < own || (f == own && before)) && r.roster.MayAnswer(uint64(m.Replica)) {
			rank++
		}
	}
	return rank
}

// turn is the rank as a delay.
func (r *campaign) turn() time.Duration {
	spread := time.Duration(uint64(r.spec.Replica)*0x9E3779B97F4A7C15>>58) * time.Millisecond / 2
	return time.Duration(min(r.rank(), 2))*campaignRank + spread
}

// stand stands for election, and plans another attempt in case the others were not there yet.
func (r *campaign) stand(o *raftwire.Outbox) {
	r.attempts++
	r.ballot = ballot{}
	if !r.roster.MustNotLead() {
		_ = r.rn.Campaign() // refused while a membership change is not applied: the retry comes
	}
	r.handleReady(o)
	r.after(r.delay() + r.h.opt.Lateness.Recent())
}

// confChanged gives an accepted membership change to raft, before the response of its entry (correctness rule 22). An
// installed snapshot already contains the changes below its index.
func (r *raftSide) confChanged(o *raftwire.Outbox, c *confApplied) {
	if uint64(c.index) <= r.fence.Load() {
		return
	}
	cs := r.rn.ApplyConfChange(c.cc)
	if !c.after.Is(cs) {
		invariant.Check(false, "group %d: raft's configuration %v at %d, applied was %v", r.spec.Group, cs, c.index,
			c.after.Conf())
	}
	r.lastConf = c.index
	r.setMembers(c.after)
	if _, ok := c.after.Find(ident.ReplicaID(r.lead)); !ok && r.lead != raft.None && r.role == raft.StateFollower {
		r.campaign.forgetLeader(o) // it stepped down because it was removed: do not wait until its lease ends
	}
}
