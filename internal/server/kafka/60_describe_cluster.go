package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/server/wire"
)

// DescribeCluster: versions 0 to 2.
//
//	v1  brokers or controllers: clients can reach brokers only
//	v2  also brokers that cannot be reached ("fenced"), if the client asks for them

// Types of endpoints.
const (
	brokerEndpoints     = 1
	controllerEndpoints = 2
)

func describeCluster(
	h *clusterRequests, _ context.Context, conn *connState, r *wire.Request, req *kmsg.DescribeClusterRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	img := h.cluster.Image()
	resp.ClusterID = img.ClusterID
	resp.ControllerID = h.controllerFor(r.Client(), img)
	resp.EndpointType = brokerEndpoints
	if err := checkEndpoints(req); err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
		return resp
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = h.ofCluster(r.Client())
	}
	h.sendAwayIfCutOff(conn, r, false)
	named := namedBrokers(img, h.named)
	if req.IncludeFencedBrokers {
		named = img.JoinedBrokers()
	}
	for _, b := range named {
		if e, ok := endpointOf(r.Client(), b); ok {
			resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{
				NodeID: e.node, Host: e.host, Port: e.port, Rack: e.rack,
				IsFenced: req.IncludeFencedBrokers && !h.named(b.Node),
			})
		}
	}
	return resp
}

// checkEndpoints returns why the request cannot be answered, or nil.
func checkEndpoints(req *kmsg.DescribeClusterRequest) error {
	switch {
	case req.Version < 1 || req.EndpointType == brokerEndpoints:
		return nil
	case req.EndpointType == controllerEndpoints:
		return failf(kerr.MismatchedEndpointType, "this is a broker; clients reach no controllers")
	default:
		return failf(kerr.UnsupportedEndpointType, "unknown endpoint type %d", req.EndpointType)
	}
}
