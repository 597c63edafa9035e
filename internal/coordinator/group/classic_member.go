package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/coordinator/group/nextgen"
)

// This file serves the classic members of a next-generation group. The coordinator assigns their partitions, so none of
// them leads, and none waits for the others. REBALANCE_IN_PROGRESS asks one of them to take its next step with
// JoinGroup.

// join handles JoinGroup. It returns the code of a refusal, or 0 if n.join is or will be called.
func (g *nextGenGroup) join(n *member, version int16) int16 {
	if g.kind != nextgen.Consumer || n.protocolType != consumerProtocol || len(n.protocols) == 0 {
		return errInconsistentProtocol
	}
	m := n.asNextGen(catalog{g.c.cluster.Image()})
	if m == nil || !n.encodable() || len(n.id) > maxString {
		return errInconsistentProtocol
	}
	asked := n.id
	m.Classic.New = asked == ""
	if m.Classic.New {
		m.ID = newMemberID(n.clientID)
		if m.Instance != "" {
			m.ID = newMemberID(m.Instance)
		}
	}
	if m.Classic.New && m.Instance == "" && version >= 4 {
		g.c.shard.Later(func() { n.join(joinError(m.ID, errMemberIDRequired)) })
		return 0
	}
	owned := nextgen.Partitions(m.Revoking)
	slices.SortFunc(owned, nextgen.Compare)
	r := &nextgen.Request{
		Op: nextgen.Join, Member: m.ID, Instance: m.Instance, Rack: m.Rack, Client: m.Client,
		RebalanceMs: m.RebalanceMs, Topics: m.Topics, Owned: owned, Classic: m.Classic,
	}
	g.submit(&waiting{Request: r, clientReason: n.joinReason, reply: func(_ *nextgen.Group, a nextgen.Answer) {
		res := joinError(asked, codeOfAnswer(a))
		if a.Err == nil {
			res = joinResult{
				generation: a.Member.Epoch, protocolType: consumerProtocol, protocol: n.protocols[0].name, member: m.ID,
			}
			g.ask(m.ID, time.Now()) // for SyncGroup
		}
		g.c.shard.Later(func() { n.join(res) })
	}})
	return 0
}

func codeOfAnswer(a nextgen.Answer) int16 {
	if a.Err == nil {
		return 0
	}
	return a.Err.Code
}

// ask notes since when a classic member has to take a step; zero: it has taken it.
func (g *nextGenGroup) ask(member string, since time.Time) {
	if s := g.sessions[member]; s != nil {
		s.askedSince = since
	}
}

func classicRequest(op nextgen.Op, id string, instance *string, generation int32) *nextgen.Request {
	r := &nextgen.Request{Op: op, Member: id, Epoch: generation}
	if instance != nil {
		r.Instance = *instance
	}
	return r
}

// sync handles SyncGroup. It keeps no bytes of req.
func (g *nextGenGroup) sync(req *kmsg.SyncGroupRequest, answer func(syncResult)) {
	r := classicRequest(nextgen.Verify, req.MemberID, req.InstanceID, req.Generation)
	protocolType, name := req.ProtocolType, req.Protocol
	g.submit(&waiting{Request: r, reply: func(_ *nextgen.Group, a nextgen.Answer) {
		res := syncResult{code: codeOfAnswer(a)}
		if a.Err == nil {
			res = syncResult{0, consumerProtocol, a.Member.Classic.Protocols[0].Name, g.assignmentOf(a.Member)}
			known := func(p nextgen.Protocol) bool { return p.Name == *name }
			if name != nil {
				res.protocol = *name // that of the classic group, if it has joined before the change
			}
			if (protocolType != nil && *protocolType != consumerProtocol) ||
				(name != nil && !slices.ContainsFunc(a.Member.Classic.Protocols, known)) {
				res = syncResult{code: errInconsistentProtocol}
			}
			g.ask(r.Member, time.Time{})
		}
		g.c.shard.Later(func() { answer(res) })
	}})
}

// heartbeat handles Heartbeat.
func (g *nextGenGroup) heartbeat(req *kmsg.HeartbeatRequest, answer func(code int16)) {
	r := classicRequest(nextgen.Verify, req.MemberID, req.InstanceID, req.Generation)
	g.submit(&waiting{Request: r, reply: func(now *nextgen.Group, a nextgen.Answer) {
		code := codeOfAnswer(a)
		if code == 0 && now.MustRejoin(a.Member) {
			code = errRebalance
			if s := g.sessions[r.Member]; s != nil && s.askedSince.IsZero() {
				s.askedSince = time.Now()
			}
		}
		g.c.shard.Later(func() { answer(code) })
	}})
}

// leave handles LeaveGroup for members of both protocols. done gets the code for each of them.
func (g *nextGenGroup) leave(all []kmsg.LeaveGroupRequestMember, done func(codes []int16)) {
	codes, open := make([]int16, len(all)), len(all)
	for i, l := range all {
		r := classicRequest(nextgen.Leave, l.MemberID, l.InstanceID, 0)
		why := reasonOf(l.Reason)
		g.enqueue(&waiting{Request: r, clientReason: why, reply: func(_ *nextgen.Group, a nextgen.Answer) {
			codes[i] = codeOfAnswer(a)
			open--
			if open == 0 {
				g.c.shard.Later(func() { done(codes) })
			}
		}})
	}
	g.advance()
}
