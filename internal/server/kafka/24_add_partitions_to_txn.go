package kafka

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/txn"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
	"chronik/internal/storage/txnmarker"
)

// AddPartitionsToTxn: versions 0 to 5.
//
//	v2  PRODUCER_FENCED in place of INVALID_PRODUCER_EPOCH
//	v3  flexible
//	v4  several transactions, which may only be verified. Kafka's brokers send this, clients do not
//	v5  TRANSACTION_ABORTABLE may come back
//
// Either all partitions are added or none. Clients with Produce 12 need no such request.

const addPartitionsOfBrokers = 4 // the first version with several transactions

func addPartitionsToTxn(
	h *txnRequests, ctx context.Context, r *wire.Request, req *kmsg.AddPartitionsToTxnRequest,
	reply replyFunc,
) {
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if req.Version < addPartitionsOfBrokers {
		if err := h.authorize(r, acl.TransactionalID, req.TransactionalID); err != nil {
			code := h.code(r.Key, err)
			resp.Topics = singleTransaction(answerPartitions(topicsOfClient(req), func(int, int) int16 { return code }))
			reply(resp)
			return
		}
		if h.dropLate(r, req.TransactionalID, req.ProducerID, req.ProducerEpoch) {
			reply(nil)
			return
		}
		t := kmsg.AddPartitionsToTxnRequestTransaction{
			TransactionalID: req.TransactionalID,
			ProducerID:      req.ProducerID,
			ProducerEpoch:   req.ProducerEpoch,
			Topics:          topicsOfClient(req),
		}
		h.addPartitions(ctx, r, &t, func(topics []kmsg.AddPartitionsToTxnResponseTransactionTopic) {
			resp.Topics = singleTransaction(topics)
			reply(resp)
		})
		return
	}
	if err := h.authorizeCluster(r); err != nil {
		resp.ErrorCode = h.code(r.Key, err)
		reply(resp)
		return
	}
	resp.Transactions = make([]kmsg.AddPartitionsToTxnResponseTransaction, len(req.Transactions))
	var pending atomic.Int64
	pending.Store(int64(len(req.Transactions)) + 1)
	done := func() {
		if pending.Add(-1) == 0 {
			reply(resp)
		}
	}
	for i := range req.Transactions {
		resp.Transactions[i].TransactionalID = req.Transactions[i].TransactionalID
		h.addPartitions(ctx, r, &req.Transactions[i], func(topics []kmsg.AddPartitionsToTxnResponseTransactionTopic) {
			resp.Transactions[i].Topics = topics
			done()
		})
	}
	done()
}

// topicsOfClient returns the topics of a version with one transaction.
func topicsOfClient(req *kmsg.AddPartitionsToTxnRequest) []kmsg.AddPartitionsToTxnRequestTransactionTopic {
	topics := make([]kmsg.AddPartitionsToTxnRequestTransactionTopic, len(req.Topics))
	for i := range req.Topics {
		topics[i] = kmsg.AddPartitionsToTxnRequestTransactionTopic(req.Topics[i])
	}
	return topics
}

// singleTransaction converts the answer for versions with one transaction.
func singleTransaction(
	topics []kmsg.AddPartitionsToTxnResponseTransactionTopic,
) []kmsg.AddPartitionsToTxnResponseTopic {
	out := make([]kmsg.AddPartitionsToTxnResponseTopic, len(topics))
	for i := range topics {
		out[i].Topic = topics[i].Topic
		for _, p := range topics[i].Partitions {
			out[i].Partitions = append(out[i].Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition(p))
		}
	}
	return out
}

// addPartitions adds the partitions of one transaction, or verifies that they were added.
func (h *txnRequests) addPartitions(
	ctx context.Context, r *wire.Request, t *kmsg.AddPartitionsToTxnRequestTransaction,
	reply func([]kmsg.AddPartitionsToTxnResponseTransactionTopic),
) {
	groups, refused := h.findGroups(r, t.Topics)
	answer := func(err error) {
		code := h.code(r.Key, fencing(err, r.Version))
		reply(answerPartitions(t.Topics, func(int, int) int16 { return code }))
	}
	if refused != nil {
		reply(answerPartitions(t.Topics, func(i, j int) int16 {
			if groups[i][j] == 0 {
				return refused[i]
			}
			return kerr.OperationNotAttempted.Code
		}))
		return
	}
	c, err := h.txnCoordinator(t.TransactionalID)
	e := txn.Enlist{
		TransactionalID: t.TransactionalID, ProducerID: t.ProducerID, Epoch: t.ProducerEpoch, Add: !t.VerifyOnly,
	}
	for _, gs := range groups {
		e.RaftGroups = append(e.RaftGroups, gs...)
	}
	if err != nil || len(e.RaftGroups) == 0 {
		answer(err)
		return
	}
	c.Enlist(ctx, e, func(_ txnmarker.TxnRef, err error) {
		if t.VerifyOnly && lookupError(err) == kerr.InvalidTxnState {
			err = kerr.TransactionAbortable
		}
		answer(err)
	})
}

// findGroups returns the Raft group of each partition, 0 for those that do not exist or that the client may not write.
// refused has the error codes of the topics; it is nil if there is no such partition. Brokers may write to all topics.
func (h *txnRequests) findGroups(
	r *wire.Request, topics []kmsg.AddPartitionsToTxnRequestTransactionTopic,
) (groups [][]ident.RaftGroupID, refused []int16) {
	img, all := h.cluster.Image(), true
	groups, refused = make([][]ident.RaftGroupID, len(topics)), make([]int16, len(topics))
	for i := range topics {
		groups[i] = make([]ident.RaftGroupID, len(topics[i].Partitions))
		if r.Version < addPartitionsOfBrokers {
			if _, err := h.topic(r, img, topics[i].Topic, metadata.TopicID{}, false); err != nil {
				refused[i], all = h.code(r.Key, err), false
				continue
			}
		}
		for j, n := range topics[i].Partitions {
			if mp := img.TopicPartition(topics[i].Topic, n); mp != nil {
				groups[i][j] = mp.RaftGroup
			} else {
				refused[i], all = h.code(r.Key, kerr.UnknownTopicOrPartition), false
			}
		}
	}
	if all {
		return groups, nil
	}
	return groups, refused
}

// answerPartitions returns an answer with the error code of each partition, by the positions of topic and partition.
func answerPartitions(
	topics []kmsg.AddPartitionsToTxnRequestTransactionTopic, code func(i, j int) int16,
) []kmsg.AddPartitionsToTxnResponseTransactionTopic {
	out := make([]kmsg.AddPartitionsToTxnResponseTransactionTopic, len(topics))
	for i := range topics {
		out[i].Topic = topics[i].Topic
		for j, n := range topics[i].Partitions {
			out[i].Partitions = append(out[i].Partitions,
				kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: n, ErrorCode: code(i, j)})
		}
	}
	return out
}
