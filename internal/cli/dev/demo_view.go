package dev

import (
	"fmt"
	"io"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/cluster"
	"chronik/internal/cli/ui"
)

// demoView prints the progress of the demo: on a terminal with a moving bar, elsewhere as lines. With --json it prints
// only the result.
type demoView struct {
	w     io.Writer
	json  bool
	live  bool
	began time.Time
	bar   bool      // whether the last line of the terminal shows the bar
	shown time.Time // when the last progress line was written
}

func newDemoView(w io.Writer, asJSON bool, began time.Time) *demoView {
	return &demoView{w: w, json: asJSON, live: ui.IsTerminal(w) && !asJSON, began: began}
}

func (v *demoView) say(format string, args ...any) {
	if v.json {
		return
	}
	v.clear()
	fmt.Fprintf(v.w, "%5.1fs  %s\n", time.Since(v.began).Seconds(), fmt.Sprintf(format, args...))
}

func (v *demoView) title(text string) {
	if !v.json {
		fmt.Fprintf(v.w, "\n        %s\n", text)
	}
}

// progress shows a transfer: as a moving bar on a terminal, else as a line every second.
func (v *demoView) progress(t api.Transfer) {
	switch {
	case v.json:
	case v.live:
		fmt.Fprintf(ui.Raw(v.w), "\r        %s\x1b[K", progressBar(t))
		v.bar = true
	case time.Since(v.shown) >= time.Second:
		v.shown = time.Now()
		fmt.Fprintf(v.w, "        %s\n", progressBar(t))
	}
}

// clear removes the bar.
func (v *demoView) clear() {
	if v.bar {
		fmt.Fprint(ui.Raw(v.w), "\r\x1b[K")
		v.bar = false
	}
}

const barWidth = 20

// progressBar describes a transfer in less than 80 columns, without the margin.
func progressBar(t api.Transfer) string {
	done := 0.0
	if t.BytesTotal > 0 {
		done = min(1, float64(t.BytesDone)/float64(t.BytesTotal))
	}
	full := int(done * barWidth)
	return fmt.Sprintf("[%s%s] %3.0f%%  %s of %s  %s/s  %s left  %s reused",
		strings.Repeat("#", full), strings.Repeat(".", barWidth-full), 100*done, ui.Size(int64(t.BytesDone)),
		ui.Size(int64(t.BytesTotal)),
		ui.Size(int64(t.BytesPerSecond)), cluster.TimeLeft(t), ui.Size(int64(t.BytesReused)))
}

// end prints the result. Without --json it prints nothing after a failure.
func (v *demoView) end(r *demoReport) {
	if v.json {
		_ = ui.PrintJSON(v.w, r) // ui.Output remembers the error
		return
	}
	v.clear()
	if !r.Verified {
		return
	}
	var rows [][]string
	for _, ret := range r.Returns {
		rows = append(rows, []string{
			ret.Disk, ui.Size(int64(ret.BytesSent)), ui.Size(int64(ret.BytesReused)), fmt.Sprint(ret.Replayed),
			fmt.Sprintf("%.1f", ret.Seconds),
			fmt.Sprintf("%.1f ms", r.P99Before), fmt.Sprintf("%.1f ms", ret.P99),
		})
	}
	fmt.Fprintln(v.w)
	// ui.Output remembers the error
	_ = ui.Table(v.w, []string{"DISK", "SENT", "REUSED", "REPLAYED", "SECONDS", "P99 BEFORE", "P99 DURING"}, rows)
	fmt.Fprintf(v.w, "\nverified in %.1f s: three equal replicas, %d records acknowledged, none lost\n", r.Seconds,
		r.Acknowledged)
	if r.Dir != "" {
		fmt.Fprintf(v.w, "data and logs: %s\n", r.Dir)
	}
}
