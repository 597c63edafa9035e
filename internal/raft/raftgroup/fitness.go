package raftgroup

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
)

// Fitness says how well a node can lead. A lower value is better. Nodes send each other these numbers.
type Fitness uint8

// The levels of Fitness.
const (
	Fit Fitness = iota
	// Maintenance: the node works, and an operator wants its leaderships elsewhere. The controller moves them.
	Maintenance
	// Recovering: the node was sick a short time ago.
	Recovering
	// Slow: its disk, its network or its process is much slower than those of the others.
	Slow
	// Full: it refuses records, because its disk is full.
	Full
	// Unreachable: clients cannot reach it.
	Unreachable
	// Stalled: it cannot store entries, or cannot exchange them with the others.
	Stalled
)

// Demoted reports whether a node hands all its leaderships to fitter ones at once.
func (f Fitness) Demoted() bool { return f >= Recovering }

// Fitness returns how well a node can lead, as far as this node knows.
func (h *Host) Fitness(node ident.NodeID) Fitness { return h.fitness(node) }

func (h *engine) fitness(node ident.NodeID) Fitness {
	f := Fit
	if h.opt.Fitness != nil {
		f = h.opt.Fitness(node)
	}
	if f < Full && h.isFull(node) {
		return Full
	}
	return f
}

func (h *engine) ownFitness() Fitness { return h.fitness(h.opt.Node) }

// withPresentFitness returns the followers of a published Status, or a corrected copy. An idle group publishes no new
// Status when the Fitness of a node changes.
func (h *engine) withPresentFitness(fs []Follower) []Follower {
	if !slices.ContainsFunc(fs, func(f Follower) bool { return f.Fitness != h.fitness(f.Node) }) {
		return fs
	}
	fs = slices.Clone(fs)
	for i := range fs {
		fs[i].Fitness = h.fitness(fs[i].Node)
		fs[i].Full = fs[i].Alive && h.isFull(fs[i].Node)
	}
	return fs
}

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
	own := h.ownFitness()
	if !own.Demoted() || now.Sub(h.leftAt) < leaveEvery {
		return
	}
	h.leftAt = now
	canLead := func(f Follower) bool { return !f.Learner && h.reachable(f.Node) && h.fitness(f.Node) < own }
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
	own := t.h.ownFitness()
	if t.role != raft.StateLeader || !own.Demoted() {
		return
	}
	to := t.bestSuccessor()
	tried := t.target != 0 && t.term == t.hs.Term
	switch {
	case (to == 0 || tried && time.Since(t.since) >= leaveEvery/2) && t.mustNotLead():
		t.stepDown()
	case tried && time.Since(t.since) < leavePause:
	case to != 0 && t.h.fitness(t.nodeOf(uint64(to))) < own:
		t.transfer(to)
	}
}

// mustNotLead reports whether this node is stalled, and the other voters can elect a leader without it.
func (r *raftCore) mustNotLead() bool {
	if r.h.ownFitness() != Stalled {
		return false
	}
	voters := r.mem.Conf().GetVoters()
	able := 0
	for _, id := range voters {
		if r.mayAnswer(id) && r.h.fitness(r.nodeOf(id)) != Stalled {
			able++
		}
	}
	return able > len(voters)/2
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
	return m.GetType() == raftpb.MsgPreVoteResp && m.GetReject() && m.GetTerm() == r.stepDownTerm && r.mustNotLead()
}
