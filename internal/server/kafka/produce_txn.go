package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/coordinator/txn"
	"chronik/internal/storage/txnmarker"
)

// txnBatch is a checked batch of a transaction, on its way to its partition.
type txnBatch struct {
	checkedBatch
	rules writeRules
	slot  produceSlot
}

// Versions of Produce.
const (
	knowsAbortable = 11 // the first one with TRANSACTION_ABORTABLE
	joinsByItself  = 12 // the first one with which a partition joins the transaction without AddPartitionsToTxn
)

// addToTxn puts a batch aside until appendTxn.
func (c *produce) addToTxn(b txnBatch) error {
	if c.req.TransactionID == nil {
		return failf(kerr.TransactionalIDAuthorizationFailed,
			"the request has records of a transaction, but no transactional id")
	}
	if len(c.inTxn) > 0 && (b.ProducerID() != c.inTxn[0].ProducerID() ||
		b.ProducerEpoch() != c.inTxn[0].ProducerEpoch()) {
		return failf(kerr.InvalidProducerIDMapping, "the request has records of several producers")
	}
	b.opt.AnySequence = c.req.Version < joinsByItself
	c.inTxn = append(c.inTxn, b)
	return nil
}

// appendTxn hands the batches of the transaction to their partitions. Each needs the transaction's TxnRef, which a
// partition knows after its first batch.
func (c *produce) appendTxn() {
	var without []ident.RaftGroupID
	for i := range c.inTxn {
		b, known := &c.inTxn[i], false
		if b.opt.TxnRef, known = b.p.TxnRef(b.ProducerID(), b.ProducerEpoch()); !known {
			without = append(without, b.mp.RaftGroup)
		}
	}
	var t txnmarker.TxnRef
	var err error
	if len(without) > 0 {
		t, err = c.enlist(without)
	}
	for i := range c.inTxn {
		b := &c.inTxn[i]
		if b.opt.TxnRef.IsZero() {
			b.opt.TxnRef = t
		}
		if b.opt.TxnRef.IsZero() {
			b.p.Refused(b.Bytes())
			c.fail(b.slot, err)
			continue
		}
		c.append(&b.checkedBatch, &b.rules, b.slot)
	}
}

// enlist gets the TxnRef for partitions from the coordinator. Meanwhile the connection's next requests wait, so that
// batches keep their order. A V1 client has added the partitions before.
func (c *produce) enlist(groups []ident.RaftGroupID) (txnmarker.TxnRef, error) {
	first := &c.inTxn[0]
	t, err := c.h.txns.Enlist(c.ctx, txn.Enlist{
		TransactionalID: *c.req.TransactionID, ProducerID: first.ProducerID(), Epoch: first.ProducerEpoch(),
		RaftGroups: groups, Add: c.req.Version >= joinsByItself,
	})
	switch lookupError(err) {
	case kerr.ProducerFenced: // producers expect this code only from the coordinator
		err = kerr.InvalidProducerEpoch
	case kerr.InvalidTxnState:
		err = failf(kerr.InvalidTxnState, "the partition was not added to the transaction")
		if c.req.Version >= knowsAbortable {
			err = failf(kerr.TransactionAbortable, "the partition was not added to the transaction")
		}
	case kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator:
		// all clients repeat it
		err = failf(kerr.NotEnoughReplicas, "the transaction's coordinator does not answer yet: %v", err)
	}
	return t, err
}
