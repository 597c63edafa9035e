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

// The pages with tables, from the directory of the manual.
const (
	manualPage  = "benchmarks.md"
	figuresPage = "../test/suites/bench/figures.md"
	readmePage  = "../README.md"
)

const (
	chartFile = "workloads.svg"
	// These marks of tables are not the name of a part.
	summaryMark, readmeMark      = "summary", "figures"
	faultsMark, readmeFaultsMark = "faults", "figures of faults"
	diskMark                     = "disk"
)

// pageOf returns the page of a table. The manual has those by which a user decides.
func pageOf(mark string) string {
	switch mark {
	case readmeMark, readmeFaultsMark:
		return readmePage
	case summaryMark, faultsMark, replicasPart:
		return manualPage
	}
	return figuresPage
}

// publish prints all results that are kept, and writes the charts beside them. Unless docs is empty, it also renews the
// charts in that directory, and the tables of the pages.
func publish(kept, docs string) error {
	text, err := tables(kept)
	if err != nil {
		return err
	}
	fmt.Print(text)
	return errors.Join(publishSummary(kept, docs), publishFaults(kept, docs), publishDisk(kept, docs),
		publishPart(kept, "", retentionPart, overTime), // no page has such a table
		publishRecovery(kept, docs), publishPart(kept, docs, degradedPart, degradedTables),
		publishPart(kept, docs, replicasPart, replicasTable), publishFairness(kept, docs), publishStages(kept, docs))
}

// summaryOf summarizes the results that are kept of these parts.
func summaryOf(kept string, parts ...string) (summary, error) {
	var all []*results
	for _, part := range parts {
		r, err := openResults(kept, part)
		if err != nil {
			return summary{}, err
		}
		all = append(all, r)
	}
	return summarize(all), nil
}

func publishSummary(kept, docs string) error {
	s, err := summaryOf(kept, workloadsPart)
	if err != nil || len(s.lines) == 0 {
		return err
	}
	return errors.Join(publishTable(docs, summaryMark, s.table()), publishChart(kept, docs, chartFile, s.chart()),
		publishTable(docs, readmeMark, s.readmeTable(loadsInReadme)))
}

func publishFaults(kept, docs string) error {
	s, err := summaryOf(kept, recoveryPart, replicasPart, degradedPart)
	if err != nil || len(s.lines) == 0 {
		return err
	}
	if len(s.lines)+len(s.skipped) < len(trialLines) {
		docs = "" // the run of one part must not take the lines of the others from the manual
	}
	return errors.Join(publishTable(docs, faultsMark, s.table()),
		publishTable(docs, readmeFaultsMark, s.readmeTable(faultsInReadme)))
}

func publishDisk(kept, docs string) error {
	r, err := openResults(kept, workloadsPart)
	if err != nil || diskTable(r) == "" {
		return err
	}
	return publishTable(docs, diskMark, diskTable(r))
}

// publishPart does that for a part with a table of its own.
func publishPart(kept, docs, part string, table func(*results) string) error {
	r, err := openResults(kept, part)
	if err != nil || len(r.Rows) == 0 {
		return err
	}
	return publishTable(docs, part, table(r))
}

func publishRecovery(kept, docs string) error {
	r, err := openResults(kept, recoveryPart)
	if err != nil {
		return err
	}
	if text := recoveryTables(r); text != "" {
		err = publishTable(docs, recoveryPart, text)
	}
	if text := copyTables(r); text != "" {
		err = errors.Join(err, publishTable(docs, copyStage.name, text))
	}
	if text := awayTables(r); text != "" {
		err = errors.Join(err, publishTable(docs, awayStage.name, text))
	}
	return err
}

func publishFairness(kept, docs string) error {
	r, err := openResults(kept, fairnessPart)
	if err != nil || len(r.Rows) == 0 {
		return err
	}
	return errors.Join(publishTable(docs, fairnessPart, fairnessTable(r)),
		publishChart(kept, docs, fairnessChartFile, fairnessChart(r)))
}

func publishStages(kept, docs string) error {
	r, err := openResults(kept, stagesPart)
	if err != nil || !hasStageLoads(r) {
		return err
	}
	if err := checkStages(r); err != nil {
		return err
	}
	return publishTable(docs, stagesPart, stagesTables(r))
}

func publishTable(docs, mark, table string) error {
	fmt.Print("\n", table)
	if docs == "" || table == "" {
		return nil
	}
	return renew(filepath.Join(docs, pageOf(mark)), mark, table)
}

func publishChart(kept, docs, file, chart string) error {
	err := os.WriteFile(filepath.Join(kept, file), []byte(chart), 0o644)
	if docs == "" {
		return err
	}
	return errors.Join(err, os.WriteFile(filepath.Join(docs, "images", file), []byte(chart), 0o644))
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

// diskTable compares Chronik with the bare disk. It is empty if no such workload was measured.
func diskTable(r *results) string {
	var lines strings.Builder
	for _, w := range workloads {
		of := func(metric string) *row { return find([]*results{r}, r.Part, w.name, metric) }
		if share := of(bareDiskShare); share != nil && len(share.Values["chronik"]) > 0 {
			fmt.Fprintf(&lines, "| %s | %s MB/s | %s MB/s | **%.2f** |\n", w.name,
				number(of(writeRate).median("chronik")), number(of(bareDiskRate).median("chronik")),
				share.median("chronik"))
		}
	}
	if lines.Len() == 0 {
		return ""
	}
	return "| workload | Chronik | the bare disk, for three replicas | ÷ the bare disk |\n" +
		"|---|---:|---:|---:|\n" + lines.String() + "\n" + r.conditions()
}

func heading(peer string) string {
	if peer == "chronik" {
		return "Chronik"
	}
	return cmp.Or(headings[peer], peer)
}

func writeSkipped(w *strings.Builder, skipped []string) {
	for _, why := range skipped {
		fmt.Fprintf(w, "\nNot measured: %s.\n", why)
	}
}

// conditions returns the text below a table of the page: a line for each build and machine, with its methods. It names
// other work on the machine only if that may have spoiled the figures.
func (r *results) conditions() string {
	var runs []string
	methods := map[string][]string{}
	var otherWork float64
	for _, row := range r.Rows {
		s := row.Session
		if s.Others != nil {
			otherWork = max(otherWork, *s.Others)
		}
		subject, _, _ := strings.Cut(s.Peers["chronik"], ",") // the settings come after it
		if subject == "" && r.hasChronikLike(s) {
			continue
		}
		hardware := strings.SplitAfter(s.Machine, " GiB")[0] // the software comes after it
		run := cmp.Or(subject, "The other server") + " ran on " + hardware
		if methods[run] == nil {
			runs = append(runs, run)
		}
		if !slices.Contains(methods[run], s.Method) {
			methods[run] = append(methods[run], s.Method)
		}
	}

	var text strings.Builder
	for _, run := range runs {
		fmt.Fprintf(&text, "%s: %s.", run, methods[run][0])
		if others := methods[run][1:]; len(others) > 0 {
			fmt.Fprintf(&text, " Other rows had %s.", strings.Join(others, ", or "))
		}
		text.WriteString("\n")
	}
	if otherWork > quietPercent {
		fmt.Fprintf(&text, "Other work took up to %.0f %% of the machine.\n", otherWork)
	}
	return text.String()
}

// hasChronikLike reports whether Chronik was measured on the machine of a session, and with its method.
func (r *results) hasChronikLike(s *session) bool {
	return slices.ContainsFunc(r.Rows, func(w *row) bool {
		return w.Session.Peers["chronik"] != "" && w.Session.Machine == s.Machine && w.Session.Method == s.Method
	})
}

// overTime is the table of the part retention. It compares the beginning of a run with its end.
func overTime(r *results) string {
	var w strings.Builder
	w.WriteString("| | first third | last third | lowest | highest |\n|---|---:|---:|---:|---:|\n")
	for _, metric := range []string{writeRate, producersP99, nodeMemory, nodeSegments} {
		for _, peer := range append([]string{"chronik"}, r.columns()...) {
			values, unit := r.series(metric, peer)
			if len(values) == 0 {
				continue
			}
			third := max(1, len(values)/3)
			early, late := median(values[:third]), median(values[len(values)-third:])
			fmt.Fprintf(&w, "| %s: %s |", heading(peer), metric)
			for _, v := range []float64{early, late, slices.Min(values), slices.Max(values)} {
				fmt.Fprintf(&w, " %s %s |", number(v), unit)
			}
			w.WriteString("\n")
		}
	}
	w.WriteString("\n" + r.conditions())
	writeSkipped(&w, r.Skipped)
	return w.String()
}

// series returns a peer's values of one metric, in the order of the rows.
func (r *results) series(metric, peer string) (values []float64, unit string) {
	for _, row := range r.Rows {
		if row.Metric == metric && len(row.Values[peer]) > 0 {
			values = append(values, row.median(peer))
			unit = row.Unit
		}
	}
	return values, unit
}
