//go:build linux

package main

import (
	"encoding/xml"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestFairnessShowsEachPeerThatWasMeasured(t *testing.T) {
	r := &results{Part: fairnessPart, now: &session{}}
	measured := func(load *workload, peer string, p99 float64) {
		for metric, v := range map[string]float64{
			quietP50: 3, quietP99: p99, aloneP99: 5, onsetP99: 6, quietDelivery: 7,
		} {
			r.add(load.name, metric, "ms", peer, 1, v)
		}
		r.add(load.name, load.shown[0], "MB/s", peer, 1, 80)
	}
	measured(heavyLoads[0], "chronik", 10)
	measured(heavyLoads[0], "kafka", 100)
	measured(heavyLoads[1], "kafka", 1000)

	want := "| beside large batches | Chronik | 3.00 ms | **10.0 ms** | 5.00 ms | 6.00 ms | 7.00 ms | 80.0 MB/s |\n" +
		"|  | Kafka | 3.00 ms | **100 ms** | 5.00 ms | 6.00 ms | 7.00 ms | 80.0 MB/s |\n" +
		"| beside small batches | Kafka |"
	if got := fairnessTable(r); !strings.Contains(got, want) {
		t.Errorf("the table is\n%s", got)
	}

	var chart struct {
		Bars []struct {
			Width string `xml:"width,attr"`
		} `xml:"rect"`
	}
	testkit.NoErr(t, xml.Unmarshal([]byte(fairnessChart(r)), &chart))
	if len(chart.Bars) != 4 || chart.Bars[1].Width != "130.0" || chart.Bars[3].Width != "390.0" {
		t.Errorf("the background and the bars are %v", chart.Bars)
	}
}
