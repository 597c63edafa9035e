package raftgroup

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
)

// A replica is unsure if its log may have lost votes and acknowledged entries (raftlog.View.Doubt). Its vote
// counts only in an election in which all voters agree (rules Y6 and Y7 of decision 62).

// IsUnsure returns Status.Unsure.
func (r *Replica) IsUnsure() bool { return r.wasUnsure != nil && r.wasUnsure.Doubt() != 0 }

// isUnsureIn reports whether the replica was unsure when it voted in a term. Entries of that term have come later.
func (r *raftCore) isUnsureIn(term uint64) bool {
	if r.wasUnsure == nil {
		return false
	}
	if r.view.Doubt() != 0 {
		return true
	}
	last, err := r.view.Term(r.view.LastIndex())
	return err != nil || uint64(last) >= term
}

func isGrant(m *pb.Message) bool {
	return (m.GetType() == pb.MsgVoteResp || m.GetType() == pb.MsgPreVoteResp) && !m.GetReject()
}

// sendUnsureGrant sends a status in place of the message, so that the candidate can tell it from other grants.
func (r *raftCore) sendUnsureGrant(o *raftwire.Outbox, node ident.NodeID, m *pb.Message) {
	code := raftwire.UnsureVote
	if m.GetType() == pb.MsgPreVoteResp {
		code = raftwire.UnsurePreVote
	}
	o.Control(node).Status(r.spec.Group, r.spec.Replica, ident.ReplicaID(m.GetTo()), ident.Term(m.GetTerm()), 0, code)
}

// unsureGrant is the reverse of sendUnsureGrant.
func unsureGrant(it *raftwire.Item) *pb.Message {
	kind := pb.MsgVoteResp
	if it.Code == raftwire.UnsurePreVote {
		kind = pb.MsgPreVoteResp
	}
	return &pb.Message{Type: &kind, From: new(uint64(it.From)), To: new(uint64(it.To)), Term: new(uint64(it.Term))}
}

// ballot has the grants of a candidate's latest round.
type ballot struct {
	kind pb.MessageType
	term uint64
	// all are the voters that agree. held are the grants of the unsure ones, which raft has not got.
	all  []uint64
	held []*pb.Message
}

// takeGrant gives raft the grant of a voter, which may be this replica. That of an unsure one waits for all others.
func (r *raftSide) takeGrant(m *pb.Message, isUnsure bool) {
	if !isUnsure {
		r.stepGrants(m)
	}
	b := &r.campaign.ballot
	if b.kind != m.GetType() || b.term != m.GetTerm() {
		if m.GetTerm() < b.term || (m.GetTerm() == b.term && b.kind == pb.MsgVoteResp) {
			return // its round is over
		}
		*b = ballot{kind: m.GetType(), term: m.GetTerm()}
	}
	if slices.Contains(b.all, m.GetFrom()) {
		return
	}

	b.all = append(b.all, m.GetFrom())
	if isUnsure {
		b.held = append(b.held, m)
	}
	conf := r.membership().Conf()
	lacks := func(id uint64) bool { return !slices.Contains(b.all, id) }
	if len(b.held) == 0 || slices.ContainsFunc(slices.Concat(conf.GetVoters(), conf.GetVotersOutgoing()), lacks) {
		return
	}

	held := b.held
	wasUnsure := func(id ident.ReplicaID) bool {
		return slices.ContainsFunc(held, func(m *pb.Message) bool { return m.GetFrom() == uint64(id) })
	}
	if b.kind == pb.MsgPreVoteResp || !r.membership().HasMajority(wasUnsure) || r.h.opt.OnUnsureMajority == nil {
		r.stepGrants(held...)
		return
	}
	r.h.opt.OnUnsureMajority(r.spec, func() {
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.stepGrants(held...) })
	})
}

func (r *raftCore) mustNotWin() bool { return r.state.Ended() || r.repair.AwaitsEntry() }

func (r *raftSide) stepGrants(grants ...*pb.Message) {
	if r.mustNotWin() {
		return
	}
	for _, m := range grants {
		_ = r.rn.Step(m) // an error means that the message no longer matters
	}
}
