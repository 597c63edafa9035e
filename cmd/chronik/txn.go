package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/server/health"
	"chronik/internal/server/operate"
)

func newTxn() *cobra.Command {
	var b bootstrap
	c := &cobra.Command{Use: "txn", Short: "list, describe and abort transactions", Args: cobra.NoArgs}
	b.register(c)
	c.AddCommand(newTxnList(&b), newTxnDescribe(&b), newTxnAbort(&b))
	return c
}

func newTxnList(b *bootstrap) *cobra.Command {
	var all bool
	c := (&listCommand[operate.Transaction]{
		short: "list open transactions: since when, whose, where, and what ends them",
		ask: func(cl *operate.Cluster, ctx context.Context) ([]operate.Transaction, error) {
			list, err := cl.Transactions(ctx, all)
			slices.SortStableFunc(list, func(a, b operate.Transaction) int { return cmp.Compare(b.Age(), a.Age()) })
			return list, err
		},
		header: []string{
			"TRANSACTIONAL ID", "STATE", "SINCE", "PRODUCER", "EPOCH", "TIMEOUT", "PARTITIONS", "ENDS",
		},
		row: func(t *operate.Transaction) []string {
			return []string{
				t.ID, t.State, either(t.Since == nil, "-", t.Age().String()), fmt.Sprint(t.ProducerID),
				fmt.Sprint(t.Epoch), t.Timeout().String(), orDash(health.Ranges(t.Partitions)), orDash(t.Ends),
			}
		},
	}).command(b)
	c.Flags().BoolVar(&all, "all", false, "also list transactional ids without an open transaction")
	return c
}

func txnIDs(ctx context.Context, adm *kadm.Client) []string {
	listed, _ := adm.ListTransactions(ctx, nil, nil) // an error gives no names
	return listed.TransactionalIDs()
}
