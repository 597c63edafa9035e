//go:build linux

package main

import (
	"math"
	"testing"
	"time"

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
