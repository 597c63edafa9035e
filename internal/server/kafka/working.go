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

// waitingCluster is a Cluster whose answers from other nodes are no working time.
type waitingCluster struct{ Cluster }

// ReadMetadata is for the questions of administrators.
func (c waitingCluster) ReadMetadata(ctx context.Context) error {
	defer waits(ctx)()
	return forAdministrator(c.Cluster.ReadMetadata(ctx))
}

func (c waitingCluster) Submit(ctx context.Context, cmd metadata.Command) (any, error) {
	defer waits(ctx)()
	return c.Cluster.Submit(ctx, cmd)
}

func (c waitingCluster) RemoveNode(ctx context.Context, retire metadata.Command, node ident.NodeID) error {
	defer waits(ctx)()
	return c.Cluster.RemoveNode(ctx, retire, node)
}

func (c waitingCluster) Disconnect(ctx context.Context, user string) (int, []ident.NodeID) {
	defer waits(ctx)()
	return c.Cluster.Disconnect(ctx, user)
}

func (c waitingCluster) ElectPreferred(
	ctx context.Context, groups []ident.RaftGroupID,
) map[ident.RaftGroupID]*metadata.Error {
	defer waits(ctx)()
	return c.Cluster.ElectPreferred(ctx, groups)
}

func (c waitingCluster) MetaQuorum(ctx context.Context, leader ident.NodeID) (leaders.Quorum, error) {
	defer waits(ctx)()
	return c.Cluster.MetaQuorum(ctx, leader)
}

func (c waitingCluster) Enlist(ctx context.Context, e txn.Enlist) (txnmarker.TxnRef, error) {
	defer waits(ctx)()
	return c.Cluster.Enlist(ctx, e)
}

func (c waitingCluster) NextProducerID(ctx context.Context) (int64, error) {
	defer waits(ctx)()
	return c.Cluster.NextProducerID(ctx)
}
