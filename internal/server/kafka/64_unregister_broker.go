package kafka

import (
	"context"
	"fmt"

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
	var retire metadata.Command
	if err == nil {
		retire, err = h.signed(r.Client(), &metadata.RetireBroker{Node: node, Forever: true})
	}
	if err == nil {
		err = h.cluster.RemoveNode(ctx, retire, node)
	}
	if err == nil {
		h.audit.Changed(r.Client(), fmt.Sprintf("remove node %d", node))
	} else {
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
	}
	return resp
}
