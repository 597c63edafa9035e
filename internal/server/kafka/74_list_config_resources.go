package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// ListConfigResources: versions 0 and 1. It lists the topics, the nodes, and the groups with settings of their own.
// Metrics of clients have no settings here, so none are listed.
//
//	v0  metrics of clients only
//	v1  the types of resources; without any, all

// configResources are the types of resources that have settings.
var configResources = []int8{
	int8(kmsg.ConfigResourceTypeTopic), int8(kmsg.ConfigResourceTypeBroker), int8(kmsg.ConfigResourceTypeBrokerLogger),
	int8(kmsg.ConfigResourceTypeGroupConfig),
}

func listConfigResources(
	h *configRequests, _ context.Context, r *wire.Request, req *kmsg.ListConfigResourcesRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListConfigResourcesResponse)
	resp.ConfigResources = []kmsg.ListConfigResourcesResponseConfigResource{}
	if err := h.authorizeCluster(r); err != nil || req.Version == 0 {
		resp.ErrorCode = h.code(r.Key, err)
		return resp
	}
	types := slices.Compact(slices.Sorted(slices.Values(req.ResourceTypes)))
	if len(types) == 0 {
		types = configResources
	}
	img := h.cluster.Image()
	for _, typ := range types {
		names, err := h.resourcesOf(r.Client(), img, kmsg.ConfigResourceType(typ))
		if err != nil {
			resp.ErrorCode, resp.ConfigResources = h.code(r.Key, err), resp.ConfigResources[:0]
			break
		}
		for _, name := range names {
			resp.ConfigResources = append(resp.ConfigResources,
				kmsg.ListConfigResourcesResponseConfigResource{Name: name, Type: typ})
		}
	}
	return resp
}

// resourcesOf returns the names of the resources of a type that the client may see.
func (h *configRequests) resourcesOf(
	c *acl.Client, img *metadata.Image, typ kmsg.ConfigResourceType,
) (names []string, err error) {
	switch typ {
	case kmsg.ConfigResourceTypeTopic:
		for t := range img.Topics() {
			if h.sees(c, acl.Describe, acl.Topic, t.Name) {
				names = append(names, t.Name)
			}
		}
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger:
		for _, b := range img.Brokers() {
			names = append(names, b.Node.String())
		}
	case kmsg.ConfigResourceTypeGroupConfig:
		for id := range img.ConfiguredGroups() {
			if h.sees(c, acl.Describe, acl.Cluster, acl.ClusterName) || h.sees(c, acl.Describe, acl.Group, id) {
				names = append(names, id) // the same permissions as for ListGroups
			}
		}
	case kmsg.ConfigResourceTypeClientMetrics:
	default:
		err = kerr.UnsupportedVersion
	}
	return names, err
}
