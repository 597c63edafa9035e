package kafka

import (
	"context"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/txn"
	"chronik/internal/storage/txnmarker"
)

// working measures the time for which a request uses the processor: that of its handler, without the time in which the
// handler waits for records or for other nodes. Only the requests of clients with a quota are measured. Their context
// has it.
type working struct {
	began  time.Time
	waited atomic.Int64 // nanoseconds
}

type workingKey struct{}

func (w *working) time() time.Duration {
	return max(0, time.Since(w.began)-time.Duration(w.waited.Load()))
}

// waits stops the clock of the request with this context, until the caller calls done.
func waits(ctx context.Context) (done func()) {
	w, _ := ctx.Value(workingKey{}).(*working)
	if w == nil {
		return func() {}
	}
	began := time.Now()
	return func() { w.waited.Add(int64(time.Since(began))) }
}

// The types below wrap the services that ask other nodes, so that the wait for an answer is no working time.

type waitingMetadata struct{ Metadata }

// ReadMetadata is for the questions of administrators.
func (m waitingMetadata) ReadMetadata(ctx context.Context) error {
	defer waits(ctx)()
	return forAdministrator(m.Metadata.ReadMetadata(ctx))
}

func (m waitingMetadata) Submit(ctx context.Context, cmd metadata.Command) (any, error) {
	defer waits(ctx)()
	return m.Metadata.Submit(ctx, cmd)
}

type waitingNodes struct{ nodes Nodes }

func (n waitingNodes) RemoveNode(ctx context.Context, retire metadata.Command, node ident.NodeID) error {
	defer waits(ctx)()
	return n.nodes.RemoveNode(ctx, retire, node)
}

func (n waitingNodes) ElectPreferred(
	ctx context.Context, groups []ident.RaftGroupID,
) map[ident.RaftGroupID]*metadata.Error {
	defer waits(ctx)()
	return n.nodes.ElectPreferred(ctx, groups)
}

func (n waitingNodes) MetaQuorum(ctx context.Context, leader ident.NodeID) (leaders.Quorum, error) {
	defer waits(ctx)()
	return n.nodes.MetaQuorum(ctx, leader)
}

type waitingTransactions struct{ Transactions }

func (t waitingTransactions) Enlist(ctx context.Context, e txn.Enlist) (txnmarker.TxnRef, error) {
	defer waits(ctx)()
	return t.Transactions.Enlist(ctx, e)
}
