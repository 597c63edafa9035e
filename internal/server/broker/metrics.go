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

// newMetrics registers the metrics that outlive sessions, and a collector for the others.
func newMetrics(reg *prometheus.Registry, b *Broker) metrics {
	m := metrics{
		txns: &txn.Stats{}, damage: cleaner.NewDamage(reg, b.opt.Config.Node.DataDir, b.opt.Wall),
		loginCounts: auth.NewLoginCounts(reg), quarantines: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_raftgroup_quarantines_total", Help: "Replicas that were quarantined.",
		}),
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "chronik_build_info", Help: "Always 1. The labels have the versions of this node and of Go.",
		ConstLabels: prometheus.Labels{"version": b.opt.Version, "go_version": runtime.Version()},
	})
	build.Set(1)
	reg.MustRegister(build)
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		m.quarantines, collector{b})
	var err error
	if m.kafka, err = kafka.NewMetrics(reg); err != nil {
		panic(err) // two metrics with the same name: a bug
	}
	return m
}

// collector reads the metrics of the running session when they are asked for.
type collector struct{ b *Broker }

// Describe implements prometheus.Collector. Which series there are depends on the state of the node.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	s := c.b.session()
	if s == nil {
		return // it is starting
	}
	if dropped := c.b.opt.DroppedLines; dropped != nil {
		metric.Counter(ch, "chronik_broker_log_dropped_lines_total",
			"Log lines that were dropped because the standard error did not take them.", dropped())
	}
	c.b.certs.Collect(ch)
	s.self.Jobs.Collect(ch)
	s.observe.Collect(ch)
	s.controller.Collect(ch)
	s.member.Collect(ch)
	s.disk.Collect(ch)
	s.judge.Collect(ch)
	s.meter.Collect(ch, s.tr.Peers)
	s.collectMemory(ch)
	s.usage.Collect(ch)
	s.backup.Collect(ch)
	s.requests.Collect(ch)
	s.remote.Collect(ch)
	s.lag.Collect(ch)
	s.served.groupOptions.Events.Collect(ch)
	s.txns.Collect(ch)
	s.shares.Collect(ch)
	s.shareView.Collect(ch)
	s.letters.Collect(ch)
	s.schemas.Collect(ch)
	s.validator.Collect(ch)
	s.mirrors.Collect(ch)
	s.clones.Collect(ch)
	s.tiers.Collect(ch)
	s.upkeep.Collect(ch)
	if s.serving.Load() {
		s.clients.Collect(ch)
	}
}
