package kafka

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/coordinator/txn"
)

// TestOpenTransactionIsDescribed checks the partitions and times of an open transaction, and each filter of
// ListTransactions.
func TestOpenTransactionIsDescribed(t *testing.T) {
	c := newTxnClient(t)
	c.add(3, 1, 0)
	time.Sleep(5 * time.Millisecond) // a filter by duration compares full milliseconds
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{"t"}
	s := roundTrip[*kmsg.DescribeTransactionsResponse](t, c.h, req).TransactionStates[0]
	age := time.Since(time.UnixMilli(s.StartTimestamp))
	if s.State != txn.StateOngoing || s.ProducerID != c.id || age < 0 || age > time.Minute {
		t.Errorf("%+v", s)
	}
	if len(s.Topics) != 1 || s.Topics[0].Topic != "orders" || !slices.Equal(s.Topics[0].Partitions, []int32{0, 1}) {
		t.Errorf("%+v", s.Topics)
	}
	list := func(change func(*kmsg.ListTransactionsRequest)) *kmsg.ListTransactionsResponse {
		req := kmsg.NewPtrListTransactionsRequest()
		req.Version = 2
		change(req)
		return roundTrip[*kmsg.ListTransactionsResponse](t, c.h, req)
	}
	for name, tc := range map[string]struct {
		change func(*kmsg.ListTransactionsRequest)
		found  bool
	}{
		"no filter": {func(*kmsg.ListTransactionsRequest) {}, true},
		"state": {
			func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{txn.StateOngoing} }, true,
		},
		"another state": {
			func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{txn.StateEmpty} }, false,
		},
		"producer":         {func(r *kmsg.ListTransactionsRequest) { r.ProducerIDFilters = []int64{c.id} }, true},
		"another producer": {func(r *kmsg.ListTransactionsRequest) { r.ProducerIDFilters = []int64{c.id + 1} }, false},
		"short":            {func(r *kmsg.ListTransactionsRequest) { r.DurationFilterMillis = 0 }, true},
		"long":             {func(r *kmsg.ListTransactionsRequest) { r.DurationFilterMillis = 3_600_000 }, false},
		"longest":          {func(r *kmsg.ListTransactionsRequest) { r.DurationFilterMillis = 1<<63 - 1 }, false},
		"pattern":          {func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = ptr("[s-u]") }, true},
		"empty pattern":    {func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = ptr("") }, true},
		"part of the id":   {func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = ptr("x*") }, false},
		"another pattern":  {func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = ptr("tt") }, false},
	} {
		if resp := list(tc.change); resp.ErrorCode != 0 || (len(resp.TransactionStates) == 1) != tc.found {
			t.Errorf("%s: %+v", name, resp)
		}
	}
	for _, p := range []string{"(", strings.Repeat("a", maxPattern+1)} {
		resp := list(func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = &p })
		wantCode(t, "pattern "+p, resp.ErrorCode, kerr.InvalidRegularExpression)
	}
}

// TestMarkersDoNotEndATransactionThatGoesOn checks that only a coordinator ends transactions.
func TestMarkersDoNotEndATransactionThatGoesOn(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 2, nil)
	f.goOn = true
	f.moveLeader("orders", 1, 2, 9)
	p := roundTrip[*kmsg.WriteTxnMarkersResponse](t, h, markersOf(7, 0, 1)).Markers[0].Topics[0].Partitions
	wantCode(t, "it goes on", p[0].ErrorCode, kerr.InvalidTxnState)
	wantCode(t, "another node leads", p[1].ErrorCode, kerr.NotLeaderForPartition)
	p = roundTrip[*kmsg.WriteTxnMarkersResponse](t, h, markersOf(8, 0)).Markers[0].Topics[0].Partitions
	wantCode(t, "no transaction", p[0].ErrorCode, nil)
}
