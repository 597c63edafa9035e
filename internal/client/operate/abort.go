package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
)

// sinceError is how much the coordinator's answers about the beginning of a transaction may differ. It knows only the
// age.
const sinceError = time.Second

// Abort aborts the open transaction of a transactional id. since is when that transaction began: the next one of the
// same id began later and is not meant. The zero value means the open transaction, whenever it began.
func (c *Cluster) Abort(ctx context.Context, id string, since time.Time) (*adminapi.Aborted, error) {
	t, err := c.Transaction(ctx, id)
	if err != nil {
		return nil, err
	}
	did := &adminapi.Aborted{ID: id, Partitions: t.Partitions}
	switch t.State {
	case open:
	case committing, aborting:
		return nil, hint.With(api.Errorf(api.ErrConflict,
			"the transaction of %s is %s already; it has not ended in %d of its partitions",
			id, t.State, len(t.Partitions)), "'chronik status' shows why")
	default:
		return did, nil
	}
	if t.Since != nil && !since.IsZero() && t.Since.Sub(since).Abs() > sinceError {
		return nil, api.Errorf(api.ErrConflict, "the transaction of %s has ended, and another one has begun", id)
	}
	// A new client of the same id aborts the transaction of the old one. The request is sent only once, because a
	// second one could abort the next transaction. The client would repeat it without the number of a broker.
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, t.TimeoutMS
	resp, err := c.client.Broker(int(t.Coordinator)).Request(ctx, req)
	if err != nil {
		return nil, hint.With(fmt.Errorf("it is unknown whether the transaction of %s is aborted: node %d did not "+
			"answer: %w", id, t.Coordinator, err), "'chronik txn describe "+id+"' shows its state")
	}
	err = kerr.ErrorForCode(resp.(*kmsg.InitProducerIDResponse).ErrorCode)
	switch {
	case err == nil: // the abort has raised the epoch, and then the new client
		err = c.checkAborted(ctx, t, 2)
	case errors.Is(err, kerr.ConcurrentTransactions): // the end is not yet applied everywhere
		err = c.checkAborted(ctx, t, 1)
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		err = api.Errorf(err, "aborting a transaction needs the operation Write on the transactional id %q", id)
	default:
		err = fmt.Errorf("transactional id %s: %w", id, err)
	}
	if err != nil {
		return nil, err
	}
	did.Aborted = true
	return did, nil
}

// checkAborted returns an error unless a transaction that was open has ended with an abort. Its client may have been
// faster, and the answer to the request is the same then. With more than so many new epochs, the coordinator shows a
// later transaction.
func (c *Cluster) checkAborted(ctx context.Context, was *adminapi.Transaction, newEpochs int) error {
	advice := "'chronik txn describe " + was.ID + "' shows its state"
	now, err := c.Transaction(ctx, was.ID)
	if err != nil {
		return hint.With(fmt.Errorf("it is unknown whether the transaction of %s is aborted: %w", was.ID, err), advice)
	}
	same := now.ProducerID == was.ProducerID && int(now.Epoch) <= int(was.Epoch)+newEpochs
	switch {
	case same && (now.State == aborting || now.State == aborted):
		return nil
	case same && (now.State == committing || now.State == committed):
		return api.Errorf(api.ErrConflict,
			"the transaction of %s was not aborted: its client has committed it just before. "+
				"The client may have to start again", was.ID)
	}
	return hint.With(api.Errorf(api.ErrConflict,
		"it is unknown whether the transaction of %s is aborted or committed: its "+
			"client has begun another one meanwhile, which the request may have aborted", was.ID), advice)
}

// settleTime is how long AwaitAbort waits.
const settleTime = 10 * time.Second

// AwaitAbort waits until an aborted transaction has ended in all partitions, and sets those that are left.
func (c *Cluster) AwaitAbort(ctx context.Context, did *adminapi.Aborted) error {
	for until := time.Now().Add(settleTime); ; {
		t, err := c.Transaction(ctx, did.ID)
		switch {
		case err != nil:
			return err
		case t.State != committing && t.State != aborting: // it has ended, or the next one is open
			return nil
		case time.Now().After(until):
			did.Left = t.Partitions
			return nil
		}
		if !task.Sleep(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
}
