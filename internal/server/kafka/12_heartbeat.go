package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/server/wire"
)

// Heartbeat: versions 0 to 4.
//
//	v3  static members
//	v4  flexible

func heartbeat(h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.HeartbeatRequest, reply replyFunc) {
	c, err := h.coordinator(r, req.Group)
	if err != nil {
		resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
		resp.ErrorCode = h.code(r.Key, err)
		reply(resp)
		return
	}
	c.Heartbeat(ctx, req, func(resp *kmsg.HeartbeatResponse) {
		h.counted(r.Key, resp.ErrorCode)
		reply(resp)
	})
}
