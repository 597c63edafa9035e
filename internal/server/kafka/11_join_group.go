package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/coordinator/group"
	"chronik/internal/server/wire"
)

// JoinGroup: versions 0 to 9.
//
//	v1  rebalance timeout
//	v4  a new member is first given its id (MEMBER_ID_REQUIRED)
//	v5  static members
//	v6  flexible
//	v7  the protocol's type in the response
//	v8  the reason to join
//	v9  SkipAssignment for the leader
//
// The answer comes at the end of the rebalance, from the coordinator. The first member of a consumer group may
// wait before that, until its consumer group has left the source of a mirror.

func joinGroup(h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.JoinGroupRequest, reply replyFunc) {
	c, err := h.coordinator(r, req.Group)
	if err == nil && req.MemberID == "" {
		err = h.limits.admitMember(ctx, r, c, req.Group)
	}
	if err == nil && req.MemberID == "" && len(h.cluster.Image().Mirrors()) > 0 {
		r.GiveBack()
		done := waits(ctx)
		err = h.mirrors.AwaitArrival(ctx, req.Group, group.Subscribed(req), joinHold(req))
		done()
	}
	if err != nil {
		resp := req.ResponseKind().(*kmsg.JoinGroupResponse)
		resp.ErrorCode, resp.Generation, resp.MemberID = h.code(r.Key, err), -1, req.MemberID
		if req.Version < 7 {
			resp.Protocol = new(string) // null came with version 7
		}
		reply(resp)
		return
	}
	c.Join(ctx, req, r.ClientID, clientHost(r), func(resp *kmsg.JoinGroupResponse) {
		h.counted(r.Key, resp.ErrorCode)
		reply(resp)
	})
	r.GiveBack() // the coordinator has copied the fields that it keeps, and the answer may take a whole rebalance
}

// joinHold returns how long the answer is held for a mirror. Some clients give up after five refusals.
func joinHold(req *kmsg.JoinGroupRequest) time.Duration {
	const longest = 20 * time.Second
	if req.Version >= 1 && req.RebalanceTimeoutMillis > 0 { // clients wait a little longer than this for the answer
		return min(longest, time.Duration(req.RebalanceTimeoutMillis)*time.Millisecond/2)
	}
	return longest
}
