package broker

import (
	"fmt"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/server/kafka"
	"chronik/internal/server/usage"
	"chronik/internal/storage/replicas"
)

// addUsage counts what clients create. Later components add their kinds of things to it.
func addUsage(n *node) *usage.Node {
	counts := &usage.Node{}
	n.addMetrics(counts.Collect)
	n.health.AddFacts(func(r *api.Replicas) { r.ClientProblems = counts.Problems() })
	return counts
}

// coordinatorLimits returns the limits for groups and transactional ids. A restart of clients creates neither, so the
// bursts need to cover only the first start of a large program.
func coordinatorLimits(cfg *config.Config, served *replicaSet, counts *usage.Node) kafka.CoordinatorLimits {
	return kafka.CoordinatorLimits{
		Groups: counts.Tracker(usage.Kind{
			Name: "groups", Noun: "groups", Named: "named", Setting: "group.max_memory", Rate: 20, Burst: 5000,
			Use:    func() (int64, int64) { return bytesOfShards(&served.coordinators), cfg.GroupMemory() },
			Advice: groupAdvice,
		}),
		Members: counts.Tracker(usage.Kind{
			Name: "members", Noun: "members", Named: "in group", Rate: 50, Burst: 20_000,
			Advice: func(usage.Holder) string {
				return "make the application keep its consumer; see docs/reference/admission-control.md#groups"
			},
		}),
		TransactionalIDs: counts.Tracker(usage.Kind{
			Name: "transactional_ids", Noun: "transactional ids", Named: "named", Setting: "txn.max_memory",
			Rate: 50, Burst: 10_000,
			Use: func() (int64, int64) { return bytesOfShards(&served.txnCoordinators), cfg.TxnMemory() },
			Advice: func(usage.Holder) string {
				return "give each instance of the application one fixed transactional.id; a lower txn.id_retention " +
					"removes unused ids sooner; see docs/reference/admission-control.md#transactional-ids"
			},
		}),
	}
}

func bytesOfShards[T interface{ Bytes() int64 }](shards *replicas.Table[T]) (sum int64) {
	for _, shard := range shards.List() {
		sum += shard.Serves.Bytes()
	}
	return sum
}

func groupAdvice(h usage.Holder) string {
	pattern, ok := h.Glob()
	if !ok {
		pattern = "PATTERN"
	}
	return fmt.Sprintf("give the application a fixed group.id, and delete unused groups (chronik group delete "+
		"--match '%s' --dry-run); if they are needed, raise group.max_memory; see "+
		"docs/reference/admission-control.md#groups", pattern)
}
