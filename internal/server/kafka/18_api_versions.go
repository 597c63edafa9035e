package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/server/wire"
)

// ApiVersions: versions 0 to 5.
//
//	v0  librdkafka and kafka-python probe with it
//	v3  flexible request (the response header never is); name and version of the
//	    client; features
//	v4  the same; a feature's least version may be 0
//	v5  the cluster and the node to which the client wants to connect (KIP-1242)
//
// wire answers a version above these with a v0 body, error 35 and this key's range.

func apiVersions(
	h *connectionRequests, _ context.Context, conn *connState, r *wire.Request, req *kmsg.ApiVersionsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	if req.Version >= 3 && (!softwareName(req.ClientSoftwareName) || !softwareName(req.ClientSoftwareVersion)) {
		resp.ErrorCode = h.code(r.Key, failf(kerr.InvalidRequest, "the client's software name or version is not one"))
		return resp
	}
	if req.Version >= 5 {
		if err := h.checkPeer(req); err != nil {
			resp.ErrorCode = h.code(r.Key, err)
			return resp
		}
	}
	conn.asksListedNodes = asksListedNodes(req.ClientSoftwareName)
	resp.ApiKeys = make([]kmsg.ApiVersionsResponseApiKey, 0, len(apis))
	for i := range apis {
		a := kmsg.ApiVersionsResponseApiKey{ApiKey: apis[i].key.Int16(), MaxVersion: apis[i].newest}
		resp.ApiKeys = append(resp.ApiKeys, a)
	}
	announceFeatures(resp)
	return resp
}

// checkPeer returns an error if the client expects another cluster or node at this address. The
// client then asks its first brokers for the nodes again.
func (h *connectionRequests) checkPeer(req *kmsg.ApiVersionsRequest) error {
	if (req.ClusterID == nil) != (req.NodeID == -1) {
		return failf(kerr.InvalidRequest, "a cluster without a node, or a node without a cluster")
	}
	cluster := h.cluster.Image().ClusterID // empty before a new node knows its cluster
	if req.ClusterID == nil || cluster == "" || (*req.ClusterID == cluster && req.NodeID == int32(h.cluster.Self())) {
		return nil
	}
	return failf(kerr.RebootstrapRequired, "this is another cluster or node")
}

// softwareName reports whether s is a valid name of a client's software (KIP-511):
// letters and digits, with dots and dashes between them.
func softwareName(s string) bool {
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c >= '0' && c <= '9', c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z':
		case (c == '-' || c == '.') && i > 0 && i < len(s)-1:
		default:
			return false
		}
	}
	return s != ""
}
