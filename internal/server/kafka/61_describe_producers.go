package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// DescribeProducers: version 0. Every replica answers, with the idempotent producers that it remembers. The epoch of
// the coordinator is unknown to a partition: it is -1. A partition that the request names again is answered once,
// because it may have many producers.

func describeProducers(
	h *txnRequests, _ context.Context, r *wire.Request, req *kmsg.DescribeProducersRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	img := h.cluster.Image()
	var texts partitionTexts
	seen := map[ident.RaftGroupID]bool{}
	for i := range req.Topics {
		rt := &req.Topics[i]
		wt := kmsg.DescribeProducersResponseTopic{Topic: rt.Topic}
		wt.Partitions = make([]kmsg.DescribeProducersResponseTopicPartition, 0, len(rt.Partitions))
		t, err := h.topic(r, img, rt.Topic, metadata.TopicID{}, false)
		for _, n := range rt.Partitions {
			var mp *metadata.Partition
			perr := err
			if err == nil {
				mp, perr = findPartition(t, n)
			}
			if perr == nil && seen[mp.RaftGroup] {
				continue
			}
			wp := kmsg.DescribeProducersResponseTopicPartition{Partition: n}
			if perr != nil {
				wp.ErrorCode, wp.ErrorMessage = h.code(r.Key, perr), texts.of(perr)
			} else if p := h.cluster.Partition(mp.RaftGroup); p == nil {
				wp.ErrorCode = h.code(r.Key, kerr.NotLeaderForPartition)
			} else {
				seen[mp.RaftGroup] = true
				wp.ActiveProducers = h.producersOf(p)
			}
			wt.Partitions = append(wt.Partitions, wp)
		}
		resp.Topics = append(resp.Topics, wt)
	}
	return resp
}

// producersOf returns the producers of a partition. Their times are dates of this node, because the partition's own
// time stands still while it has no leader.
func (h *txnRequests) producersOf(p Partition) []kmsg.DescribeProducersResponseTopicPartitionActiveProducer {
	now := h.wall()
	known := p.Producers()
	active := make([]kmsg.DescribeProducersResponseTopicPartitionActiveProducer, len(known))
	for i, k := range known {
		active[i] = kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
			ProducerID:            k.ID,
			ProducerEpoch:         int32(k.Epoch),
			LastSequence:          k.LastSequence,
			LastTimestamp:         now.Add(-k.Idle).UnixMilli(),
			CoordinatorEpoch:      -1,
			CurrentTxnStartOffset: k.FirstOffset,
		}
	}
	return active
}
