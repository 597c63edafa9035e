package raftgroup

import (
	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
)

// patience decides whether a missing answer within a group is late or will not come (rule B4).
type patience struct {
	// unheard counts the ticks since a follower heard its leader, or a leader a majority. withheld counts those of them
	// that raft did not get.
	unheard, withheld int
	// doubts: this follower may have missed the end of its leader's leadership.
	doubts bool
	// suspects: neither this follower nor its node hears the leader.
	suspects bool
}

const (
	// lateAfter is the number of ticks after which an answer is late. Inequality: ackValidTicks < lateAfter.
	lateAfter = 4
	// slowdown is the number of ticks for each one that raft gets while an answer is late.
	slowdown = 8
)

// ticksForRaft lets ticks pass, and returns how many of them raft gets.
func (r *raftCore) ticksForRaft(ticks int) int {
	p := &r.patience
	if r.lead == raft.None {
		return 0 // campaign has the timers
	}
	if r.role == raft.StateLeader && r.isMajority(r.answers.wasHeard) {
		r.answers.listenAgain()
		*p = patience{}
	}
	p.unheard += ticks
	switch {
	case p.unheard <= lateAfter:
	case r.mayWait():
		ticks -= p.withhold(ticks)
	case r.role == raft.StateLeader: // it steps down as early as without patience
		ticks += min(p.withheld, r.h.opt.ticksIn(r.h.opt.silence()))
		p.withheld = 0
	default:
		p.suspects = true
	}
	return ticks
}

// withhold returns how many of the last ticks raft does not get.
func (p *patience) withhold(ticks int) int {
	n := ticks - (p.unheard/slowdown - (p.unheard-ticks)/slowdown)
	p.withheld += n
	return n
}

// mayWait reports whether the contact between the nodes shows that the leadership goes on.
func (r *raftCore) mayWait() bool {
	if r.role == raft.StateLeader {
		return r.isMajority(r.isWatched)
	}
	return !r.patience.doubts && r.isWatched(r.lead)
}

// isWatched reports whether a member's node is in contact, and lists the leaderships that end there.
func (r *raftCore) isWatched(id uint64) bool {
	return r.isPresent(id) && r.h.contacts.listsResignations(r.nodeOf(id))
}

// isPresent reports whether a member's node is connected with the data directory that has the member.
func (r *raftCore) isPresent(id uint64) bool {
	if id == uint64(r.spec.Replica) {
		return true
	}
	m, ok := r.mem.Find(ident.ReplicaID(id))
	if !ok {
		m = r.learned[ident.ReplicaID(id)]
	}
	return m.Node == r.h.opt.Node || r.h.contacts.hasDirectory(m.Node, m.DirectoryID)
}

// mayAnswer reports whether a member is present, and its node is not silent.
func (r *raftCore) mayAnswer(id uint64) bool {
	return r.isPresent(id) && !r.h.contacts.isSilent(r.nodeOf(id))
}

// isMajority reports whether this replica and the voters for which counts is true are a majority. During a joint
// change, they must be one in both configurations.
func (r *raftCore) isMajority(counts func(id uint64) bool) bool {
	for _, voters := range [][]uint64{r.mem.Conf().GetVoters(), r.mem.Conf().GetVotersOutgoing()} {
		n := 0
		for _, id := range voters {
			if id == uint64(r.spec.Replica) || counts(id) {
				n++
			}
		}
		if len(voters) > 0 && n <= len(voters)/2 {
			return false
		}
	}
	return true
}

// leaderIsSilent reports whether this follower should give up its leader. It does so only when its election begins or
// another voter asks for its vote. So a contact that returns before that costs nothing.
func (r *raftCore) leaderIsSilent() bool {
	return r.patience.suspects && r.role == raft.StateFollower && r.h.contacts.isSilent(r.nodeOf(r.lead))
}

// resign has the next node heartbeats tell the followers that this replica's leadership has ended (rule B5).
func (r *raftCore) resign() {
	if r.ledTerm == 0 {
		return
	}
	for _, m := range r.mem.Members() {
		r.h.contacts.resign(m.Node, resignation{r.spec.Group, r.spec.Replica, m.Replica, r.ledTerm})
	}
	r.ledTerm = 0
}
