package raftgroup

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
)

// Fitness returns how well a node can lead, as far as this node knows.
func (h *Host) Fitness(node ident.NodeID) Fitness { return h.monitor.Fitness(node) }

// fittest returns the followers on the nodes that can lead best.
func fittest(fs []Follower) []Follower {
	best := Stalled
	for _, f := range fs {
		best = min(best, f.Fitness)
	}
	return slices.DeleteFunc(fs, func(f Follower) bool { return f.Fitness > best })
}

const (
	// leaveEvery is the time between two looks of a demoted node at its replicas.
	leaveEvery = 500 * time.Millisecond
	// leavePause is the least time between two attempts to hand over one leadership. During an attempt, the group
	// accepts no entries.
	leavePause = 5 * time.Second
)

// leaveWhileDemoted hands this node's leaderships to fitter nodes. The replicas stay followers: they vote, and take
// entries as far as they can. An idle group is woken only if another voter can lead it.
func (h *Host) leaveWhileDemoted(now time.Time) {
	own := h.monitor.OwnFitness()
	if !own.Demoted() || now.Sub(h.leftAt) < leaveEvery {
		return
	}
	h.leftAt = now
	canLead := func(f Follower) bool {
		return !f.Learner && h.monitor.Reachable(f.Node) && h.monitor.Fitness(f.Node) < own
	}
	h.timers.After(0, func() { // node heartbeats must not wait for this
		for _, r := range h.Replicas() {
			switch st := r.Status(); {
			case st.Role == RoleLeader && slices.ContainsFunc(st.Followers, canLead):
				r.handOverSoon((*handover).leaveDemotedNode)
			case st.Role != RoleLeader && r.waiters.Any():
				r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.releaseProposals() })
			}
		}
	})
}

// releaseProposals ends the committed proposals of a leadership that has ended. A demoted node may not apply them for a
// long time. Their outcome is unknown to the clients, who ask the new leader.
func (r *raftCore) releaseProposals() {
	if r.role != raft.StateLeader {
		r.waiters.Fail(0, ErrLeadershipLost)
	}
}

// leaveDemotedNode hands the leadership to a voter on a fitter node, if there is one. A stalled node may be unable to
// send that voter its last entries. Then it steps down, and the others elect a leader without these entries.
func (t *handover) leaveDemotedNode() {
	own := t.h.monitor.OwnFitness()
	if t.role != raft.StateLeader || !own.Demoted() {
		return
	}
	to := t.bestSuccessor()
	tried := t.target != 0 && t.term == t.hs.Term
	switch {
	case (to == 0 || tried && time.Since(t.since) >= leaveEvery/2) && t.roster.MustNotLead():
		t.stepDown()
	case tried && time.Since(t.since) < leavePause:
	case to != 0 && t.h.monitor.Fitness(t.roster.NodeOf(uint64(to))) < own:
		t.transfer(to)
	}
}

// stepDown ends the leadership. It needs no disk: the next node heartbeat tells the followers (rule B5).
func (r *raftCore) stepDown() {
	self := uint64(r.spec.Replica)
	r.stepDownTerm = r.rn.BasicStatus().GetTerm() + 1
	_ = r.rn.Step(&raftpb.Message{ // never fails for a message of a voter
		Type: raftpb.MsgHeartbeatResp.Enum(), From: &self, To: &self, Term: new(r.stepDownTerm),
	})
}

// delaysSuccessor reports whether m rejects a PreVote with the term of stepDown. The candidate would adopt that term,
// and wait for an election that nobody holds. It does not need this answer, because the others are a majority.
func (r *raftCore) delaysSuccessor(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgPreVoteResp && m.GetReject() && m.GetTerm() == r.stepDownTerm && r.roster.MustNotLead()
}
