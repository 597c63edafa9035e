package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// AlterConfigs: versions 0 to 2. A topic or group gets exactly the settings of the
// request; all others go back to their default. The ACL mode, the superusers and revoked certificates stay.
//
//	v2  flexible

func alterConfigs(
	h *configRequests, ctx context.Context, r *wire.Request, req *kmsg.AlterConfigsRequest,
) kmsg.Response {
	all := make([]alteration, len(req.Resources))
	for i := range req.Resources {
		rr := &req.Resources[i]
		all[i] = alteration{typ: rr.ResourceType, name: rr.ResourceName, replace: true}
		for j := range rr.Configs {
			all[i].ops = append(all[i].ops, metadata.ConfigAlterOp{
				Name: rr.Configs[j].Name, Op: metadata.OpSet, Value: rr.Configs[j].Value,
			})
		}
	}
	h.dropUnchanged(r.Client(), all)
	h.alter(ctx, r, all, req.ValidateOnly)
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	for i := range all {
		wr := kmsg.AlterConfigsResponseResource{ResourceType: all[i].typ, ResourceName: all[i].name}
		wr.ErrorCode, wr.ErrorMessage = h.code(r.Key, all[i].err), textOf(all[i].err)
		resp.Resources = append(resp.Resources, wr)
	}
	return resp
}
