package txn

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// refuseEnd calls fail with the error for an EndTxn that apply has refused. The lock is not held.
//
// Flink repeats the last commit of its checkpoint at each start. It continues after PRODUCER_FENCED, and stops after
// INVALID_PRODUCER_ID_MAPPING. So a transaction that a failover or a restore has lost must get the second code, and one
// whose records are here the first (rule T24).
func (c *Coordinator) refuseEnd(ctx context.Context, req *kmsg.EndTxnRequest, res result, fail func(error)) {
	p := Producer{req.ProducerID, req.ProducerEpoch}
	isFenced := errors.Is(res.err, kerr.ProducerFenced)
	// moveTo has used up the epochs of the producers in the state of another cluster.
	isUnknown := errors.Is(res.err, kerr.InvalidProducerIDMapping) || (isFenced && res.txn.Producer.Epoch == usedUp)

	switch {
	case !req.Commit:
		fail(res.err)
	case isUnknown && !c.opt.OwnsProducerID(p.ID):
		go func() { fail(c.judgeForeign(ctx, req.TransactionalID, p)) }()
	case isFenced && p.Epoch > res.txn.Producer.Epoch: // the disks were put back to a time before this epoch
		fail(kerr.InvalidProducerIDMapping)
	default:
		fail(res.err)
	}
}

// judgeForeign returns the error for the commit of another cluster's producer.
func (c *Coordinator) judgeForeign(ctx context.Context, id string, p Producer) error {
	committed, err := c.opt.HasCommitted(ctx, p)
	log := c.log.With("id", id, "producer_id", p.ID, "epoch", p.Epoch)
	switch {
	case err != nil:
		log.Debug("it is not known yet whether the transaction of another cluster's producer is here", "err", err)
		return kerr.CoordinatorLoadInProgress
	case committed:
		log.Info("fenced the commit of another cluster's producer; its committed records are here")
		return kerr.ProducerFenced
	}
	log.Warn("refused the commit of another cluster's producer; its transaction is missing or aborted here, so " +
		"start the application from an older checkpoint")
	return kerr.InvalidProducerIDMapping
}
