package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// IncrementalAlterConfigs: versions 0 and 1. Only the settings in the request change. If a group's dead-letter topic is
// unfit afterwards, the field baseapi.DetailTag has the reason.
//
//	v1  flexible

func incrementalAlterConfigs(
	h *configRequests, ctx context.Context, r *wire.Request, req *kmsg.IncrementalAlterConfigsRequest,
) kmsg.Response {
	all := make([]alteration, len(req.Resources))
	for i := range req.Resources {
		rr := &req.Resources[i]
		all[i] = alteration{typ: rr.ResourceType, name: rr.ResourceName}
		for j := range rr.Configs {
			all[i].ops = append(all[i].ops, metadata.ConfigAlterOp{
				Name: rr.Configs[j].Name, Op: metadata.ConfigOp(rr.Configs[j].Op), Value: rr.Configs[j].Value,
			})
		}
	}
	h.dropUnchanged(r.Client(), all)
	h.alterSecurity(ctx, r.Client(), all, req.ValidateOnly)
	h.alter(ctx, r, all, req.ValidateOnly)
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	for i := range all {
		wr := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: all[i].typ, ResourceName: all[i].name}
		wr.ErrorCode, wr.ErrorMessage = h.code(r.Key, all[i].err), textOf(all[i].err)
		if all[i].typ == kmsg.ConfigResourceTypeGroupConfig && all[i].err == nil && !req.ValidateOnly {
			if problem := h.queues.Unfit(all[i].name); problem != "" {
				wr.UnknownTags.Set(baseapi.DetailTag, []byte(problem))
			}
		}
		resp.Resources = append(resp.Resources, wr)
	}
	return resp
}
