package admin

import (
	"cmp"
	"context"

	"chronik/internal/base/api"
	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
)

func transactionRoutes(with backend[kafka]) []Route {
	return []Route{
		handle(with, listTransactions),
		handle(with, abortTransaction),
	}
}

// PendingGroupsFunc returns the consumer groups that this node coordinates and for which a producer's open transaction
// has offsets.
type PendingGroupsFunc func(producer int64) []string

// PendingGroupRoutes returns the route that lists these groups.
func PendingGroupRoutes(pending PendingGroupsFunc) []Route {
	return []Route{handle(using(pending), listPendingGroups)}
}

func listTransactions(ctx context.Context, c kafka, r adminapi.ListTransactions) (adminapi.TransactionList, error) {
	if (r.Topic == "") != (r.Partition == nil) {
		return adminapi.TransactionList{}, invalidf("topic and partition are needed together")
	}
	list, err := c.Transactions(ctx, r.All)
	if len(list) > 0 && r.Partition != nil {
		err = cmp.Or(err, c.AddFirstOffsets(ctx, list, r.Topic, *r.Partition))
	}
	gaps, err := partial(list, err)
	return adminapi.TransactionList{Transactions: list, Partial: gaps}, err
}

func abortTransaction(ctx context.Context, c kafka, r adminapi.AbortTransaction) (*adminapi.Aborted, error) {
	since, ok := param.ParseDateTime(r.Since, nil)
	if r.Since != "" && !ok {
		return nil, invalidf("since=%q: want the time at which the transaction began, such as 2026-12-24T18:00:00Z",
			r.Since)
	}
	done, err := c.Abort(ctx, r.TransactionalID, since)
	if err == nil && !done.Aborted {
		return nil, api.Errorf(api.ErrNotFound, "%s has no open transaction", r.TransactionalID)
	}
	return done, err
}

func listPendingGroups(
	_ context.Context, pending PendingGroupsFunc, r adminapi.ListPendingGroups,
) (api.PendingGroups, error) {
	producer, err := r.ProducerID.Int64()
	if err != nil || producer < 0 {
		return api.PendingGroups{}, invalidf("want the producer_id of a transaction")
	}
	return api.PendingGroups{Groups: append([]string{}, pending(producer)...)}, nil
}
