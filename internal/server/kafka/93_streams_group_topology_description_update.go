package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// StreamsGroupTopologyDescriptionUpdate: version 0. It carries the drawing of a topology, which Kafka stores only with
// a plugin. The answer is that of a Kafka without one. Members send the request only if a heartbeat asks for it, and
// none does.

func streamsGroupTopologyDescriptionUpdate(
	h *groupRequests, _ context.Context, r *wire.Request, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse)
	err := cmp.Or(h.authorize(r, acl.Group, req.Group),
		failf(kerr.UnsupportedVersion, "the cluster does not store descriptions of topologies"))
	resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
	return resp
}
