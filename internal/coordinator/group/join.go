package group

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxRebalance bounds the rebalance timeout of a member. Clients send the longest time
// that they work between two polls, which may be hours. Old clients send 24 days.
const maxRebalance = 24 * time.Hour

// joinResult is an answer to JoinGroup before it is encoded for the request's version.
type joinResult struct {
	code         int16
	generation   int32
	protocolType string
	protocol     string
	leader       string
	member       string
	skip         bool
	members      []kmsg.JoinGroupResponseMember
}

func joinError(member string, code int16) joinResult {
	return joinResult{code: code, generation: -1, member: member}
}

// Join answers a JoinGroup request of the classic protocol, at the end of the
// rebalance in which the member takes part. The metadata bytes are passed on unchanged.
// Join keeps no part of req after it returns. ctx ends with its connection.
func (c *liveGroups) Join(
	ctx context.Context, req *kmsg.JoinGroupRequest, clientID, clientHost string, reply func(*kmsg.JoinGroupResponse),
) {
	version, group := req.Version, req.Group
	var stopWatching func() bool
	answer := func(res joinResult) {
		stopWatching()
		resp := &kmsg.JoinGroupResponse{
			Version: version, ErrorCode: res.code, Generation: res.generation, LeaderID: res.leader,
			MemberID: res.member, SkipAssignment: res.skip, Members: res.members,
		}
		if res.code == 0 || version < 7 {
			resp.Protocol = &res.protocol
		}
		if res.code == 0 {
			resp.ProtocolType = &res.protocolType
		}
		reply(resp)
	}
	c.shard.Do(func() {
		stopWatching = context.AfterFunc(ctx, func() { c.dropJoins(group, ctx.Done()) })
		if code := c.join(req, clientID, clientHost, ctx.Done(), answer); code != 0 {
			c.shard.Later(func() { answer(joinError(req.MemberID, code)) })
		}
	})
}

// dropJoins ends the waiting joins of a connection that has closed. A waiting join keeps its member alive, so each
// restart of a client would add a member until the rebalance ends. A member of the last generation may still have
// partitions, so it gets a session in which to come back.
func (c *liveGroups) dropJoins(group string, connection <-chan struct{}) {
	c.shard.Do(func() {
		g := c.groups[group]
		if g == nil {
			return
		}
		for _, m := range g.inOrder() {
			switch {
			case m.join == nil || m.connection != connection:
			case m.isNew:
				g.removeMember(m, m.because("member's connection closed while it joined", ""))
			default:
				g.answerJoin(m, joinError(m.id, errRebalance))
				g.restartSession(m, time.Now())
			}
		}
	})
}

// join handles a request. It returns the code of a refusal, or 0 if answer is or will be called.
func (c *liveGroups) join(
	req *kmsg.JoinGroupRequest, clientID, clientHost string, connection <-chan struct{}, answer func(joinResult),
) int16 {
	session := time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	switch code := c.refuse(); {
	case req.Group == "" || len(req.Group) > maxString:
		return errInvalidGroup
	case code != 0:
		return code
	case session < c.settings().Groups.Classic.MinSession || session > c.settings().Groups.Classic.MaxSession:
		return errInvalidSession
	}
	n := &member{
		id: req.MemberID, instance: req.InstanceID, clientID: clientID, clientHost: clientHost, session: session,
		rebalance: session, protocolType: req.ProtocolType, protocols: copyProtocols(req.Protocols), join: answer,
		joinReason: reasonOf(req.Reason), connection: connection,
	}
	if req.Version >= 1 && req.RebalanceTimeoutMillis >= 0 {
		// Old clients ask for 24 days. Unlike a session timeout, this is not refused.
		n.rebalance = min(time.Duration(req.RebalanceTimeoutMillis)*time.Millisecond, maxRebalance)
	}
	g := c.groups[req.Group]
	switch nextGen := c.nextGen[req.Group]; {
	case nextGen != nil:
		return nextGen.join(n, req.Version)
	case c.sm.group(req.Group).isShare():
		return errInconsistentProtocol
	case g == nil && req.MemberID != "":
		return errUnknownMember
	case g == nil:
		g = c.openEmpty(req.Group)
	}
	self := n.id
	if self == "" && n.instance != nil {
		self = g.statics[*n.instance] // it replaces the member that had this instance id
	}
	if !n.encodable() || !g.supports(n.protocolType, n.protocols, self) {
		c.forgetIfIdle(g)
		return errInconsistentProtocol
	}
	if g.members[self] == nil && len(g.members) >= c.settings().Groups.Classic.MaxSize {
		return errMaxSize
	}
	if req.MemberID == "" {
		return c.joinNew(g, n, req)
	}
	return g.rejoin(n)
}

// copyProtocols copies the protocols of a request, because its bytes belong to the connection.
func copyProtocols(ps []kmsg.JoinGroupRequestProtocol) []protocol {
	out := make([]protocol, len(ps))
	for i, p := range ps {
		out[i] = protocol{p.Name, append([]byte(nil), p.Metadata...)}
	}
	return out
}

// joinNew handles a client that has no member id yet.
func (c *liveGroups) joinNew(g *liveGroup, n *member, req *kmsg.JoinGroupRequest) int16 {
	if n.instance != nil {
		n.id = newMemberID(*n.instance)
		if old := g.members[g.statics[*n.instance]]; old != nil {
			g.replaceStatic(old, n, req.Version)
			return 0
		}
	} else {
		n.id = newMemberID(n.clientID)
	}
	if req.Version >= 4 && n.instance == nil {
		until := time.Now().Add(n.session)
		c.expectPending(g, n.id, until)
		c.shard.Later(func() { n.join(joinError(n.id, errMemberIDRequired)) })
		return 0
	}
	g.addMember(n)
	return 0
}

// rejoin handles a client with a member id.
func (g *liveGroup) rejoin(n *member) int16 {
	if _, ok := g.pending[n.id]; ok {
		delete(g.pending, n.id)
		g.addMember(n)
		return 0
	}
	m, code := g.member(n.id, n.instance)
	if code != 0 {
		return code
	}
	g.restartSession(m, time.Now())
	same := m.sameProtocols(n.protocols)
	switch g.state {
	case CompletingRebalance:
		if same { // its answer was lost
			g.answerNow(m, n.join, m.id == g.leader)
			return 0
		}
	case Stable:
		if same && m.id != g.leader { // the leader joins again to ask for a new assignment
			g.answerNow(m, n.join, false)
			return 0
		}
	case PreparingRebalance:
	default:
		return errUnknownMember
	}
	g.answerJoin(m, joinError(m.id, errRebalance)) // the member asked twice, so it no longer waits for the first answer
	if len(g.members) == 1 {
		g.protocolType = n.protocolType
	}
	m.protocols, m.protocolType, m.join = n.protocols, n.protocolType, n.join
	m.connection = n.connection
	m.session = n.session
	m.rebalance = n.rebalance
	m.clientID = n.clientID
	m.clientHost = n.clientHost
	g.restartSession(m, time.Now())
	g.prepareRebalance(m.because("member joined again", n.joinReason))
	return 0
}

// addMember adds a new member and starts a rebalance.
func (g *liveGroup) addMember(n *member) {
	if len(g.members) == 0 {
		g.protocolType = n.protocolType
	}
	n.isNew = true
	g.add(n)
	g.grew = true
	g.restartSession(n, time.Now())
	g.prepareRebalance(n.because("member joined", n.joinReason))
}

// replaceStatic lets a static member that restarted continue in the place of its former
// member id (KIP-345). There is no rebalance if the consumer group is stable and keeps its
// protocol, and if the member subscribes to the same topics as before.
func (g *liveGroup) replaceStatic(old, n *member, version int16) {
	g.answerJoin(old, joinError(old.id, errFenced))
	g.answerSync(old, syncResult{code: errFenced})
	g.remove(old)
	if len(g.members) == 0 {
		g.protocolType = n.protocolType
	}
	n.assignment, n.synced, n.order, n.isNew = old.assignment, old.synced, old.order, old.isNew
	g.put(n)
	before := g.leader
	if before == old.id {
		g.leader = n.id
	}
	g.restartSession(n, time.Now())
	if g.state != Stable || !g.keepsAssignment(old, n) {
		g.prepareRebalance(n.because("static member came back", n.joinReason))
		return
	}
	g.log.Info("static member came back", "group", g.id, "generation", g.generation, "member", n.id)
	g.storeReturn(n, before, version)
}

// keepsAssignment reports whether the assignment stays valid when n takes the place of old.
func (g *liveGroup) keepsAssignment(old, n *member) bool {
	if n.protocolType != old.protocolType || g.chooseProtocol() != g.protocol {
		return false
	}
	return g.protocolType != consumerProtocol || sameTopics(old.metadata(g.protocol), n.metadata(g.protocol))
}

// storeReturn replicates the new id of a static member and then answers its JoinGroup. leader is
// the group's leader before the return. If a rebalance begins in the meantime, the member takes part in it.
func (g *liveGroup) storeReturn(n *member, leader string, version int16) {
	generation := g.generation
	g.propose(encodePutGroup(g.nowMs(), g.replicated(nil)), func(err error) {
		g.shard.Do(func() {
			switch {
			case g.members[n.id] != n:
				g.answerJoin(n, joinError(n.id, errUnknownMember))
			case g.state != Stable || g.generation != generation: // the rebalance answers it
			case err != nil:
				g.answerJoin(n, joinError(n.id, codeOf(err)))
			default:
				g.answerJoin(n, g.returnAnswer(n, leader, version))
			}
		})
	})
}

// returnAnswer returns the answer to a static member that came back without a rebalance. The
// assignment stays valid, so a leader must not compute another one. From version 9 on
// SkipAssignment asks for that. Before it, the leader gets its former id as the leader's.
func (g *liveGroup) returnAnswer(n *member, leader string, version int16) joinResult {
	leads := n.id == g.leader && version >= 9
	res := g.joinAnswer(n, leads)
	res.skip = leads
	if version < 9 {
		res.leader = leader
	}
	return res
}

// joinAnswer returns the answer to a member of the current generation.
func (g *liveGroup) joinAnswer(m *member, leads bool) joinResult {
	res := joinResult{
		generation: g.generation, protocolType: g.protocolType, protocol: g.protocol, leader: g.leader, member: m.id,
	}
	if leads {
		for _, o := range g.inOrder() {
			r := kmsg.NewJoinGroupResponseMember()
			r.MemberID, r.InstanceID, r.ProtocolMetadata = o.id, o.instance, o.metadata(g.protocol)
			res.members = append(res.members, r)
		}
	}
	return res
}

// answerNow answers a join without a rebalance.
func (g *liveGroup) answerNow(m *member, join func(joinResult), leads bool) {
	res := g.joinAnswer(m, leads)
	g.shard.Later(func() { join(res) })
}

// answerJoin answers the member if it waits in JoinGroup.
func (g *liveGroup) answerJoin(m *member, res joinResult) {
	if join := m.join; join != nil {
		m.join = nil
		g.shard.Later(func() { join(res) })
	}
}
