package liveness

import (
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
)

// maxLearned bounds Roster.learned.
const maxLearned = 64

// Roster is one replica's knowledge of where the others live, and which of them are there. It takes raft's ids.
type Roster struct {
	monitor *Monitor
	group   ident.RaftGroupID
	self    ident.ReplicaID

	// membership is the group's as far as this replica has applied it.
	membership *etcdraft.Membership
	// learned holds senders that no configuration names yet (correctness rule 19).
	learned map[ident.ReplicaID]etcdraft.Member
}

// NewRoster returns the roster of the replica self.
func NewRoster(monitor *Monitor, group ident.RaftGroupID, self ident.ReplicaID, m *etcdraft.Membership) *Roster {
	return &Roster{
		monitor: monitor, group: group, self: self, membership: m, learned: make(map[ident.ReplicaID]etcdraft.Member),
	}
}

// Membership returns the last membership that was set.
func (r *Roster) Membership() *etcdraft.Membership { return r.membership }

// SetMembership takes an applied membership.
func (r *Roster) SetMembership(m *etcdraft.Membership) {
	r.membership = m
	for _, member := range m.Members() {
		delete(r.learned, member.Replica)
	}
}

// Admit returns false for an item whose sender is bound to another data directory. A sender that no configuration names
// passes, and its answer goes to where it came from (correctness rule 19).
func (r *Roster) Admit(it *raftwire.Item) bool {
	if known, ok := r.find(it.From); ok {
		return known.DirectoryID.IsZero() || known.DirectoryID == it.Source.DirectoryID
	}

	if len(r.learned) >= maxLearned {
		clear(r.learned)
	}
	r.learned[it.From] = etcdraft.Member{Replica: it.From, Node: it.Source.Node, DirectoryID: it.Source.DirectoryID}
	return true
}

func (r *Roster) find(id ident.ReplicaID) (etcdraft.Member, bool) {
	if m, ok := r.membership.Find(id); ok {
		return m, true
	}
	m, ok := r.learned[id]
	return m, ok
}

func (r *Roster) isSelf(id uint64) bool { return id == uint64(r.self) }

// NodeOf returns the node on which a replica lives, 0 if it is unknown.
func (r *Roster) NodeOf(id uint64) ident.NodeID {
	if r.isSelf(id) {
		return r.monitor.self
	}
	m, _ := r.find(ident.ReplicaID(id))
	return m.Node
}

// IsPresent reports whether a member's node is connected with the data directory that has the member.
func (r *Roster) IsPresent(id uint64) bool {
	if r.isSelf(id) {
		return true
	}
	m, _ := r.find(ident.ReplicaID(id))
	return m.Node == r.monitor.self || r.monitor.contacts.hasDirectory(m.Node, m.DirectoryID)
}

// MayAnswer reports whether a member is present, and its node is not silent.
func (r *Roster) MayAnswer(id uint64) bool {
	return r.IsPresent(id) && !r.monitor.IsSilent(r.NodeOf(id))
}

// isWatched reports whether a member's node is in contact, and lists the leaderships that end there.
func (r *Roster) isWatched(id uint64) bool {
	return r.IsPresent(id) && r.monitor.contacts.listsResignations(r.NodeOf(id))
}

// MajorityIsPresent reports whether an election could be won.
func (r *Roster) MajorityIsPresent() bool { return r.isMajority(r.IsPresent) }

// isMajority reports whether this replica and the voters for which counts is true are a majority. During a joint
// change, they must be one in both configurations.
func (r *Roster) isMajority(counts func(id uint64) bool) bool {
	return r.membership.HasMajority(func(id ident.ReplicaID) bool { return id == r.self || counts(uint64(id)) })
}

// MustNotLead reports whether this node is stalled, and the other voters can elect a leader without it.
func (r *Roster) MustNotLead() bool {
	if r.monitor.OwnFitness() != Stalled {
		return false
	}

	voters := r.membership.Conf().GetVoters()
	able := 0
	for _, id := range voters {
		if r.MayAnswer(id) && r.monitor.Fitness(r.NodeOf(id)) != Stalled {
			able++
		}
	}
	return able > len(voters)/2
}

// Resign has the next node heartbeats tell the members that this replica's leadership of a term has ended (rule B5).
func (r *Roster) Resign(term ident.Term) {
	for _, m := range r.membership.Members() {
		r.monitor.contacts.resign(m.Node, resignation{group: r.group, from: r.self, to: m.Replica, term: term})
	}
}
