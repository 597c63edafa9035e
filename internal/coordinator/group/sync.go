package group

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// syncResult is an answer to SyncGroup before it is encoded for the request's version.
type syncResult struct {
	code         int16
	protocolType string
	protocol     string
	assignment   []byte
}

// Sync answers a SyncGroup request once the leader's assignment is replicated.
// Sync keeps no part of req after it returns.
func (c *liveGroups) Sync(_ context.Context, req *kmsg.SyncGroupRequest, reply func(*kmsg.SyncGroupResponse)) {
	version := req.Version
	answer := func(res syncResult) {
		resp := &kmsg.SyncGroupResponse{Version: version, ErrorCode: res.code, MemberAssignment: res.assignment}
		if resp.MemberAssignment == nil {
			resp.MemberAssignment = []byte{}
		}
		if res.code == 0 {
			resp.ProtocolType, resp.Protocol = &res.protocolType, &res.protocol
		}
		reply(resp)
	}
	c.shard.Do(func() {
		if code := c.sync(req, answer); code != 0 {
			c.shard.Later(func() { answer(syncResult{code: code}) })
		}
	})
}

func (c *liveGroups) sync(req *kmsg.SyncGroupRequest, answer func(syncResult)) int16 {
	if nextGen := c.nextGen[req.Group]; nextGen != nil {
		nextGen.sync(req, answer)
		return 0
	}
	g, m, code := c.findMember(req.Group, req.MemberID, req.InstanceID, req.Generation)
	switch {
	case code != 0:
		return code
	case req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil), req.ProtocolType != nil &&
		*req.ProtocolType != g.protocolType, req.Protocol != nil && *req.Protocol != g.protocol:
		return errInconsistentProtocol
	}
	g.restartSession(m, time.Now())
	switch g.state {
	case Stable:
		m.synced = true
		res := g.syncAnswer(m)
		c.shard.Later(func() { answer(res) })
	case CompletingRebalance:
		// the member asked twice, so it no longer waits for the first answer
		g.answerSync(m, syncResult{code: errRebalance})
		m.sync, m.synced = answer, true
		if m.id == g.leader && !g.storing {
			g.storeAssignment(req.GroupAssignment)
		}
	default:
		return errRebalance
	}
	return 0
}

func (g *liveGroup) syncAnswer(m *member) syncResult {
	return syncResult{protocolType: g.protocolType, protocol: g.protocol, assignment: m.assignment}
}

// storeAssignment replicates the generation with its assignments. Members are
// answered after it is applied, so that the next coordinator knows their assignments.
func (g *liveGroup) storeAssignment(given []kmsg.SyncGroupRequestGroupAssignment) {
	assignments := make(map[string][]byte, len(given))
	for _, a := range given {
		assignments[a.MemberID] = append([]byte(nil), a.MemberAssignment...)
	}
	g.storing = true
	generation := g.generation
	g.propose(encodePutGroup(g.nowMs(), g.replicated(assignments)), func(err error) {
		g.shard.Do(func() {
			if g.state != CompletingRebalance || g.generation != generation || !g.storing {
				return // another rebalance has begun and has answered the members
			}
			g.storing = false
			if err != nil {
				for _, m := range g.members {
					g.answerSync(m, syncResult{code: codeOf(err)})
				}
				g.prepareRebalance(because("the assignment could not be stored"))
				return
			}
			g.stabilize(assignments)
		})
	})
}

func (g *liveGroup) stabilize(assignments map[string][]byte) {
	g.state = Stable
	now := time.Now()
	for _, m := range g.members {
		m.assignment = assignments[m.id]
		if m.sync != nil {
			g.restartSession(m, now)
			g.answerSync(m, g.syncAnswer(m))
		}
	}
	g.log.Info("group is stable", "group", g.id, "generation", g.generation, "members", len(g.members))
}

// syncTimeout removes the members that have not asked for their assignment in time.
func (g *liveGroup) syncTimeout() {
	var late *member
	for _, m := range g.inOrder() {
		if !m.synced {
			g.log.Info("member did not sync in time", "group", g.id, "member", m.id)
			g.remove(m)
			late = m
		}
	}
	if late != nil {
		g.prepareRebalance(late.because("member did not sync in time", ""))
	}
}

// answerSync answers the member if it waits in SyncGroup.
func (g *liveGroup) answerSync(m *member, res syncResult) {
	if sync := m.sync; sync != nil {
		m.sync = nil
		g.shard.Later(func() { sync(res) })
	}
}
