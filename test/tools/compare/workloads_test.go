//go:build linux

package main

import (
	"encoding/xml"
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/loadgen"
)

func TestGainIsThatOfTheLastWindowOverTheOneBefore(t *testing.T) {
	var samples []sample
	for minute, speed := range []float64{1, 10, 10, 40, 40} {
		at := time.Duration(minute+1) * time.Minute
		samples = append(samples, sample{at, "grows", speed}, sample{at, "steady", 5})
		each, mean := gains(samples, 2*time.Minute)
		if minute < 3 && mean != 0 {
			t.Errorf("a gain of %v after only %v", mean, at)
		}
		if minute == 4 && (each["grows"] != 4 || math.Abs(mean-2) > 1e-9) {
			t.Errorf("the gains are %v, and their mean is %v", each, mean)
		}
	}
}

func TestWarmUpHasTheCodeOfEachChosenWorkload(t *testing.T) {
	for _, w := range workloads {
		mix := (&contest{chosen: []*workload{w}}).mix()
		if len(mix) != 1 || (mix[0].name != w.name && mix[0].name != w.warmsWith) {
			t.Errorf("%q warms up with %d workloads", w.name, len(mix))
		}
	}
}

func TestSpoiledTurnsFail(t *testing.T) {
	for errs, fails := range map[int64]bool{5: false, 6: true} {
		if err := new(turn).addErrors(loadgen.Counts{Answers: 100, Errors: errs}); (err != nil) != fails {
			t.Errorf("%d errors in 100 answers: %v", errs, err)
		}
	}
	kind := loadgen.Producers{Batches: 2, Records: 5, Rate: 100}
	for records, fails := range map[int64]bool{1400: false, 1300: true} {
		if err := (span{Counts: loadgen.Counts{Records: records}, seconds: 2}).keptPace(kind); (err != nil) != fails {
			t.Errorf("%d of 2000 records: %v", records, err)
		}
	}
}

func TestPageAndChartShowWhoIsAhead(t *testing.T) {
	kept, docs := t.TempDir(), t.TempDir()
	r := testkit.Must(openResults(kept, workloadsPart))
	r.now = &session{Method: "Kafka is NOT WARM"}
	for peer, v := range map[string]float64{"chronik": 10, "kafka": 40} {
		r.add(readAgain, readRate, "MB/s", peer, 1, v)
		r.add(besideBacklog, producersP50, "ms", peer, 1, v)
	}
	r.add(besideBacklog, producersP50, "ms", "kafka-flush", 1, 100)
	testkit.NoErr(t, errors.Join(r.save(), os.Mkdir(filepath.Join(docs, "images"), 0o755)))
	page := filepath.Join(docs, pageFile)
	testkit.NoErr(t, os.WriteFile(page, []byte("above\n<!-- workloads -->\nstale\n"), 0o644))
	if err := publish(kept, docs); err == nil {
		t.Error("a page without the second mark was accepted")
	}
	marked := "above\n<!-- workloads -->\nstale\n<!-- end of workloads -->\nbelow\n"
	testkit.NoErr(t, errors.Join(os.WriteFile(page, []byte(marked), 0o644), publish(kept, docs)))
	text := string(testkit.Must(os.ReadFile(page)))
	for want, there := range map[string]bool{
		"above\n": true, "below\n": true, "stale": false, "NOT WARM": true,
		"| 10.0 MB/s | 40.0 MB/s | **0.25** | 0.25–0.25 | Kafka |  |":   true,
		"| 10.0 ms | 40.0 ms | **0.25** | 0.25–0.25 | Chronik | 0.10 |": true,
	} {
		if strings.Contains(text, want) != there {
			t.Errorf("%q must be there: %v, in\n%s", want, there, text)
		}
	}
	var chart struct {
		Bars []struct {
			Class string `xml:"class,attr"`
		} `xml:"rect"`
	}
	testkit.NoErr(t, xml.Unmarshal(testkit.Must(os.ReadFile(filepath.Join(docs, "images", chartFile))), &chart))
	if len(chart.Bars) != 3 || chart.Bars[1].Class != "behind" || chart.Bars[2].Class != "ahead" {
		t.Errorf("the background and the bars are %v", chart.Bars)
	}
}
