package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
)

// OffsetForLeaderEpoch: versions 0 to 4.
//
//	v1  the epoch that was found, in addition to its end
//	v2  CurrentLeaderEpoch
//	v3  ReplicaID; followers here do not use Kafka's protocol, so all clients are consumers
//	v4  flexible

func offsetForLeaderEpoch(
	h *offsetRequests, ctx context.Context, r *wire.Request, req *kmsg.OffsetForLeaderEpochRequest,
) kmsg.Response {
	img := h.cluster.Image()
	var all, ofSources []*partition.EpochEnd
	confirm := confirmations{ctx: ctx, by: time.Now().Add(confirmTimeout)}
	for i := range req.Topics {
		rt := &req.Topics[i]
		t, err := h.topic(r, img, rt.Topic, metadata.TopicID{}, false)
		for j := range rt.Partitions {
			e := &partition.EpochEnd{Asked: rt.Partitions[j].LeaderEpoch, Err: err}
			if err == nil && !h.epochEnd(t, &rt.Partitions[j], e, &confirm) {
				ofSources = append(ofSources, e)
			}
			all = append(all, e)
		}
	}
	confirm.run()
	if len(ofSources) > 0 {
		done := waits(ctx)
		h.mirrors.EpochEnds(ctx, ofSources)
		done()
	}
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	for i := range req.Topics {
		wt := kmsg.OffsetForLeaderEpochResponseTopic{Topic: req.Topics[i].Topic}
		for _, rp := range req.Topics[i].Partitions {
			wp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			wp.Partition, wp.LeaderEpoch, wp.EndOffset = rp.Partition, all[0].Epoch, all[0].End
			if err := all[0].Err; err != nil {
				wp.ErrorCode, wp.LeaderEpoch, wp.EndOffset = h.code(r.Key, err), -1, -1
			}
			wt.Partitions, all = append(wt.Partitions, wp), all[1:]
		}
		resp.Topics = append(resp.Topics, wt)
	}
	return resp
}

// epochEnd answers for one partition. It returns false if the source of a mirror has the answer (rule M8).
func (h *offsetRequests) epochEnd(
	t *metadata.Topic, req *kmsg.OffsetForLeaderEpochRequestTopicPartition, e *partition.EpochEnd, c *confirmations,
) bool {
	mp, p, err := h.leader(t, req.Partition)
	if err == nil {
		err = checkEpoch(p, req.CurrentLeaderEpoch)
	}
	if err != nil {
		e.Err = err
		return true
	}
	if mp.FirstTerm != 0 && isMirrored(t, p) && e.Asked >= max(p.LastEpoch(), 0) {
		e.RaftGroup = mp.RaftGroup
		return false
	}
	e.Epoch, e.End = p.EpochEndOffset(e.Asked)
	if _, current := p.Leader(); e.Asked == current {
		c.add(p, e)
	}
	return true
}

// confirmations are the answers about a leader's own epoch, which ends with the log. They need a ReadIndex (rule R5).
type confirmations struct {
	ctx  context.Context
	by   time.Time
	work []func()
}

// maxConfirmations is the number of ReadIndex calls that a request has under way.
const maxConfirmations = 64

func (c *confirmations) add(p Partition, e *partition.EpochEnd) {
	c.work = append(c.work, func() {
		ctx, cancel := context.WithDeadline(c.ctx, c.by)
		defer cancel()
		if p.ReadIndex(ctx) != nil {
			e.Err = kerr.NotLeaderForPartition // all clients ask again after this error
			return
		}
		e.Epoch, e.End = p.EpochEndOffset(e.Asked)
	})
}

func (c *confirmations) run() {
	defer waits(c.ctx)()
	parallel(c.work, maxConfirmations)
}
