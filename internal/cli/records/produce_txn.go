package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
)

// txnFlags are the flags of produce for transactions. Without an id, its methods do nothing.
type txnFlags struct {
	id      string
	timeout time.Duration
}

func (t *txnFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&t.id, "transactional-id", "",
		"send all records in one transaction of this id (needs --acks all)")
	ui.DurationVar(c.Flags(), &t.timeout, "transaction-timeout", time.Minute,
		"the cluster aborts the transaction after this time")
}

func (t *txnFlags) options(c *cobra.Command, f *produceFlags) ([]kgo.Opt, error) {
	given := c.Flags().Changed
	switch {
	case given("transactional-id") && t.id == "":
		return nil, ui.Usagef("--transactional-id is empty")
	case given("transaction-timeout") && t.id == "":
		return nil, ui.Usagef("--transaction-timeout needs --transactional-id")
	case t.id == "":
		return nil, nil
	case (f.acks != "all" && f.acks != "-1") || !f.idempotent:
		return nil, ui.Usagef("--transactional-id needs --acks all and --idempotent")
	case t.timeout < time.Second:
		return nil, ui.Usagef("--transaction-timeout %v: want 1s or more", t.timeout)
	}
	return []kgo.Opt{kgo.TransactionalID(t.id), kgo.TransactionTimeout(t.timeout)}, nil
}

// coordinatorTimeout is how long a transaction waits for its coordinator. The first transaction of a cluster creates
// it.
const coordinatorTimeout = 15 * time.Second

// check returns an error if the cluster has no coordinator for the transaction. The client would drop the reason that
// a node sends.
func (t *txnFlags) check(ctx context.Context, cl *kgo.Client) error {
	if t.id == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	for last := error(nil); ; {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorType = 1
		req.CoordinatorKey = t.id
		req.CoordinatorKeys = []string{t.id}
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			return cmp.Or(last, err)
		}
		code, message := resp.ErrorCode, resp.ErrorMessage
		if len(resp.Coordinators) == 1 {
			code, message = resp.Coordinators[0].ErrorCode, resp.Coordinators[0].ErrorMessage
		}
		last = kafkaerr.FromCode("transaction "+t.id, code, message)
		if last == nil {
			return nil
		}
		last = hint.With(last, "'chronik status' shows whether nodes are missing")
		if !kerr.IsRetriable(last) || !task.Sleep(ctx, 200*time.Millisecond) {
			return last
		}
	}
}

func (t *txnFlags) begin(cl *kgo.Client) error {
	if t.id == "" {
		return nil
	}
	return cl.BeginTransaction()
}

// Outcomes of a transaction.
const (
	outcomeCommitted = "committed"
	outcomeAborted   = "aborted"
	outcomeUnknown   = "unknown"
)

// end commits the transaction. After an error of the command it aborts the transaction. The result has the error, with
// the outcome.
func (t *txnFlags) end(ctx context.Context, cl *kgo.Client, err error) (string, error) {
	if t.id == "" {
		return "", err
	}
	if err == nil {
		if err = cl.EndTransaction(ctx, kgo.TryCommit); err == nil {
			return outcomeCommitted, nil
		}
		err = fmt.Errorf("commit of %s: %w", t.id, err)
		if !errors.Is(err, kerr.OperationNotAttempted) && !errors.Is(err, kerr.TransactionAbortable) && !isFenced(err) {
			return outcomeUnknown, hint.With(err,
				fmt.Sprintf("'chronik txn describe %s' shows whether it is committed", t.id))
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace) // an interrupted command has little time left
	defer cancel()
	abortErr := cl.AbortBufferedRecords(ctx)
	if abortErr == nil {
		abortErr = cl.EndTransaction(ctx, kgo.TryAbort)
	}
	switch {
	case isFenced(err) || isFenced(abortErr):
		return outcomeAborted, hint.With(withText(err, "the cluster has aborted the transaction"),
			"it took longer than --transaction-timeout, 'chronik txn abort' ended it, or another client uses this id")
	case abortErr != nil:
		return outcomeUnknown, hint.With(withText(err, "the transaction is still open: "+abortErr.Error()),
			fmt.Sprintf("the cluster aborts it after %v", t.timeout))
	}
	return outcomeAborted, withText(err, "the transaction is aborted")
}

// isFenced reports whether the transaction was aborted by the cluster.
func isFenced(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) ||
		errors.Is(err, kerr.InvalidProducerIDMapping)
}

// withText adds a sentence to the text of an error.
func withText(err error, text string) error {
	return api.Errorf(err, "%s; %s", strings.TrimSuffix(err.Error(), "."), text)
}
