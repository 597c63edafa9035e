package kafka

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/server/wire"
)

// DescribeConfigs: versions 0 to 4.
//
//	v0  IsDefault in place of the source
//	v1  sources and synonyms
//	v3  types and documentation
//	v4  flexible
//
// Topics have the settings of topicconfig.Table, groups those of groupconfig.Table. A node's settings are shown under
// Kafka's names where there is one; they are read only, except the throttles that clients have set
// (topicconfig.NodeTable). Without a node's id, the response has the settings for the whole cluster, which can be
// altered. Each described value can be written back (configs_unchanged.go).

func describeConfigs(
	h *configRequests, _ context.Context, r *wire.Request, req *kmsg.DescribeConfigsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	img := h.cluster.Image()
	for i := range req.Resources {
		rr := &req.Resources[i]
		wr := kmsg.DescribeConfigsResponseResource{ResourceType: rr.ResourceType, ResourceName: rr.ResourceName}
		var all []shownConfig
		err := cmp.Or(r.Fits(resp.Resources), h.authorizeConfigs(r, rr.ResourceType, rr.ResourceName))
		if err == nil {
			all, err = h.shownConfigs(r.Client(), img, rr.ResourceType, rr.ResourceName)
		}
		if err != nil {
			wr.ErrorCode, wr.ErrorMessage = h.code(r.Key, err), message(err)
		}
		wr.Configs = make([]kmsg.DescribeConfigsResponseResourceConfig, 0, len(all))
		for j := range all {
			if len(rr.ConfigNames) == 0 || slices.Contains(rr.ConfigNames, all[j].name) {
				wr.Configs = append(wr.Configs, all[j].answer(req))
			}
		}
		resp.Resources = append(resp.Resources, wr)
	}
	return resp
}

func (c *shownConfig) answer(req *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	source := c.values[0].source
	wc := kmsg.DescribeConfigsResponseResourceConfig{
		Name: c.name, Value: &c.value, Source: source, ReadOnly: c.readOnly, ConfigType: c.typ,
		IsDefault: source == kmsg.ConfigSourceDefaultConfig,
	}
	if req.IncludeDocumentation && c.doc != "" {
		wc.Documentation = &c.doc
	}
	wc.ConfigSynonyms = []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{}
	if req.IncludeSynonyms {
		for i := range c.values {
			s := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			s.Name, s.Value, s.Source = c.values[i].name, &c.values[i].value, c.values[i].source
			wc.ConfigSynonyms = append(wc.ConfigSynonyms, s)
		}
	}
	return wc
}
