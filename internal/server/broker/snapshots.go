package broker

import (
	"context"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/repair"
)

// snapshotTransfers has both ends of the snapshots that travel between nodes.
type snapshotTransfers struct {
	server   *snapshot.Server
	receiver *snapshot.Receiver
	// repairs knows the backups of a group, and reaches the nodes that have sent wrong bytes.
	repairs *late[*repair.Service]
}

func addSnapshots(n *node, meta *metadataState, limits *hostLimits) *snapshotTransfers {
	cfg := &n.cfg.Snapshot
	server := snapshot.NewServer(snapshot.ServerOptions{
		FS: limits.fs, MaxConcurrent: cfg.MaxConcurrent, MaxBytesPerSecond: int64(cfg.MaxBytesPerSecond),
		Throttle: snapshotThrottle(n.id, meta, topicconfig.SendRate), Work: n.process.scheduler.snapshots, Logger: n.log,
	})
	n.OnClose(func() error {
		if err := server.Close(); err != nil {
			n.log.Warn("snapshot server closed", "err", err)
		}
		return nil
	})

	sameRack := func(node ident.NodeID) bool {
		other := meta.Image().Broker(node)
		return other != nil && other.Rack != "" && other.Rack == n.cfg.Node.Rack
	}
	repairs := newLate[*repair.Service](n, "the repair of batches")
	receiver := snapshot.NewReceiver(snapshot.ReceiverOptions{
		FS: limits.fs, MaxConcurrent: cfg.MaxConcurrent, SameRack: sameRack, Logger: n.log,
		Throttle: snapshotThrottle(n.id, meta, topicconfig.ReceiveRate),
		Backups: func(ctx context.Context, g ident.RaftGroupID) ([]fetch.Backup, error) {
			return repairs.get().Backups(ctx, g)
		},
		Suspect: func(ctx context.Context, node ident.NodeID, g ident.RaftGroupID) {
			repairs.get().Suspect(ctx, node, g)
		},
	})
	return &snapshotTransfers{server, receiver, repairs}
}

// snapshotThrottle returns the limit that administrators set with Kafka's tools for snapshots that a node sends or
// receives. rate is topicconfig.SendRate or ReceiveRate. Only partitions of topics have such a limit.
func snapshotThrottle(node ident.NodeID, meta *metadataState, rate string) fetch.Throttle {
	return func(group ident.RaftGroupID) int64 {
		img := meta.Image()
		own := img.NodeConfigs(node)
		if len(own) == 0 {
			return 0
		}
		t, p := img.TopicOf(group)
		if t == nil {
			return 0
		}
		return topicconfig.Throttle(rate, own, t.Configs, p.Partition, node)
	}
}
