package raftgroup

import (
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
)

// campaign is the state of early elections, which save a group its election timeout: at start as soon as a majority is
// connected (correctness rule 29), and when the leader's node goes away. They are safe because each begins with a
// PreVote: a group whose majority hears a leader refuses it.
type campaign struct {
	*raftDriver

	// armed: a timer will set flagCampaign.
	armed bool
	// attempts since a leader was last known or the peers changed.
	attempts int
	// led: a leader was known since the process started.
	led bool
	// term is the latest term whose candidates had time to win. In a later one an election is under way.
	term ident.Term
}

const (
	campaignFirst = 50 * time.Millisecond  // the shortest delay
	campaignRank  = 100 * time.Millisecond // from one voter to the next
	campaignRetry = 100 * time.Millisecond // added after an attempt that did not win
	// campaignAttempts bounds the early elections. After that raft's own timeout decides.
	campaignAttempts = 8
	// A voter that voted for itself last asks ownVoteAttempts times before the first attempt of any other: a peer is
	// connected a little before its replicas are released, and messages that reach it in between are dropped.
	// Inequality: (ownVoteAttempts-1) * ownVoteRetry < campaignFirst.
	ownVoteAttempts = 4
	ownVoteRetry    = 15 * time.Millisecond
)

// peersChanged reacts to nodes that came and went.
func (r *campaign) peersChanged(o *outbox, downs []ident.NodeID) {
	for _, node := range downs {
		if r.h.reachable(node) {
			continue // back already
		}
		r.nodeDown(node)
	}
	r.handleReady(o)
	r.attempts = 0
	r.consider(o)
	if len(downs) > 0 {
		r.trim() // a disconnected follower keeps no log (rule 28)
	}
	r.unpublished.status = true
}

func (r *campaign) nodeDown(node ident.NodeID) {
	if r.role != raft.StateLeader {
		if r.lead != raft.None && r.nodeOf(r.lead) == node {
			// Without this the followers would refuse each other's PreVote until
			// their lease on the dead leader runs out.
			_ = r.rn.ForgetLeader() // never fails on a follower
		}
		return
	}
	for _, f := range r.followers() {
		if f.Node != node {
			continue
		}
		r.rn.ReportUnreachable(uint64(f.Replica))
		if f.State == "StateSnapshot" {
			r.offers.failed(f.Replica)
		}
	}
}

// forgetUnreachableLeader checks a leader that became known in this pass. The last messages of a dead node may
// arrive after its PeerDown, and must not renew its lease here.
func (r *campaign) forgetUnreachableLeader(o *outbox) {
	if !r.newLeader {
		return
	}
	r.newLeader, r.term = false, r.hs.Term // its election is over
	node := r.nodeOf(r.lead)
	if node == 0 || r.h.reachable(node) {
		r.attempts = 0
		return
	}
	_ = r.rn.ForgetLeader() // never fails on a follower
	r.handleReady(o)
	r.consider(o)
}

// watchSuccession plans an election after this replica has lost its leadership. The candidate of the new term may lack
// entries, or get too few votes. An election may take half of the election timeout.
func (r *campaign) watchSuccession() {
	if !r.deposed {
		return
	}
	r.deposed = false
	if r.armed || !r.mayBegin() {
		return
	}
	r.attempts, r.term = 0, r.hs.Term
	r.after(r.h.opt.ElectionTimeout/2 + r.turn())
}

// consider plans an early election if this voter knows no leader and a majority is connected.
func (r *campaign) consider(o *outbox) {
	if r.armed || r.attempts >= campaignAttempts || !r.mayBegin() {
		return
	}
	r.term = r.hs.Term
	d := r.delay()
	if d == 0 {
		r.begin(o)
		return
	}
	r.after(d)
}

func (r *campaign) after(d time.Duration) {
	r.armed = true
	r.h.timers.after(d, func() { r.toRaft.raise(flagCampaign) })
}

// mayBegin reports whether this replica is released, a voter, and without a leader, and a majority is connected.
func (r *campaign) mayBegin() bool {
	if r.state != StateRunning || r.lead != raft.None || !r.released.Load() {
		return false
	}
	return r.votes() && r.quorumReachable(r.mem.conf.GetVoters()) && r.quorumReachable(r.mem.conf.GetVotersOutgoing())
}

// quorumReachable reports whether most of the ids live on connected nodes.
func (r *campaign) quorumReachable(ids []uint64) bool {
	n := 0
	for _, id := range ids {
		if node := r.nodeOf(id); node != 0 && r.h.reachable(node) {
			n++
		}
	}
	return len(ids) == 0 || n > len(ids)/2
}

// delay orders the voters: a sole voter and one that voted for itself
// last go first. The others follow in the order of their succession, 100 ms apart, so
// that two rarely stand for election at once. A voter that is damaged, or whose node refuses records, comes last.
func (r *campaign) delay() time.Duration {
	voters := r.mem.conf.GetVoters()
	if len(voters) == 1 && len(r.mem.conf.GetVotersOutgoing()) == 0 {
		return 0
	}
	last := r.h.isFull(r.h.opt.Node) || r.damage.err != nil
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
		d += campaignRetry
	}
	return d
}

// turn is this voter's place among those connected, as a delay.
func (r *campaign) turn() time.Duration {
	rank := 0
	for _, m := range r.handover.succession() {
		if m.Replica == r.spec.Replica {
			break
		}
		if r.h.reachable(m.Node) {
			rank++
		}
	}
	return time.Duration(min(rank,
		2))*campaignRank + time.Duration(uint64(r.spec.Replica)*0x9E3779B97F4A7C15>>58)*time.Millisecond/2
}

// begin stands for election, and plans another attempt in case the others
// were not there yet. If an election is under way already, also this voter's own, it waits for the
// votes: each takes a way through the network and a sync, and a new term would void them.
func (r *campaign) begin(o *outbox) {
	r.armed = false
	r.handleReady(o) // the votes of this pass may have begun an election or ended one
	if !r.mayBegin() {
		return
	}
	if r.hs.Term > r.term {
		r.term = r.hs.Term
		r.after(r.h.opt.ElectionTimeout/2 + r.turn())
		return
	}
	r.attempts++
	_ = r.rn.Campaign() // refused while a membership change is not applied: the retry comes
	r.handleReady(o)
	if r.lead == raft.None && r.attempts < campaignAttempts {
		r.after(r.delay())
	}
}

// confChanged gives an accepted membership change to raft, before the response of its entry (correctness rule 22). An
// installed snapshot already contains the changes below its index.
func (r *raftSide) confChanged(o *outbox, c *confApplied) {
	if uint64(c.index) <= r.fence.Load() {
		return
	}
	cs := r.rn.ApplyConfChange(c.cc)
	invariant.Check(cs.Equivalent(c.after.conf) == nil, "group %d: raft's configuration %v at %d, applied was %v",
		r.spec.Group, cs, c.index, c.after.conf)
	r.lastConf = c.index
	r.setMembers(c.after)
	if _, ok := c.after.find(ident.ReplicaID(r.lead)); !ok && r.lead != raft.None && r.role == raft.StateFollower {
		_ = r.rn.ForgetLeader() // it stepped down because it was removed: do not wait until its lease ends
		r.handleReady(o)
		r.campaign.consider(o)
	}
}
