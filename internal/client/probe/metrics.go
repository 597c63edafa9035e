package probe

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/metric"
)

// metrics are those of a service. docs/reference/health.md#probe lists them.
type metrics struct {
	registry               *prometheus.Registry
	up                     *prometheus.GaugeVec
	checks                 *prometheus.CounterVec
	seconds                *prometheus.HistogramVec
	topicFits, mayComplain prometheus.Gauge
}

func newMetrics() *metrics {
	m := &metrics{
		registry: prometheus.NewRegistry(),
		up: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "chronik_probe_up", Help: "1 if the last check of the node has succeeded.",
		}, []string{"node"}),
		checks: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_probe_checks_total", Help: "Checks of the node, by their result.",
		}, []string{"node", "state"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "chronik_probe_step_seconds", Help: "Time of a successful step: reach, write or read.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 14),
		}, []string{"node", "step"}),
		topicFits: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "chronik_probe_topic_fits", Help: "0 if the probe fails to give each node a partition.",
		}),
		mayComplain: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "chronik_probe_may_complain", Help: "1 if the cluster accepts the complaints of this probe.",
		}),
	}
	m.registry.MustRegister(m.up, m.checks, m.seconds, m.topicFits, m.mayComplain)
	return m
}

// Metrics returns the metrics of Run.
func (p *Probe) Metrics() prometheus.Gatherer { return p.metrics.registry }

// note counts the results of a round, and drops the series of removed nodes.
func (m *metrics) note(before, results []Result) {
	for _, r := range results {
		node := metric.Label(r.Node)
		m.up.WithLabelValues(node).Set(float64(metric.Bool(r.Err == nil)))
		for _, state := range []string{OK, LeadsNothing, Unreachable, WriteFails, ReadFails} {
			m.checks.WithLabelValues(node, state).Add(float64(metric.Bool(state == r.State)))
		}
		steps := map[string]*float64{"reach": r.ReachSeconds, "write": r.WriteSeconds, "read": r.ReadSeconds}
		for step, took := range steps {
			if took != nil {
				m.seconds.WithLabelValues(node, step).Observe(*took)
			}
		}
	}
	for _, b := range before {
		if !slices.ContainsFunc(results, func(r Result) bool { return r.Node == b.Node }) {
			gone := prometheus.Labels{"node": metric.Label(b.Node)}
			m.up.DeletePartialMatch(gone)
			m.checks.DeletePartialMatch(gone)
			m.seconds.DeletePartialMatch(gone)
		}
	}
}
