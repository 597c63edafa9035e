// Package metric writes the metrics that are read from the parts of a node when a client asks for them. A metric is one
// call, with its name, its labels and its description:
//
//	metric.Gauge(ch, "chronik_partition_size_bytes{topic,partition}", "Bytes of a partition's segments.", n, topic, part)
package metric

import (
	"strconv"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

type number interface {
	~int | ~int64 | ~uint64 | ~float64
}

// Gauge writes a value that may go up and down.
func Gauge[V number](ch chan<- prometheus.Metric, name, help string, v V, labels ...string) {
	ch <- prometheus.MustNewConstMetric(desc(name, help), prometheus.GaugeValue, float64(v), escapeLabels(labels)...)
}

// Counter writes a value that only goes up.
func Counter[V number](ch chan<- prometheus.Metric, name, help string, v V, labels ...string) {
	ch <- prometheus.MustNewConstMetric(desc(name, help), prometheus.CounterValue, float64(v), escapeLabels(labels)...)
}

// Times are durations in buckets.
type Times struct {
	Count uint64
	Sum   float64 // seconds
	// Buckets has the number of all durations up to each of these seconds.
	Buckets map[float64]uint64
}

// Histogram writes durations.
func Histogram(ch chan<- prometheus.Metric, name, help string, t Times, labels ...string) {
	ch <- prometheus.MustNewConstHistogram(desc(name, help), t.Count, t.Sum, t.Buckets, escapeLabels(labels)...)
}

// descs has the *prometheus.Desc of each name.
var descs sync.Map

func desc(name, help string) *prometheus.Desc {
	if d, ok := descs.Load(name); ok {
		return d.(*prometheus.Desc)
	}
	full, list, _ := strings.Cut(strings.TrimSuffix(name, "}"), "{")
	labels := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
	d, _ := descs.LoadOrStore(name, prometheus.NewDesc(full, help, labels, nil))
	return d.(*prometheus.Desc)
}

// Bool returns 1 for true.
func Bool(v bool) int {
	if v {
		return 1
	}
	return 0
}

// Label returns the label of a partition.
func Label(partition int32) string { return strconv.Itoa(int(partition)) }
