package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/txn"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
	"chronik/internal/storage/txnmarker"
)

// TxnOffsetCommit: versions 0 to 5.
//
//	v2  leader epochs; COORDINATOR_LOAD_IN_PROGRESS
//	v3  flexible; the member and its generation
//	v4  TRANSACTION_ABORTABLE
//	v5  the consumer group joins the client's transaction by itself (KIP-890 part 2)

// Versions of TxnOffsetCommit.
const (
	txnCommitKnowsLoading   = 2
	txnCommitKnowsAbortable = 4
	txnCommitJoinsByItself  = 5
)

func txnOffsetCommit(
	h *txnRequests, ctx context.Context, r *wire.Request, req *kmsg.TxnOffsetCommitRequest, reply replyFunc,
) {
	var c Coordinator
	err := h.authorize(r, acl.TransactionalID, req.TransactionalID)
	if err == nil {
		c, err = h.coordinator(r, req.Group)
	}
	if err == nil && req.Generation < 0 {
		err = h.limits.admitGroup(ctx, r, c, req.Group, r.Size)
	}
	if err == nil && req.Version < txnCommitJoinsByItself &&
		h.dropLate(r, req.TransactionalID, req.ProducerID, req.ProducerEpoch) {
		reply(nil)
		return
	}
	known, refused := req, make([][]kmsg.TxnOffsetCommitResponseTopicPartition, len(req.Topics))
	if err == nil {
		known, refused = h.existingOffsets(r, req)
	}
	answer := func(code func(topic, partition int) int16) {
		resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
		resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, len(req.Topics))
		for i := range known.Topics {
			t := &resp.Topics[i]
			t.Topic, t.Partitions = req.Topics[i].Topic, refused[i]
			for j, p := range known.Topics[i].Partitions {
				t.Partitions = append(t.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{
					Partition: p.Partition, ErrorCode: txnCommitCode(code(i, j), req.Version),
				})
			}
			for _, p := range t.Partitions {
				h.counted(r.Key, p.ErrorCode)
			}
		}
		reply(resp)
	}
	if !slices.ContainsFunc(known.Topics,
		func(t kmsg.TxnOffsetCommitRequestTopic) bool { return len(t.Partitions) > 0 }) {
		answer(nil)
		return
	}
	var t txnmarker.TxnRef
	if err == nil {
		t, err = h.txnOfOffsets(ctx, c, req)
	}
	if err != nil {
		code := kerr.UnknownServerError.Code
		if k := lookupError(err); k != nil {
			code = k.Code
		}
		answer(func(int, int) int16 { return code })
		return
	}
	c.TxnCommit(ctx, known, t, func(resp *kmsg.TxnOffsetCommitResponse) {
		answer(func(i, j int) int16 {
			return commitCode(h.cluster.Image(), resp.Topics[i].Topic, resp.Topics[i].Partitions[j].ErrorCode)
		})
	})
}

// existingOffsets returns the request without the partitions that do not exist or that the client may not read, and the
// answers for those by topic.
func (h *txnRequests) existingOffsets(
	r *wire.Request, req *kmsg.TxnOffsetCommitRequest,
) (*kmsg.TxnOffsetCommitRequest, [][]kmsg.TxnOffsetCommitResponseTopicPartition) {
	img := h.cluster.Image()
	known, refused := *req, make([][]kmsg.TxnOffsetCommitResponseTopicPartition, len(req.Topics))
	known.Topics = slices.Clone(req.Topics)
	for i := range known.Topics {
		t := &known.Topics[i]
		mt, err := h.topic(r, img, t.Topic, metadata.TopicID{}, false)
		if err == nil {
			err = commitRefusal(img, t.Topic)
		}
		all := t.Partitions
		t.Partitions = nil
		for _, p := range all {
			perr := err
			if err == nil {
				_, perr = findPartition(mt, p.Partition)
			}
			if k := lookupError(perr); k != nil {
				refused[i] = append(refused[i],
					kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: k.Code})
				continue
			}
			t.Partitions = append(t.Partitions, p)
		}
	}
	return &known, refused
}

// txnOfOffsets returns the TxnRef of the client's transaction. The coordinator of the consumer group knows it after the
// first commit. Before that, the coordinator of the transaction gives it. Meanwhile the connection's next requests
// wait.
func (h *txnRequests) txnOfOffsets(
	ctx context.Context, c Coordinator, req *kmsg.TxnOffsetCommitRequest,
) (txnmarker.TxnRef, error) {
	if t, ok := c.TxnRef(req.ProducerID, req.ProducerEpoch); ok {
		return t, nil
	}
	t, err := h.txns.Enlist(ctx, txn.Enlist{
		TransactionalID: req.TransactionalID,
		ProducerID:      req.ProducerID,
		Epoch:           req.ProducerEpoch,
		RaftGroups:      []ident.RaftGroupID{shardOf(h.cluster.Image().Coordinators, req.Group).RaftGroup},
		Add:             req.Version >= txnCommitJoinsByItself,
	})
	switch lookupError(err) {
	case kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.ConcurrentTransactions:
		// the others would make the client look for another coordinator of its consumer group
		err = kerr.CoordinatorLoadInProgress
	}
	return t, err
}

// txnCommitCode returns the code that a version of the request has for an error, as Kafka's coordinator of consumer
// groups answers it.
func txnCommitCode(code, version int16) int16 {
	switch code {
	case kerr.ProducerFenced.Code:
		return kerr.InvalidProducerEpoch.Code
	case kerr.InvalidTxnState.Code:
		if version >= txnCommitKnowsAbortable {
			return kerr.TransactionAbortable.Code
		}
	case kerr.CoordinatorLoadInProgress.Code:
		if version < txnCommitKnowsLoading {
			return kerr.CoordinatorNotAvailable.Code
		}
	}
	return code
}
