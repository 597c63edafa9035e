//go:build linux

package main

import (
	"fmt"
	"math"
	"strings"
)

// plannedDisk is the speed of the planned node's disk in GB/s.
const plannedDisk = 3

// stageCost is the CPU time of a stage in µs for each batch that a node stores, by the size of the batches.
type stageCost struct{ large, small, tiny float64 }

// hasStageLoads reports whether Chronik was measured with all three sizes.
func hasStageLoads(r *results) bool {
	all := costOf(r, allWork)
	return min(all.large, all.small, all.tiny) > 0
}

// costOf returns the means of the rounds. A median would lose the few samples of a small stage.
func costOf(r *results, st *nodeStage) stageCost {
	mean := func(kb int) (cost float64) {
		if found := find([]*results{r}, stagesPart, stageLoadName(kb), st.name); found != nil {
			rounds := found.Values["chronik"]
			for _, v := range rounds {
				cost += v / float64(len(rounds))
			}
		}
		return cost
	}
	return stageCost{large: mean(largeKB), small: mean(smallKB), tiny: mean(tinyKB)}
}

// perBatch is the time in µs that does not depend on the size. It follows from the two sizes that take the same way to
// the disk. Noise must not make it negative, or more than a whole batch of these has cost.
func (c stageCost) perBatch() float64 {
	perKB := (c.small - c.tiny) / (smallKB - tinyKB)
	return max(0, min(c.tiny-perKB*tinyKB, c.small))
}

// perKB returns the remaining time in ns, for batches that are written once and for those that are written twice.
func (c stageCost) perKB() (large, small float64) {
	fixed := c.perBatch()
	return max(0, c.large-fixed) / largeKB * 1000, (c.small - fixed) / smallKB * 1000
}

// ceiling is a speed in GB/s with large and with small batches. It is infinite without a sample.
type ceiling struct{ large, small float64 }

// onCores returns the bytes that a node stores while the stage keeps so many cores busy. A KB in a µs is 1 GB/s.
func (c stageCost) onCores(cores float64) ceiling {
	return ceiling{large: cores * largeKB / c.large, small: cores * smallKB / c.small}
}

// oneAfterAnother returns the speed of steps that do not overlap.
func oneAfterAnother(speeds ...float64) float64 {
	var seconds float64
	for _, speed := range speeds {
		seconds += 1 / speed
	}
	return 1 / seconds
}

// gigabytes shows only the digits that the number of samples supports.
func gigabytes(speed float64) string {
	switch {
	case speed > 100:
		return "over 100"
	case speed >= 10:
		return fmt.Sprintf("%.0f", speed)
	case speed >= 1:
		return fmt.Sprintf("%.1f", speed)
	}
	return fmt.Sprintf("%.2f", speed)
}

func stagesTables(r *results) string {
	var w strings.Builder
	fmt.Fprintf(&w, "| stage | on a node | µs for a batch | ns for a KB, %[1]d KB | the same, %[2]d KB | "+
		"GB/s of one, %[1]d KB | the same, %[2]d KB | GB/s of a node, %[1]d KB | the same, %[2]d KB |\n",
		largeKB, smallKB)
	w.WriteString("|---|---|---:|---:|---:|---:|---:|---:|---:|\n")
	for _, st := range allStages {
		w.WriteString(stageLine(st, costOf(r, st)))
	}

	node := func(st *nodeStage) ceiling { return costOf(r, st).onCores(st.parallel) }
	fmt.Fprintf(&w, "\n| with its waits for a disk of %d GB/s | GB/s of a node |\n|---|---:|\n", plannedDisk)
	fmt.Fprintf(&w, "| the data loop and its file writers, %d KB | **%s** |\n", largeKB,
		gigabytes(oneAfterAnother(node(dataLoop).large, node(fileWriters).large, plannedDisk)))
	fmt.Fprintf(&w, "| the sync loop and its copiers, %d KB | **%s** |\n", smallKB,
		gigabytes(oneAfterAnother(node(syncLoop).small, node(gapCopiers).small, plannedDisk)))

	w.WriteString("\n" + r.conditions())
	writeSkipped(&w, r.Skipped)
	return w.String()
}

func stageLine(st *nodeStage, cost stageCost) string {
	// One instance gets only its share of the node's bytes, so each of its bytes costs more than the mean.
	ofOne := "|"
	if st.share > 0 {
		one := cost.onCores(st.share)
		ofOne = gigabytes(one.large) + " | " + gigabytes(one.small)
	}

	large, small := cost.perKB()
	node := cost.onCores(st.parallel)
	return fmt.Sprintf("| %s | %s | %.1f | %s | %s | %s | **%s** | **%s** |\n", st.name, st.number, cost.perBatch(),
		thousands(int64(math.Round(large))), thousands(int64(math.Round(small))), ofOne, gigabytes(node.large),
		gigabytes(node.small))
}
