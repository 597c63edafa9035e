package broker

import (
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/backup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/repair"
)

// addRepairs finds intact copies of corrupt batches, on other nodes and in the backups.
func addRepairs(n *node, self peers.Self, raft *raftGroups, backups *backup.Service) {
	repairs := repair.New(repair.Options{
		Self: self, Host: raft.host, Backups: backups.Copies,
		Yield: snapshot.NewEagerYield(n.process.traffic.Waits(), int64(n.cfg.Snapshot.YieldBytesPerSecond)),
	})
	raft.repairs.bind(repairs)
	repairs.AddMethods(n.methods)
}
