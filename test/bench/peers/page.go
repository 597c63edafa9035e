//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	pageFile  = "benchmarks.md"
	chartFile = "workloads.svg"
)

// publish prints all results that are kept, and writes the chart beside them. Unless docs is empty, it also renews the
// chart and the tables in that directory.
func publish(kept, docs string) error {
	text, err := tables(kept)
	if err != nil {
		return err
	}
	fmt.Print(text)
	compared, err := openResults(kept, workloadsPart)
	if err != nil {
		return err
	}
	if s := summarize(compared); len(s.lines) > 0 {
		table, chart := s.table(), []byte(s.chart())
		fmt.Print("\n", table)
		err = os.WriteFile(filepath.Join(kept, chartFile), chart, 0o644)
		if docs != "" {
			err = errors.Join(err, os.WriteFile(filepath.Join(docs, "images", chartFile), chart, 0o644),
				renew(filepath.Join(docs, pageFile), workloadsPart, table))
		}
	}
	return errors.Join(err, publishPart(kept, docs, retentionPart, overTime),
		publishPart(kept, docs, recoveryPart, recoveryTables))
}

// publishPart does that for a part with a table of its own.
func publishPart(kept, docs, part string, table func(*results) string) error {
	r, err := openResults(kept, part)
	if err != nil || len(r.Rows) == 0 {
		return err
	}
	text := table(r)
	fmt.Print("\n", text)
	if docs == "" {
		return nil
	}
	return renew(filepath.Join(docs, pageFile), part, text)
}

// renew replaces the text between the two marks of a part in a page.
func renew(page, part, text string) error {
	old, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	begin, end := "<!-- "+part+" -->\n", "<!-- end of "+part+" -->\n"
	before, rest, _ := strings.Cut(string(old), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		return fmt.Errorf("%s lacks the lines %q and %q; add them, and repeat with -render", page, begin, end)
	}
	return os.WriteFile(page, []byte(before+begin+"\n"+text+"\n"+end+after), 0o644)
}

// summary compares Chronik with one other peer: Kafka, or else the first further build.
type summary struct {
	other    string
	lines    []line
	sessions []*session
	skipped  []string
}

// line is one metric of a workload that both have.
type line struct {
	title string
	*row
	ratios []float64 // of the rounds
}

func summarize(r *results) (s summary) {
	columns := r.columns()
	if len(columns) == 0 {
		return s
	}
	s.other, s.skipped = columns[0], r.Skipped
	shown := &results{}
	for _, w := range workloads {
		for _, metric := range w.shown {
			found := find([]*results{r}, r.Part, w.name, metric)
			if found == nil || len(found.ratios(s.other)) == 0 {
				continue
			}
			title := w.name
			if len(w.shown) > 1 {
				title += map[string]string{producersP50: ": p50", readRate: ": the readers"}[metric]
			}
			s.lines = append(s.lines, line{title, found, found.ratios(s.other)})
			shown.Rows = append(shown.Rows, found)
		}
	}
	s.sessions = shown.sessions()
	return s
}

func heading(peer string) string {
	if peer == "chronik" {
		return "Chronik"
	}
	return cmp.Or(headings[peer], peer)
}

func (s summary) table() string {
	var w strings.Builder
	fmt.Fprintf(&w, "| workload | Chronik | %[1]s | ÷ %[1]s | range | ahead |\n|---|---:|---:|---:|---:|---|\n",
		heading(s.other))
	for _, l := range s.lines {
		unit := strings.TrimPrefix(l.Unit, "1")
		fmt.Fprintf(&w, "| %s | %s %s | %s %s | **%.2f** | %.2f–%.2f | %s |\n", l.title, number(l.median("chronik")),
			unit, number(l.median(s.other)), unit, median(l.ratios), slices.Min(l.ratios), slices.Max(l.ratios),
			s.ahead(l))
	}
	for _, session := range s.sessions {
		fmt.Fprintf(&w, "\n%s\n", session)
	}
	writeSkipped(&w, s.skipped)
	return w.String()
}

func writeSkipped(w *strings.Builder, skipped []string) {
	for _, why := range skipped {
		fmt.Fprintf(w, "\nNot measured: %s.\n", why)
	}
}

// ahead names the better peer, if the ratio differs from 1 by more than 5 %.
func (s summary) ahead(l line) string {
	switch better := advantage(l.Unit, median(l.ratios)); {
	case better > 1.05:
		return "Chronik"
	case better < 1/1.05:
		return heading(s.other)
	}
	return "neither"
}

// overTime is the table of the part retention.
func overTime(r *results) string {
	peers := append([]string{"chronik"}, r.columns()...)
	metrics := []string{writeRate, producersP99, nodeMemory, nodeSegments}
	var w strings.Builder
	w.WriteString("| until minute |")
	for _, name := range []string{"produced", "p99", "RSS", "segments"} {
		for _, p := range peers {
			fmt.Fprintf(&w, " %s, %s |", name, heading(p))
		}
	}
	fmt.Fprintf(&w, "\n|---:|%s\n", strings.Repeat("---:|", len(metrics)*len(peers)))
	for _, interval := range r.Rows {
		if interval.Metric != metrics[0] {
			continue
		}
		fmt.Fprintf(&w, "| %s |", interval.Workload)
		for _, metric := range metrics {
			found := find([]*results{r}, r.Part, interval.Workload, metric)
			for _, p := range peers {
				if found != nil && len(found.Values[p]) > 0 {
					fmt.Fprintf(&w, " %s %s", number(found.median(p)), found.Unit)
				}
				w.WriteString(" |")
			}
		}
		w.WriteString("\n")
	}
	fmt.Fprintf(&w, "\n%s\n", r.Rows[0].Session)
	writeSkipped(&w, r.Skipped)
	return w.String()
}
