package membership

import (
	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
)

// ReplicaLimit is the metadata.Limit of the cluster, from the last Hello of each node. A node that has an older
// release, or was not heard since this one started, is assumed to be like this one.
func (m *Member) ReplicaLimit(node ident.NodeID) int {
	if limit, ok := m.limits.Load(node); ok && limit.(int) > 0 {
		return limit.(int)
	}
	return m.opt.Config.MaxReplicas()
}

// Collect writes the metrics of this node's limit.
func (m *Member) Collect(ch chan<- prometheus.Metric) {
	metric.Gauge(ch, "chronik_broker_topic_replicas", "Replicas on this node that count against its limit.",
		m.opt.Metadata.Image().LimitedReplicas()[m.opt.Node])
	metric.Gauge(ch, "chronik_broker_max_replicas",
		"The limit of replicas on this node, from `node.max_replicas` or its memory.", m.opt.Config.MaxReplicas())
}
