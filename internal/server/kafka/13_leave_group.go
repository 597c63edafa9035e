package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/server/wire"
)

// LeaveGroup: versions 0 to 5.
//
//	v3  several members; static ones by their instance
//	v4  flexible
//	v5  the reason to leave

func leaveGroup(h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.LeaveGroupRequest, reply replyFunc) {
	c, err := h.coordinator(r, req.Group)
	if err != nil {
		resp := req.ResponseKind().(*kmsg.LeaveGroupResponse)
		resp.ErrorCode = h.code(r.Key, err)
		reply(resp)
		return
	}
	c.Leave(ctx, req, func(resp *kmsg.LeaveGroupResponse) {
		h.counted(r.Key, resp.ErrorCode)
		reply(resp)
	})
}
