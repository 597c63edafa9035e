package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/txn"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// DescribeTransactions: version 0. The coordinator of each transactional id answers. An id that the request names again
// is answered once, because its transaction may have many partitions.

func describeTransactions(
	h *txnRequests, _ context.Context, r *wire.Request, req *kmsg.DescribeTransactionsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	img := h.cluster.Image()
	seen := map[string]bool{}
	for _, id := range req.TransactionalIDs {
		if seen[id] {
			continue
		}
		seen[id] = true
		t := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id}
		if s, err := h.transaction(r, id); err != nil {
			t.ErrorCode = h.code(r.Key, err)
		} else {
			h.fillTransaction(&t, r.Client(), img, s)
		}
		resp.TransactionStates = append(resp.TransactionStates, t)
	}
	return resp
}

func (h *txnRequests) transaction(r *wire.Request, id string) (txn.Status, error) {
	if err := h.authorize(r, acl.TransactionalID, id); err != nil {
		return txn.Status{}, err
	}
	if id == "" {
		return txn.Status{}, kerr.InvalidRequest
	}
	c, err := h.txnCoordinator(id)
	if err != nil {
		return txn.Status{}, err
	}
	return c.Describe(id)
}

// fillTransaction describes a transaction, with the topics that the client may describe. Its time is a date of this
// node, and that of the decision if there is one.
func (h *txnRequests) fillTransaction(
	t *kmsg.DescribeTransactionsResponseTransactionState, c *acl.Client, img *metadata.Image, s txn.Status,
) {
	t.State = s.State()
	t.TimeoutMillis = s.TimeoutMs
	t.ProducerID = s.Producer.ID
	t.ProducerEpoch = s.Producer.Epoch
	t.StartTimestamp = -1
	if len(s.Left) > 0 {
		t.StartTimestamp = h.wall().Add(-s.Age).UnixMilli()
	}
	at := map[string]int{} // index in t.Topics
	for _, g := range s.Left {
		p := img.Partition(g)
		if p == nil {
			continue // it was deleted
		}
		if !h.sees(c, acl.Describe, acl.Topic, p.Topic) {
			continue
		}
		i, known := at[p.Topic]
		if !known {
			i = len(t.Topics)
			at[p.Topic] = i
			t.Topics = append(t.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: p.Topic})
		}
		t.Topics[i].Partitions = append(t.Topics[i].Partitions, p.Partition)
	}
}
