package metric

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

type collector struct{}

func (collector) Describe(chan<- *prometheus.Desc) {}

func (collector) Collect(ch chan<- prometheus.Metric) {
	for i, part := range []string{"0", "1"} {
		Gauge(ch, "size{topic,partition}", "Bytes.", i, "t", part)
	}
	Counter(ch, "records", "Records.", uint64(9))
}

// TestLabels: a metric has the labels in its name, in this order, and each series its own values.
func TestLabels(t *testing.T) {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collector{})
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, f := range families {
		for _, m := range f.GetMetric() {
			got += f.GetName()
			for _, l := range m.GetLabel() {
				got += fmt.Sprintf(" %s=%s", l.GetName(), l.GetValue())
			}
			got += fmt.Sprintf(" %v %v; ", m.GetGauge().GetValue(), m.GetCounter().GetValue())
		}
	}
	if want := "records 0 9; size partition=0 topic=t 0 0; size partition=1 topic=t 1 0; "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLabelsHaveNoControlCharacters(t *testing.T) {
	given := []string{"plain ä", "a\x1b\u202e", `a\x1b\u202e`}
	got := escapeLabels(given)
	if got[0] != given[0] || got[2] != given[2] || !strings.HasPrefix(got[1], given[2]+"…") || given[1] == got[1] {
		t.Errorf("%q became %q", given, got)
	}
}
