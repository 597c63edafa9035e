package kafka

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// DeleteGroups: versions 0 to 3.
//
//	v2  flexible
//	v3  error messages: there is nothing to add to the codes

func deleteGroups(
	h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.DeleteGroupsRequest, reply replyFunc,
) {
	resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
	resp.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(req.Groups))
	var pending atomic.Int64 // 1 for the request itself and 1 for each group in progress
	pending.Store(1)
	done := func() {
		if pending.Add(-1) == 0 {
			reply(resp)
		}
	}
	for i, id := range req.Groups {
		wg := &resp.Groups[i]
		wg.Group = id
		c, err := h.deleter(r, id)
		if err != nil {
			wg.ErrorCode = h.code(r.Key, err)
			continue
		}
		pending.Add(1)
		c.Delete(ctx, id, func(code int16) {
			wg.ErrorCode = h.counted(r.Key, code)
			h.audit(r.Client(), change{
				api: kmsg.DeleteGroups, resource: audit.Group, name: id, text: "delete group " + id,
				err: kerr.ErrorForCode(code),
			})
			if code == 0 {
				h.tellMirrors(id, func(string) bool { return true })
			}
			done()
		})
	}
	done()
}
