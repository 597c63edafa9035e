package txn

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/server/health"
)

func newAbort(b *connect.Bootstrap) *cobra.Command {
	var out ui.Result
	var q ui.Consent
	c := &cobra.Command{
		Use: "abort ID", Short: "abort the open transaction of a transactional id", Args: cobra.ExactArgs(1),
		Long: `Abort the open transaction of a transactional id.

Consumers with read_committed skip its records and go on. The client that began it gets an error at its next request
and has to start again.

` + ui.ConsentLong,
		RunE: func(c *cobra.Command, args []string) error {
			since, err := askAbort(c, b, &q, args[0])
			if err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				did, err := cl.Abort(ctx, args[0], since)
				if err == nil && did.Aborted {
					err = cl.AwaitAbort(ctx, did)
				}
				if err != nil {
					return err
				}
				return out.Print(c.OutOrStdout(), did, "%s", abortText(did))
			})
		},
	}
	out.Register(c)
	q.Register(c)
	return c
}

// askAbort shows the open transaction to a person at a terminal, and asks. It returns the beginning of this
// transaction, because the answer holds for no later one. Without a question it returns the zero time.
func askAbort(c *cobra.Command, b *connect.Bootstrap, q *ui.Consent, id string) (time.Time, error) {
	if !q.Needed(c) {
		return time.Time{}, nil
	}
	var t *adminapi.Transaction
	err := b.Operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
		t, err = cl.Transaction(ctx, id)
		return err
	})
	switch {
	case err != nil:
		return time.Time{}, err
	case t.Since == nil || t.State != "open": // this time is the beginning of no transaction
		return time.UnixMilli(0), nil
	}
	return *t.Since, q.Get(c, fmt.Sprintf("abort the transaction of %s, open for %v in %s", id, t.Age(),
		health.Ranges(t.Partitions)))
}

func abortText(a *adminapi.Aborted) string {
	switch {
	case !a.Aborted:
		return ui.Sprintf("%s has no open transaction", a.ID)
	case len(a.Left) > 0:
		return ui.Sprintf("aborted the transaction of %s; %s will apply it later: see 'chronik status'", a.ID,
			health.Ranges(a.Left))
	}
	return ui.Sprintf("aborted the transaction of %s in %s", a.ID, health.Ranges(a.Partitions))
}
