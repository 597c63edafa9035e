package group

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/coordinator/group/nextgen"
)

// Heartbeat answers a Heartbeat request.
func (c *liveGroups) Heartbeat(_ context.Context, req *kmsg.HeartbeatRequest, reply func(*kmsg.HeartbeatResponse)) {
	resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
	answer := func(code int16) {
		resp.ErrorCode = code
		reply(resp)
	}
	c.shard.Do(func() {
		if nextGen := c.nextGen[req.Group]; nextGen != nil {
			nextGen.heartbeat(req, answer)
			return
		}
		g, m, code := c.findMember(req.Group, req.MemberID, req.InstanceID, req.Generation)
		if code == 0 {
			g.restartSession(m, time.Now())
			if g.state == PreparingRebalance {
				code = errRebalance
			}
		}
		c.shard.Later(func() { answer(code) })
	})
}

// Leave answers a LeaveGroup request: one member, or from version 3 any number.
func (c *liveGroups) Leave(_ context.Context, req *kmsg.LeaveGroupRequest, reply func(*kmsg.LeaveGroupResponse)) {
	resp, leaving := req.ResponseKind().(*kmsg.LeaveGroupResponse), req.Members
	if req.Version < 3 {
		leaving = []kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	answer := func(codes []int16) {
		for i, code := range codes {
			m := kmsg.NewLeaveGroupResponseMember()
			m.MemberID, m.InstanceID, m.ErrorCode = leaving[i].MemberID, leaving[i].InstanceID, code
			if resp.Version < 3 || kerr.IsRetriable(kerr.ErrorForCode(code)) { // the coordinator has failed
				resp.ErrorCode, resp.Members = code, nil
				break
			}
			resp.Members = append(resp.Members, m)
		}
		reply(resp)
	}
	c.shard.Do(func() {
		var codes []int16
		switch nextGen := c.nextGen[req.Group]; {
		case req.Group == "":
			resp.ErrorCode = errInvalidGroup
		case c.refuse() != 0:
			resp.ErrorCode = c.refuse()
		case nextGen != nil && nextGen.kind != nextgen.Share && len(leaving) > 0:
			nextGen.leave(leaving, answer)
			return
		default:
			for _, l := range leaving {
				codes = append(codes, c.leave(req.Group, l.MemberID, l.InstanceID, reasonOf(l.Reason)))
			}
		}
		c.shard.Later(func() { answer(codes) })
	})
}

func (c *liveGroups) leave(group, id string, instance *string, clientReason string) int16 {
	g := c.groups[group]
	if g == nil {
		return errUnknownMember
	}
	if instance != nil && id == "" { // an administrator gives only the instance id
		id = g.statics[*instance]
	}
	if _, ok := g.pending[id]; ok {
		delete(g.pending, id)
		g.maybeCompleteJoin()
		return 0
	}
	m, code := g.member(id, instance)
	if code == 0 {
		g.removeMember(m, m.because("member left", clientReason))
	}
	return code
}

// removeMember removes a member and starts a rebalance of the others.
func (g *liveGroup) removeMember(m *member, why api.GroupEvent) {
	g.log.Info(why.Reason, logAttrs(g.id, why)...)
	g.answerJoin(m, joinError(m.id, errUnknownMember))
	g.answerSync(m, syncResult{code: errUnknownMember})
	g.remove(m)
	g.prepareRebalance(why)
}
