package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// UnregisterBroker: version 0. It removes a node from the cluster for good. Kafka does so at once, and partitions keep
// replicas that no longer exist. Here the node's replicas must have moved to other nodes before.

func unregisterBroker(
	h *clusterRequests, ctx context.Context, r *wire.Request, req *kmsg.UnregisterBrokerRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	node := ident.NodeID(req.BrokerID)
	err := h.authorizeCluster(r)
	if err == nil && h.cluster.Image().Broker(node) == nil {
		err = failf(kerr.BrokerIDNotRegistered, "node %d is not in the cluster", node)
	}
	if err == nil {
		retire := &metadata.RetireBroker{Node: node, Forever: true}
		_, err = h.execute(ctx, r.Client(), retire, func(signed metadata.Command) (any, error) {
			return nil, h.others.RemoveNode(ctx, signed, node)
		})
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
	}
	return resp
}
