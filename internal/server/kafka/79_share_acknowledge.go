package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/server/wire"
)

// ShareAcknowledge: versions 0 to 2.
//
//	v2   renewals with IsRenewAck, and AcquisitionLockTimeoutMillis (KIP-1222)
//
// The acknowledgements of a partition are valid together, or none of them counts. See share_request.go.

func shareAcknowledge(
	h *shareRequests, ctx context.Context, r *wire.Request, req *kmsg.ShareAcknowledgeRequest, reply replyFunc,
) {
	resp := req.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
	q, err := h.beginAcknowledge(ctx, r, req)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
		reply(resp)
		return
	}
	resp.AcquisitionLockTimeoutMillis = int32(q.settings.LockDuration.Milliseconds())
	go func() {
		for _, e := range q.finish() {
			resp.NodeEndpoints = append(resp.NodeEndpoints,
				kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: e.node, Host: e.host, Port: e.port, Rack: e.rack})
		}
		for i := range q.answers {
			a := &q.answers[i]
			if !a.named {
				continue
			}
			if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != a.topic {
				resp.Topics = append(resp.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: a.topic})
			}
			p := kmsg.ShareAcknowledgeResponseTopicPartition{
				Partition: a.partition, ErrorCode: h.code(r.Key, a.ackErr), ErrorMessage: message(a.ackErr),
			}
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = a.leader, a.epoch
			t := &resp.Topics[len(resp.Topics)-1]
			t.Partitions = append(t.Partitions, p)
		}
		reply(resp)
	}()
}

func (h *shareRequests) beginAcknowledge(
	ctx context.Context, r *wire.Request, req *kmsg.ShareAcknowledgeRequest,
) (*shareRequest, error) {
	of, err := h.member(r, req.GroupID, req.MemberID)
	if err != nil {
		return nil, err
	}
	if req.ShareSessionEpoch == openEpoch {
		return nil, failf(kerr.InvalidShareSessionEpoch, "only ShareFetch opens a share session")
	}
	var named []shareNamed
	for i := range req.Topics {
		t := &req.Topics[i]
		named = slices.Grow(named, len(t.Partitions))
		for j := range t.Partitions {
			n := shareNamed{shareKey: shareKey{t.TopicID, t.Partitions[j].Partition}, renews: req.IsRenewAck}
			for _, b := range t.Partitions[j].AcknowledgementBatches {
				n.add(b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
			named = append(named, n)
		}
	}
	return h.begin(ctx, r, of, req.ShareSessionEpoch, named, 0)
}
