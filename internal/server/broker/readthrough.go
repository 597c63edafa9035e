package broker

import (
	"context"
	"log/slog"

	"chronik/internal/base/api"
	"chronik/internal/objstore/tiering/remotecache"
	"chronik/internal/server/health"
	"chronik/internal/storage/repair"
)

// readThroughBytes bounds the memory for missing segments that clients read.
const readThroughBytes = 32 << 20

// addReadThrough returns the cache through which incomplete leaders read their missing segments from other copies.
func addReadThrough(n *node, raft *raftGroups, repairs *repair.Service) *remotecache.Cache {
	cache := remotecache.New(remotecache.Options{
		Bytes:  readThroughBytes,
		Origin: func() (remotecache.Origin, error) { return repairs, nil },
		Yield:  n.process.scheduler.remoteReads.Wait,
		Log:    slog.New(slog.DiscardHandler), // the backfill has the same sources, and logs their failures
	})
	n.OnStop(func(context.Context) { cache.Close() })

	n.health.AddCheck(func() []api.GroupProblem {
		var waiting []string
		for _, r := range raft.host.Replicas() {
			if !r.IsLeader() || !r.IsIncomplete() {
				continue
			}
			if _, stalled := cache.Trouble(r.Group(), 0); stalled != nil {
				waiting = append(waiting, r.Spec().Name)
			}
		}
		return health.WaitingConsumers(int32(n.id), waiting)
	})
	return cache
}
