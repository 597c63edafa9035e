package broker

import (
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/txn"
	"chronik/internal/coordinator/txn/txnrpc"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
	"chronik/internal/server/admin"
)

// txnProposeTimeout bounds how long a client waits for a commit in the log of a transaction coordinator.
const txnProposeTimeout = 5 * time.Second

// addTransactions runs the transaction coordinators, and connects them with the partitions on all nodes.
func addTransactions(
	n *node, self peers.Self, store *storage, nw *network, served *replicaSet, producers *producerService,
) *txnrpc.Link {
	stats := n.process.metrics.txns
	ownsProducerID := func(id int64) bool {
		own := store.ownProducers()
		return own.From <= id && id < own.To
	}
	txns := txnrpc.New(txnrpc.Options{
		Self: self, Partitions: &served.partitions, Coordinators: &served.coordinators,
		TxnCoordinators: &served.txnCoordinators, Stats: stats, OwnsProducerID: ownsProducerID,
		Send: func(node ident.NodeID, frame ...[]byte) bool {
			return nw.transport.Send(node, transport.Control, frame...)
		},
	})
	nw.unmarkedFrames.bind(txns.Frame)
	nw.watchPeers(peerWatcher{down: txns.Lost, closed: func() { txns.Lost(0) }})

	settings := func() *config.ClusterSettings { return self.Metadata.Image().ClusterSettings().ClusterSettings }
	opener := func(raftgroup.Spec) raftgroup.OpenFunc { return txn.Open }
	registerKind(served, ident.KindTxn, opener, func(r *raftgroup.Replica, sm *txn.StateMachine) {
		shard := r.Spec().Partition
		served.txnCoordinators.Put(r, txn.New(r, sm, txn.Options{
			Shard:          shard,
			Cluster:        store.dataDir.ClusterID(),
			Settings:       settings,
			ProposeTimeout: txnProposeTimeout,
			NextProducerID: producers.ids.NextProducerID,
			OwnsProducerID: ownsProducerID,
			HasCommitted:   txns.HasCommitted,
			Mark:           txns.Mark,
			Stats:          stats,
			Logger:         n.log.With("group", fmt.Sprintf("%s-%d", metadata.TxnTopic, shard)),
		}))
	})

	n.addRoutes(admin.PendingGroupRoutes(served.pendingGroups)...)
	txns.AddMethods(n.methods)
	n.addMetrics(txns.Collect)
	n.health.AddFacts(func(r *api.Replicas) { r.HangingTransactions = txns.Hanging() })
	n.Go(txns.Run)
	return txns
}
