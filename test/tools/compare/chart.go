//go:build linux

package main

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// The chart has a background of its own, so it is readable on any page. It is dark for a reader who prefers that.
const chartStyle = `<style>
text { font: 13px system-ui, sans-serif; fill: #1f2328 }
.page { fill: #ffffff } .grid { stroke: #d8dee4 } .mark { stroke: #1f2328 }
.ahead, .own { fill: #54aeff } .behind, .other { fill: #fb8f44 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .page { fill: #0d1117 } .grid { stroke: #30363d } .mark { stroke: #e6edf3 }
  .ahead, .own { fill: #1f6feb } .behind, .other { fill: #bc4c00 }
}
</style>
`

// Positions in the chart, in pixels.
const (
	chartWidth          = 860
	leftMargin          = 15
	titlesEnd, valueEnd = 375, 425
	plotLeft, plotRight = 445, 835
	plotTop, lineHeight = 34, 26
	// charWidth is the average of a wide font, because the reader's system chooses the font.
	charWidth = 7
)

// drawing is a chart of horizontal bars in SVG.
type drawing struct {
	title  string
	svg    strings.Builder
	left   float64 // below 0 if a label needs the room
	bottom float64 // of the last line
}

func newDrawing(title string, lines int) *drawing {
	return &drawing{title: title, bottom: float64(plotTop + lineHeight*lines)}
}

func lineMiddle(line int) float64 { return plotTop + lineHeight*(float64(line)+0.5) }

func (d *drawing) text(x, y float64, anchor, words string) {
	if anchor == "end" {
		d.left = min(d.left, x-leftMargin-float64(charWidth*utf8.RuneCountInString(words)))
	}
	fmt.Fprintf(&d.svg, "<text x=\"%.0f\" y=\"%.0f\" text-anchor=\"%s\">%s</text>\n", x, y, anchor,
		html.EscapeString(words))
}

func (d *drawing) stroke(class string, x1, y1, x2, y2 float64) {
	fmt.Fprintf(&d.svg, "<path class=\"%s\" d=\"M%.1f %.1fL%.1f %.1f\"/>\n", class, x1, y1, x2, y2)
}

func (d *drawing) gridLine(x float64, label string) {
	d.stroke("grid", x, plotTop, x, d.bottom)
	d.text(x, d.bottom+17, "middle", label)
}

func (d *drawing) bar(class string, from, to, y float64) {
	fmt.Fprintf(&d.svg, "<rect class=\"%s\" x=\"%.1f\" y=\"%.0f\" width=\"%.1f\" height=\"16\"/>\n", class,
		min(from, to), y-8, math.Abs(to-from))
}

func (d *drawing) finish(caption string) string {
	d.text((d.left+chartWidth)/2, d.bottom+42, "middle", caption)
	const frame = `<svg xmlns="http://www.w3.org/2000/svg" width="%.0[2]f" height="%.0[3]f" ` +
		`viewBox="%.0[1]f 0 %.0[2]f %.0[3]f" role="img">
<title>%[4]s</title>
%[5]s<rect class="page" x="%.0[1]f" width="100%%" height="100%%" rx="6"/>
%[6]s</svg>
`
	return fmt.Sprintf(frame, d.left, chartWidth-d.left, d.bottom+56, d.title, chartStyle, d.svg.String())
}

// chart has a bar for each line, on a logarithmic axis. A thin line is the range of the rounds.
func (s summary) chart() string {
	least, most := -1.0, 1.0 // powers of two
	for _, l := range s.lines {
		least = min(least, math.Floor(math.Log2(slices.Min(l.ratios))))
		most = max(most, math.Ceil(math.Log2(slices.Max(l.ratios))))
	}
	x := func(v float64) float64 { return plotLeft + (plotRight-plotLeft)*(math.Log2(v)-least)/(most-least) }

	other := heading(s.other)
	d := newDrawing("How many times Chronik is better than "+other, len(s.lines))
	d.text(x(1)-8, plotTop-12, "end", "← "+other+" is ahead")
	d.text(x(1)+8, plotTop-12, "start", "Chronik is ahead →")
	for power := least; power <= most; power++ {
		label := fmt.Sprintf("%.0f", math.Exp2(math.Abs(power)))
		if power < 0 {
			label = "1/" + label
		}
		d.gridLine(x(math.Exp2(power)), label)
	}

	for i, l := range s.lines {
		y, ratio := lineMiddle(i), median(l.ratios)
		class := "ahead"
		if ratio < 1 {
			class = "behind"
		}
		d.text(titlesEnd, y+4, "end", strings.ReplaceAll(l.title, "`", ""))
		d.text(valueEnd, y+4, "end", ratioText(ratio))
		d.bar(class, x(1), x(ratio), y)
		d.stroke("mark", x(slices.Min(l.ratios)), y, x(slices.Max(l.ratios)), y)
	}
	d.stroke("mark", x(1), plotTop-24, x(1), d.bottom)
	return d.finish("Chronik ÷ " + other + "; for times and sizes, " + other + " ÷ Chronik. " +
		"A bar is the median of the rounds, a line their range.")
}
