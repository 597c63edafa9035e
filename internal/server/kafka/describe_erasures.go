package kafka

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// DescribeErasures: version 0. It is Chronik's own, and package kafkaext declares it.
//
// A mirror asks for the erasures of its topics. The fingerprints let it test a guess of a key, so it needs Read.

// erasuresBytes is the size from which a response takes no further erasure. The next request gets the rest.
const erasuresBytes = 1 << 20

func describeErasures(
	h *topicRequests, _ context.Context, r *wire.Request, req *kafkaext.DescribeErasuresRequest,
) kmsg.Response {
	img, resp := h.cluster.Image(), req.ResponseKind().(*kafkaext.DescribeErasuresResponse)
	if img.Erasures == nil {
		return resp
	}
	asked := map[metadata.TopicID]bool{}
	for _, name := range req.Topics {
		if t := img.Topic(name); t != nil && h.sees(r.Client(), acl.Read, acl.Topic, name) {
			asked[t.ID] = true
		}
	}

	size := 0
	slices.Sort(req.Known)
	for _, e := range img.Erasures.All() {
		if _, known := slices.BinarySearch(req.Known, e.FirstID()); known || size >= erasuresBytes {
			continue
		}
		shown := e.RenewedFor(func(t *metadata.ErasedTopic) metadata.TopicID {
			if asked[t.ID] {
				return t.ID
			}
			return metadata.TopicID{}
		})
		if shown != nil {
			shown.Nodes = nil
			b, _ := json.Marshal(shown) // the metadata stores it like this
			resp.Erasures, size = append(resp.Erasures, b), size+len(b)
		}
	}
	return resp
}
