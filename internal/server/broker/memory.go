package broker

import (
	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/metric"
)

// addMemoryMetrics reports the memory budget, and the shares whose use follows the load.
func addMemoryMetrics(n *node, limits *hostLimits, store *storage, raft *raftGroups) {
	n.addMetrics(func(ch chan<- prometheus.Metric) {
		b := n.cfg.Budget()
		entries := raft.host.MemoryUse()
		metric.Gauge(ch, "chronik_memory_budget_bytes", "The memory within which this node plans: node.memory.",
			b.Total)

		for _, share := range []struct {
			name        string
			limit, used int64
		}{
			{"requests", b.Requests, limits.requests.Used()},
			{"responses", b.Responses, limits.responses.Used()},
			{"proposed", b.Proposed, entries.Proposed},
			{"received", b.Received, entries.Received},
			{"sent", b.Sent, entries.Sent},
			{"applying", b.Replay, entries.Applying},
			{"log_cache", b.LogCache, store.raftlog.Stats().CacheBytes},
		} {
			metric.Gauge(ch, "chronik_memory_share_bytes{share}", "The size of a share of the budget.", share.limit,
				share.name)
			metric.Gauge(ch, "chronik_memory_used_bytes{share}", "The bytes of a share that are in use.", share.used,
				share.name)
		}

		metric.Gauge(ch, "chronik_memory_held_followers", "Followers of this node's leaders that wait for entries, "+
			"because their nodes or the network are too slow.", entries.HeldFollowers)
	})
}
