package broker

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/metric"
	"chronik/internal/raft/raftgroup"
)

// entryMemory returns the shares of the budget that are for Raft's entries.
func (s *session) entryMemory() raftgroup.Memory {
	b := s.cfg.Budget()
	return raftgroup.Memory{Proposed: b.Proposed, Received: b.Received, Sent: b.Sent, Applying: b.Replay}
}

// awaitRoom is for the Kafka server, which is made before the host.
func (s *session) awaitRoom(ctx context.Context) error { return s.host.AwaitRoom(ctx) }

// collectMemory reports the budget, and the shares whose use follows the load.
func (s *session) collectMemory(ch chan<- prometheus.Metric) {
	b := s.cfg.Budget()
	entries := s.host.MemoryUse()
	metric.Gauge(ch, "chronik_memory_budget_bytes", "The memory within which this node plans: node.memory.", b.Total)
	for _, share := range []struct {
		name        string
		limit, used int64
	}{
		{"requests", b.Requests, s.quota.Used()},
		{"responses", b.Responses, s.responses.Used()},
		{"proposed", b.Proposed, entries.Proposed},
		{"received", b.Received, entries.Received},
		{"sent", b.Sent, entries.Sent},
		{"applying", b.Replay, entries.Applying},
		{"log_cache", b.LogCache, s.rlog.Stats().CacheBytes},
	} {
		metric.Gauge(ch, "chronik_memory_share_bytes{share}", "The size of a share of the budget.", share.limit,
			share.name)
		metric.Gauge(ch, "chronik_memory_used_bytes{share}", "The bytes of a share that are in use.", share.used,
			share.name)
	}
	metric.Gauge(ch, "chronik_memory_held_followers", "Followers of this node's leaders that wait for entries, "+
		"because their nodes or the network are too slow.", entries.HeldFollowers)
}
