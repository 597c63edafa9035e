package broker

import (
	"context"
	"errors"
	"strings"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/demotion"
	"chronik/internal/cluster/gossip"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// peerHandler is the session as its transport sees it.
type peerHandler struct{ s *session }

var _ transport.Handler = peerHandler{}

// Hello implements transport.Handler.
func (h peerHandler) Hello() []byte {
	b, err := h.s.member.Hello().Encode()
	if err != nil {
		h.s.log.Error("hello not encoded", "err", err)
	}
	return b
}

// AcceptHello implements transport.Handler.
func (h peerHandler) AcceptHello(b []byte) (transport.PeerInfo, error) {
	return h.s.member.AcceptHello(b)
}

// Refused implements transport.Handler.
func (h peerHandler) Refused(node ident.NodeID, reason transport.Refusal) {
	h.s.member.Refused(node, reason)
}

// Frame implements transport.Handler.
func (h peerHandler) Frame(from transport.PeerInfo, class transport.Class, frame []byte) {
	h.s.judge.Saw(from.Node, class, len(frame))
	var err error
	switch {
	case raftgroup.IsFrame(frame):
		err = h.s.host.HandleFrame(from, frame)
	case gossip.IsFrame(frame):
		err = h.s.gossip.Frame(from, frame)
	case demotion.IsFrame(frame):
		err = h.s.judge.Frame(from.Node, frame)
	default:
		err = h.s.txns.Frame(from.Node, frame)
	}
	if err != nil {
		h.s.log.Warn("dropped frame", "peer", int32(from.Node), "bytes", len(frame), "err", err)
	}
}

// Call implements transport.Handler.
func (h peerHandler) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	if strings.HasPrefix(method, snapshot.MethodPrefix) {
		answer, err := h.s.server.Handle(ctx, method, req)
		h.s.meter.CountSnapshot(from.Node, len(req), len(answer))
		return answer, err
	}
	return h.s.methods.Call(ctx, from, method, req)
}

// makeMethods collects the methods that the session answers. Those of package snapshot are not among them, because it
// uses the memory of its answers again.
func (s *session) makeMethods() {
	m := s.self.Methods
	s.controller.AddMethods(m.Methods)
	s.member.AddMethods(m.Methods)
	methodSpeedUp.Handle(m, s.speedUp)
	s.clock.AddMethods(m)
	s.judge.AddMethods(m)
	s.upgrades().AddMethods(m)
	s.clients.AddMethods(m)
	s.accessLease.AddMethods(m)
	s.backup.AddMethods(m)
	s.space.AddMethods(m.Methods)
	s.observe.AddMethods(m)
	s.history.AddMethods(m)
	s.diagnostics().AddMethods(m)
	s.meter.AddMethods(m)
	s.validator.AddMethods(m)
	s.complaints.AddMethods(m)
	s.lag.AddMethods(m)
	s.shareLink.AddMethods(m)
	s.shareView.AddMethods(m)
	s.letters.AddMethods(m)
	s.schemas.AddMethods(m)
	s.mirrors.AddMethods(m)
	s.clones.AddMethods(m)
	s.tiers.AddMethods(m)
	s.upkeep.AddMethods(m)
	s.producerLimit.AddMethods(m)
	s.repairs.AddMethods(m)
	methodKafka.Handle(m, s.serveAsked)
	s.methods = m.Methods
}

// Sent implements transport.Recycler.
func (h peerHandler) Sent(method string, resp []byte) {
	if strings.HasPrefix(method, snapshot.MethodPrefix) {
		h.s.server.Sent(method, resp)
	}
}

// PeerUp implements transport.Handler.
func (h peerHandler) PeerUp(p transport.PeerInfo) {
	s := h.s
	s.controller.PeerUp(p.Node)
	s.host.PeerUp(p)
	s.member.PeerUp(p.Node)
	s.clock.CompareSoon()
	s.gossip.Greet(p.Node)
	s.changed.Notify()
}

// PeerDown implements transport.Handler.
func (h peerHandler) PeerDown(node ident.NodeID) {
	s := h.s
	s.member.PeerDown(node)
	s.controller.PeerDown(node)
	s.txns.Lost(node)
	s.host.PeerDown(node)
	s.gossip.LagChanged()
	s.changed.Notify()
}

// Events of the host.

// LeaderChanged implements raftgroup.Events.
func (s *session) LeaderChanged(
	group ident.RaftGroupID, _ ident.ReplicaID, leader ident.NodeID, term ident.Term, isMe bool,
) {
	s.gossip.LeaderChanged(group, leader, term, isMe)
}

// Quarantined implements raftgroup.Events.
func (s *session) Quarantined(group ident.RaftGroupID, replica ident.ReplicaID, err error) {
	if !errors.Is(err, raftgroup.ErrMissedCompaction) {
		s.b.quarantines.Inc()
	}
	s.served.remove(group, replica)
	s.changed.Notify()
}

// ReplacementNeeded implements raftgroup.Events.
func (s *session) ReplacementNeeded(group ident.RaftGroupID, replica ident.ReplicaID, why string) {
	s.controller.RequestReplacement(s.life, group, replica, why)
}

// MembersChanged implements raftgroup.Events.
func (s *session) MembersChanged(group ident.RaftGroupID, members []raftgroup.Member) {
	s.member.MembersChanged(group, members)
	s.controller.GroupChanged(group)
}

// Saw implements raftgroup.Events.
func (s *session) Saw(_ ident.NodeID, dirID ident.DirectoryID, lsn uint64) {
	s.memory.Witness.Saw(dirID, lsn)
}

// Fatal implements raftgroup.Events.
func (s *session) Fatal(err error) {
	s.endWith(&hint.Error{
		Msg: "the raftlog failed and the node must stop", Err: err,
		Hint: "see the disk; what was acknowledged is on the other nodes, and on this one up to the last success",
	})
}
