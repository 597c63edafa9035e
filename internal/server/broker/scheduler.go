package broker

import (
	"context"

	"chronik/internal/base/config"
	"chronik/internal/base/fairshare"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
)

// scheduling has the node's scheduler, and all kinds of background work that give way to clients.
type scheduling struct {
	*fairshare.Scheduler
	snapshots, repairs, mirrors, clones, compaction, erasure, scrub, remoteReads *fairshare.Work
}

func newScheduling(cfg *config.Config) *scheduling {
	s := fairshare.New(fairshare.Options{BacklogFloor: int64(cfg.Kafka.YieldBytesPerSecond)})
	floor := int64(cfg.Snapshot.YieldBytesPerSecond)
	return &scheduling{
		Scheduler: s,
		// A replica catches up only if it gets its bytes faster than the producers add new ones.
		snapshots:   s.Background(fairshare.Kind{Name: "snapshots", Floor: floor, Ahead: 3, Recovery: true}),
		repairs:     s.Background(fairshare.Kind{Name: "repairs", Floor: floor}),
		mirrors:     s.Background(fairshare.Kind{Name: "mirrors", Floor: floor}),
		clones:      s.Background(fairshare.Kind{Name: "clones", Floor: floor}),
		compaction:  s.Background(fairshare.Kind{Name: "compaction", Floor: floor, Endless: true}),
		erasure:     s.Background(fairshare.Kind{Name: "erasure", Floor: floor}),
		scrub:       s.Background(fairshare.Kind{Name: "scrub", Floor: floor, Endless: true}),
		remoteReads: s.Background(fairshare.Kind{Name: "remote reads", Floor: floor, Endless: true, ForClients: true}),
	}
}

// followSetting turns the scheduling of clients on and off as the metadata says, until ctx ends.
func (s *scheduling) followSetting(ctx context.Context, cache *metadata.Cache) {
	for range task.Changes(ctx, cache.Changed) {
		s.ScheduleClients(cache.Image().SchedulesClients())
	}
}
