package broker

import (
	"runtime"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"chronik/internal/base/metric"
	"chronik/internal/coordinator/txn"
	"chronik/internal/server/auth"
	"chronik/internal/server/kafka"
	"chronik/internal/storage/cleaner"
)

// metrics are those that outlive a node. Those of components are read when they are collected.
type metrics struct {
	kafka       *kafka.Metrics
	quarantines prometheus.Counter
	corruption  *cleaner.Corruption
	txns        *txn.Stats
	loginCounts *prometheus.CounterVec
}

// newMetrics registers the metrics that outlive a node, and a collector for the others.
func newMetrics(reg *prometheus.Registry, b *Broker) metrics {
	m := metrics{
		txns: &txn.Stats{}, corruption: cleaner.NewCorruption(reg, b.opt.Config.Node.DataDir, b.opt.Wall),
		loginCounts: auth.NewLoginCounts(reg), quarantines: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_raftgroup_quarantines_total", Help: "Replicas that were quarantined.",
		}),
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "chronik_build_info", Help: "Always 1. The labels have the versions of this node and of Go.",
		ConstLabels: prometheus.Labels{"version": b.opt.Version, "go_version": runtime.Version()},
	})
	build.Set(1)
	id := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "chronik_broker_node_id", Help: "The id of this node, which other nodes have in the label peer.",
	})
	id.Set(float64(b.opt.Config.Node.ID))
	reg.MustRegister(build, id)
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		m.quarantines, collector{b})
	var err error
	if m.kafka, err = kafka.NewMetrics(reg); err != nil {
		panic(err) // two metrics with the same name: a bug
	}
	return m
}

// collector reads the metrics of the running node when they are asked for.
type collector struct{ b *Broker }

// Describe implements prometheus.Collector. Which series there are depends on the state of the node.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	n := c.b.current.Load()
	if n == nil {
		return // it is starting
	}

	if dropped := c.b.opt.DroppedLines; dropped != nil {
		metric.Counter(ch, "chronik_broker_log_dropped_lines_total",
			"Log lines that were dropped because the standard error did not take them.", dropped())
	}
	c.b.certs.Collect(ch)
	for _, collect := range n.collectors {
		collect(ch)
	}
}
