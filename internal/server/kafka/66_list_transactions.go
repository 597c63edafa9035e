package kafka

import (
	"context"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/coordinator/txn"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// ListTransactions: versions 0 to 2. Each broker lists the transactional ids that it coordinates; a client asks all.
//
//	v1  only transactions that are open for longer than a duration
//	v2  only ids that match a regular expression

// maxPattern bounds the memory of a regular expression: a few characters can stand for a thousand.
const maxPattern = 256

// txnFilter chooses transactions.
type txnFilter struct {
	req     *kmsg.ListTransactionsRequest
	pattern *regexp.Regexp // nil: all ids
}

func newTxnFilter(req *kmsg.ListTransactionsRequest) (*txnFilter, error) {
	f := &txnFilter{req: req}
	p := req.TransactionalIDPattern
	if p == nil || *p == "" {
		return f, nil
	}
	if len(*p) > maxPattern {
		return nil, kerr.InvalidRegularExpression
	}
	var err error
	if f.pattern, err = regexp.Compile(`^(?:` + *p + `)$`); err != nil {
		return nil, kerr.InvalidRegularExpression
	}
	return f, nil
}

func (f *txnFilter) chooses(s *txn.Status) bool {
	longest := time.Duration(min(f.req.DurationFilterMillis, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	switch {
	case len(f.req.ProducerIDFilters) > 0 && !slices.Contains(f.req.ProducerIDFilters, s.Producer.ID),
		len(f.req.StateFilters) > 0 && !slices.Contains(f.req.StateFilters, s.State()),
		f.req.DurationFilterMillis >= 0 && (len(s.Left) == 0 || s.Age <= longest):
		return false
	}
	return f.pattern == nil || f.pattern.MatchString(s.ID)
}

func listTransactions(
	h *txnRequests, ctx context.Context, r *wire.Request, req *kmsg.ListTransactionsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	for _, state := range req.StateFilters {
		if !slices.Contains(txn.States, state) {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, state)
		}
	}
	filter, err := newTxnFilter(req)
	if err != nil {
		resp.ErrorCode = h.code(r.Key, err)
		return resp
	}

	err = h.listShards(ctx, txnShardsIn, &resp.UnknownTags, func(shard ident.RaftGroupID) error {
		c := h.cluster.TxnCoordinator(shard)
		if c == nil {
			return kerr.NotCoordinator
		}
		all, err := c.List()
		for i := range all {
			if s := &all[i]; filter.chooses(s) && h.sees(r.Client(), acl.Describe, acl.TransactionalID, s.ID) {
				t := kmsg.NewListTransactionsResponseTransactionState()
				t.TransactionalID, t.ProducerID, t.TransactionState = s.ID, s.Producer.ID, s.State()
				resp.TransactionStates = append(resp.TransactionStates, t)
			}
		}
		return err
	})
	resp.ErrorCode = h.code(r.Key, err)
	return resp
}
