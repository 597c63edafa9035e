package traffic

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/metric"
	"chronik/internal/raft/transport"
)

// Collect writes the metrics. peers is transport.Transport.Peers.
func (m *Meter) Collect(ch chan<- prometheus.Metric, peers func() []transport.PeerStatus) {
	t := m.traffic
	metric.Counter(ch, "chronik_kafka_received_bytes_total", "Bytes of records accepted from producers.",
		t.bytesIn.Load())
	metric.Counter(ch, "chronik_kafka_received_records_total", "Records accepted from producers.", t.recordsIn.Load())
	metric.Counter(ch, "chronik_kafka_sent_bytes_total", "Bytes of records sent to consumers.", t.bytesOut.Load())
	metric.Counter(ch, "chronik_kafka_sent_records_total", "Records sent to consumers.", t.recordsOut.Load())
	metric.Gauge(ch, "chronik_kafka_clients", "Entries in this node's list of clients.", len(m.clients()))
	m.collectTopics(ch, maxTopicSeries)
	m.countReplication(peers)
	for key, n := range m.racks.bytes.Range {
		way := key.(route)
		metric.Counter(ch, "chronik_rack_sent_bytes_total{from,to,kind}",
			"Bytes from one rack to another, by kind: replication, snapshot or consumer. Add up all nodes.",
			n.(*atomic.Int64).Load(), way.from, way.to, way.kind)
	}
}

// collectTopics writes the series of the topics with the most bytes.
func (m *Meter) collectTopics(ch chan<- prometheus.Metric, limit int) {
	const seriesEach = 4
	all := m.topics.prune(m.metadata)
	slices.SortFunc(all, func(a, b namedTotals) int {
		return cmp.Or(cmp.Compare(b.allBytes, a.allBytes), cmp.Compare(a.name, b.name))
	})
	shown := all[:min(len(all), limit)]
	metric.Dropped(ch, "topics", seriesEach*(len(all)-len(shown)))
	for _, t := range shown {
		metric.Counter(ch, "chronik_topic_received_bytes_total{topic}",
			"Bytes of a topic's records accepted from producers.", t.bytes[inbound].Load(), t.name)
		metric.Counter(ch, "chronik_topic_received_records_total{topic}",
			"Records of a topic accepted from producers.", t.records[inbound].Load(), t.name)
		metric.Counter(ch, "chronik_topic_sent_bytes_total{topic}",
			"Bytes of a topic's records sent to consumers.", t.bytes[outbound].Load(), t.name)
		metric.Counter(ch, "chronik_topic_sent_records_total{topic}",
			"Records of a topic sent to consumers.", t.records[outbound].Load(), t.name)
	}
}
