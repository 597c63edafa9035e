package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/coordinator/txn"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
	"chronik/internal/storage/txnmarker"
)

// AddOffsetsToTxn: versions 0 to 4.
//
//	v2  PRODUCER_FENCED in place of INVALID_PRODUCER_EPOCH
//	v3  flexible
//	v4  TRANSACTION_ABORTABLE may come back: it does not
//
// It adds the shard of a consumer group. Clients with TxnOffsetCommit 5 need no such request.

func addOffsetsToTxn(
	h *txnRequests, ctx context.Context, r *wire.Request, req *kmsg.AddOffsetsToTxnRequest, reply replyFunc,
) {
	answer := func(_ txnmarker.TxnRef, err error) {
		resp := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
		resp.ErrorCode = h.code(r.Key, fencing(err, req.Version))
		reply(resp)
	}
	err := h.authorize(r, acl.TransactionalID, req.TransactionalID)
	if err == nil {
		err = h.authorize(r, acl.Group, req.Group)
	}
	if err != nil {
		answer(txnmarker.TxnRef{}, err)
		return
	}
	if h.dropLate(r, req.TransactionalID, req.ProducerID, req.ProducerEpoch) {
		reply(nil)
		return
	}
	c, err := h.txnCoordinator(req.TransactionalID)
	if err != nil {
		answer(txnmarker.TxnRef{}, err)
		return
	}
	// The client asks for the consumer group's coordinator only later, and perhaps it is the first to need one.
	shards, err := h.groupShards(ctx)
	shard := shardOf(shards, req.Group)
	switch {
	case err != nil:
		answer(txnmarker.TxnRef{}, err)
	case shard == nil:
		answer(txnmarker.TxnRef{}, kerr.CoordinatorNotAvailable)
	default:
		c.Enlist(ctx, txn.Enlist{
			TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, Epoch: req.ProducerEpoch,
			RaftGroups: []ident.RaftGroupID{shard.RaftGroup}, Add: true,
		}, answer)
	}
}
