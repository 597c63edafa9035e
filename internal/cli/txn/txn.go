// Package txn has the commands for transactions.
package txn

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/server/health"
)

// Command returns 'chronik txn' with the commands below it.
func Command() *cobra.Command {
	var b connect.Bootstrap
	c := &cobra.Command{Use: "txn", Short: "list, describe and abort transactions", Args: cobra.NoArgs}
	b.Register(c)
	c.AddCommand(newList(&b), newDescribe(&b), newAbort(&b))
	return c
}

func newList(b *connect.Bootstrap) *cobra.Command {
	var all bool
	c := (&connect.ListCommand[adminapi.Transaction]{
		Short: "list open transactions: since when, whose, where, and what ends them",
		Ask: func(cl *operate.Cluster, ctx context.Context) ([]adminapi.Transaction, error) {
			list, err := cl.Transactions(ctx, all)
			slices.SortStableFunc(list, func(a, b adminapi.Transaction) int { return cmp.Compare(b.Age(), a.Age()) })
			return list, err
		},
		Header: []string{
			"TRANSACTIONAL ID", "STATE", "SINCE", "PRODUCER", "EPOCH", "TIMEOUT", "PARTITIONS", "ENDS",
		},
		Row: func(t *adminapi.Transaction) []string {
			return []string{
				t.ID, t.State, ui.Either(t.Since == nil, "-", t.Age().String()), fmt.Sprint(t.ProducerID),
				fmt.Sprint(t.Epoch), t.Timeout().String(), ui.OrDash(health.Ranges(t.Partitions)), ui.OrDash(t.Ends),
			}
		},
	}).Command(b)
	c.Flags().BoolVar(&all, "all", false, "also list transactional ids without an open transaction")
	return c
}
