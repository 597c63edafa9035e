//go:build linux

package main

import (
	"fmt"
	"math"
	"strings"
)

const fairnessChartFile = "fairness.svg"

// quietLine has the medians of one peer beside one load.
type quietLine struct {
	load *workload
	peer string
	// first is set in the first line of a load.
	first   bool
	results *results
}

func quietLines(r *results) (lines []quietLine) {
	for _, load := range heavyLoads {
		before := len(lines)
		for _, peer := range append([]string{"chronik"}, r.columns()...) {
			l := quietLine{load: load, peer: peer, first: len(lines) == before, results: r}
			if p99 := l.row(quietP99); p99 != nil && len(p99.Values[peer]) > 0 {
				lines = append(lines, l)
			}
		}
	}
	return lines
}

func (l quietLine) row(metric string) *row {
	return find([]*results{l.results}, fairnessPart, l.load.name, metric)
}

func (l quietLine) value(metric string) float64 { return l.row(metric).median(l.peer) }

func (l quietLine) cell(metric string) string {
	return number(l.value(metric)) + " " + strings.TrimPrefix(l.row(metric).Unit, "1")
}

func (l quietLine) heavyCell() string {
	if len(l.load.shown) > 1 {
		return l.cell(l.load.shown[0]) + ", p50 " + l.cell(l.load.shown[1])
	}
	return l.cell(l.load.shown[0])
}

// title names the load only in its first line.
func (l quietLine) title() string {
	if l.first {
		return l.load.name
	}
	return ""
}

func fairnessTable(r *results) string {
	var w strings.Builder
	w.WriteString("| the quiet producer | system | p50 | p99 | p99 alone | p99 while the load begins | " +
		"p99 to its consumer | the heavy clients |\n")
	w.WriteString("|---|---|---:|---:|---:|---:|---:|---:|\n")
	for _, l := range quietLines(r) {
		fmt.Fprintf(&w, "| %s | %s | %s | **%s** | %s | %s | %s | %s |\n", l.title(), heading(l.peer), l.cell(quietP50),
			l.cell(quietP99), l.cell(aloneP99), l.cell(onsetP99), l.cell(quietDelivery), l.heavyCell())
	}
	w.WriteString("\n" + r.conditions())
	writeSkipped(&w, r.Skipped)
	return w.String()
}

// fairnessChart has a bar for each p99 of the quiet producer, on a logarithmic axis that begins at 1 ms.
func fairnessChart(r *results) string {
	const loadsEnd, peersEnd = 290, 360
	lines := quietLines(r)
	most := 2.0 // a power of ten
	for _, l := range lines {
		most = max(most, math.Ceil(math.Log10(max(l.value(quietP99), l.value(aloneP99)))))
	}
	x := func(ms float64) float64 { return plotLeft + (plotRight-plotLeft)*max(0, math.Log10(ms))/most }

	d := newDrawing("The p99 of a quiet producer beside heavy clients", len(lines))
	d.text(plotLeft, plotTop-12, "start", "p99 of the quiet producer in ms; less is better")
	for power := 0.0; power <= most; power++ {
		ms := math.Pow(10, power)
		d.gridLine(x(ms), thousands(int64(ms)))
	}

	for i, l := range lines {
		y := lineMiddle(i)
		class := "other"
		if l.peer == "chronik" {
			class = "own"
		}
		d.text(loadsEnd, y+4, "end", l.title())
		d.text(peersEnd, y+4, "end", heading(l.peer))
		d.text(valueEnd, y+4, "end", number(l.value(quietP99)))
		d.bar(class, plotLeft, x(l.value(quietP99)), y)
		d.stroke("mark", x(l.value(aloneP99)), y-10, x(l.value(aloneP99)), y+10)
	}
	return d.finish("A bar is the median of the rounds. A mark is the p99 without the heavy clients.")
}
