package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// EndTxn: versions 0 to 5.
//
//	v2  PRODUCER_FENCED in place of INVALID_PRODUCER_EPOCH
//	v3  flexible
//	v4  TRANSACTION_ABORTABLE may come back: it does not
//	v5  the response has the producer id and the epoch of the client's next transaction (KIP-890 part 2)

const endTxnNewEpoch = 5 // the first version after which the client has a new epoch

func endTxn(h *txnRequests, ctx context.Context, r *wire.Request, req *kmsg.EndTxnRequest, reply replyFunc) {
	err := h.authorize(r, acl.TransactionalID, req.TransactionalID)
	if err == nil && req.Version < endTxnNewEpoch &&
		h.dropLate(r, req.TransactionalID, req.ProducerID, req.ProducerEpoch) {
		reply(nil)
		return
	}
	var c TxnCoordinator
	if err == nil {
		c, err = h.txnCoordinator(req.TransactionalID)
	}
	if err != nil {
		resp := req.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ProducerID, resp.ProducerEpoch = -1, -1
		resp.ErrorCode = h.code(r.Key, err)
		reply(resp)
		return
	}
	c.End(ctx, req, func(resp *kmsg.EndTxnResponse) {
		h.counted(r.Key, resp.ErrorCode)
		reply(resp)
	})
}
