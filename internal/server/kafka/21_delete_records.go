package kafka

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// DeleteRecords: versions 0 to 2. Each partition's leader moves its log start
// offset through the partition's own Raft group, so all replicas agree on it.
//
//	v2  flexible

// upToHighWatermark is the offset that deletes all readable records.
const upToHighWatermark = -1

func deleteRecords(
	h *offsetRequests, ctx context.Context, r *wire.Request, req *kmsg.DeleteRecordsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
	ctx, cancel := bounded(ctx, req.TimeoutMillis)
	defer cancel()
	img := h.cluster.Image()
	var work []func()
	resp.Topics = make([]kmsg.DeleteRecordsResponseTopic, len(req.Topics))
	for i := range req.Topics {
		rt, wt := &req.Topics[i], &resp.Topics[i]
		wt.Topic = rt.Topic
		wt.Partitions = make([]kmsg.DeleteRecordsResponseTopicPartition, len(rt.Partitions))
		t, err := h.topic(r, img, rt.Topic, metadata.TopicID{}, false)
		if err == nil {
			if set := h.settingsOf(t); set.Compact && !set.Delete {
				err = kerr.PolicyViolation // a compacted topic keeps the last record of each key
			}
		}
		if err == nil {
			err = protectSchemas(ctx, h.schemas, t.Name)
		}
		if err == nil && img.Fence.IsUnconfirmed() {
			err = errWaitsForOperator
		}
		for j := range rt.Partitions {
			rp, wp := &rt.Partitions[j], &wt.Partitions[j]
			wp.Partition = rp.Partition
			if err != nil {
				wp.ErrorCode, wp.LowWatermark = h.code(r.Key, err), -1
				continue
			}
			work = append(work, func() {
				low, err := h.deleteBefore(ctx, r, t, rp)
				wp.ErrorCode, wp.LowWatermark = h.code(r.Key, err), low
			})
		}
	}
	parallel(work, deleteParallel)
	return resp
}

// deleteParallel is the number of partitions of a request that wait for their Raft group at the same time.
const deleteParallel = 16

// deleteBefore moves a partition's log start and returns the new one.
func (h *offsetRequests) deleteBefore(
	ctx context.Context, r *wire.Request, t *metadata.Topic, req *kmsg.DeleteRecordsRequestTopicPartition,
) (int64, error) {
	_, p, err := h.leader(t, req.Partition)
	if err != nil {
		return -1, err
	}
	if t.Mirroring.Live() && !p.MirrorEnded() {
		defer waits(ctx)()
		low, err := h.mirrors.DeleteRecords(ctx, t, req.Partition, req.Offset)
		h.audit(r.Client(), recordsDeleted(t, req.Partition, max(low, req.Offset), err))
		return low, err
	}
	offset, high := req.Offset, p.HighWatermark()
	if offset == upToHighWatermark {
		offset = high
	}
	if offset < 0 || offset > high {
		return -1, kerr.OffsetOutOfRange
	}
	if t.Mirroring.CopiesBack() {
		defer waits(ctx)()
	}
	if offset > p.LogStartOffset() {
		err := p.SetLogStart(ctx, offset)
		h.audit(r.Client(), recordsDeleted(t, req.Partition, offset, err))
		if err != nil {
			return -1, err
		}
	}
	return p.LogStartOffset(), nil
}

// recordsDeleted describes the deletion of a partition's records for the audit log.
func recordsDeleted(t *metadata.Topic, partition int32, before int64, err error) change {
	c := change{
		api: kmsg.DeleteRecords, resource: audit.Topic, name: t.Name, err: err,
		text: fmt.Sprintf("delete the records of %s-%d before offset %d", t.Name, partition, before),
	}
	if strings.HasSuffix(t.Name, "-repartition") { // Kafka Streams trims these all the time
		c.text, c.frequent = "delete records of "+t.Name, true
	}
	return c
}
