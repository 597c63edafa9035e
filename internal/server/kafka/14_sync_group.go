package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/server/wire"
)

// SyncGroup: versions 0 to 5.
//
//	v3  static members
//	v4  flexible
//	v5  the protocol and its type, which must be the group's

func syncGroup(h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.SyncGroupRequest, reply replyFunc) {
	c, err := h.coordinator(r, req.Group)
	if err != nil {
		resp := req.ResponseKind().(*kmsg.SyncGroupResponse)
		resp.ErrorCode, resp.MemberAssignment = h.code(r.Key, err), []byte{}
		reply(resp)
		return
	}
	c.Sync(ctx, req, func(resp *kmsg.SyncGroupResponse) {
		h.counted(r.Key, resp.ErrorCode)
		reply(resp)
	})
	r.GiveBack() // the coordinator has copied the fields that it keeps, and the answer may take a whole rebalance
}
