package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// InitProducerId: versions 0 to 5.
//
//	v2  flexible
//	v3  the producer's own id and epoch: without a transactional id it gets a new id all the same
//	v4  PRODUCER_FENCED in place of INVALID_PRODUCER_EPOCH
//	v5  TRANSACTION_ABORTABLE may come back: it does not

// producerIDTimeout limits how long a producer waits for a new id.
const producerIDTimeout = 10 * time.Second

// initIdempotent answers all but the valid requests with a transactional id. For these it returns nil.
func initIdempotent(
	h *txnRequests, ctx context.Context, conn *connState, r *wire.Request, req *kmsg.InitProducerIDRequest,
) *kmsg.InitProducerIDResponse {
	err := h.mayInit(r, req.TransactionalID)
	switch {
	case err != nil:
		return h.noProducerID(req, err)
	case (req.ProducerID < 0) != (req.ProducerEpoch < 0):
		return h.noProducerID(req, failf(kerr.InvalidRequest, "an id without an epoch, or an epoch without an id"))
	case req.TransactionalID != nil:
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, producerIDTimeout)
	defer cancel()
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch, err = h.newProducer(ctx)
	resp.ErrorCode = h.code(r.Key, err)
	h.sendAwayIfCutOff(conn, r, false)
	return resp
}

// initProducerID sends the response of initIdempotent, or else asks the coordinator of the transactional id.
func initProducerID(
	h *txnRequests, ctx context.Context, r *wire.Request, req *kmsg.InitProducerIDRequest,
	answered *kmsg.InitProducerIDResponse, reply replyFunc,
) {
	if answered != nil {
		reply(answered)
		return
	}

	ctx, cancel := context.WithTimeout(ctx, producerIDTimeout) // until the id is there; only then is the answer put off
	defer cancel()
	c, err := h.txnCoordinator(*req.TransactionalID)
	if err == nil {
		err = h.limits.admitTxnID(ctx, r, c, *req.TransactionalID)
	}
	if err != nil {
		reply(h.noProducerID(req, err))
		return
	}
	c.Init(ctx, req, func(resp *kmsg.InitProducerIDResponse) {
		h.counted(r.Key, resp.ErrorCode)
		if r.ClientID == commandLineID {
			h.audit(r.Client(), producerFenced(*req.TransactionalID, resp.ErrorCode))
		}
		reply(resp)
	})
}

// noProducerID returns the response with an error.
func (h *txnRequests) noProducerID(req *kmsg.InitProducerIDRequest, err error) *kmsg.InitProducerIDResponse {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch, resp.ErrorCode = -1, -1, h.code(req.Key(), err)
	return resp
}

// producerFenced describes the request of a command for the audit log. 'chronik txn abort' sends it.
func producerFenced(id string, code int16) change {
	c := change{
		api: kmsg.InitProducerID, resource: audit.TransactionalID, name: id,
		text: "fence the producer of " + id + ", and abort its open transaction",
	}
	if code != kerr.ConcurrentTransactions.Code { // with that code, the end is decided but not applied everywhere
		c.err = kerr.ErrorForCode(code)
	}
	return c
}

// mayInit checks the permission to get a producer id. A client that may write to any topic may also do so as an
// idempotent producer.
func (h *txnRequests) mayInit(r *wire.Request, transactionalID *string) error {
	if transactionalID != nil {
		return h.authorize(r, acl.TransactionalID, *transactionalID)
	}
	if h.hasAny(r.Client(), acl.Write, acl.Topic) {
		return nil
	}
	return h.authorizeCluster(r)
}

// newProducer returns the id and the epoch of a producer without a transactional id.
func (h *txnRequests) newProducer(ctx context.Context) (id int64, epoch int16, err error) {
	resume := waits(ctx)
	id, err = h.producerIDs.NextProducerID(ctx)
	resume()
	if err == nil {
		return id, 0, nil
	}
	if k := lookupError(err); k != nil && k.Retriable {
		err = kerr.CoordinatorLoadInProgress // old Java producers try again after this code only
	}
	return -1, -1, err
}
