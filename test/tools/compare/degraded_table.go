//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"

	"chronik/test/lib/harness/hosts"
)

// atLeast is the sign of a figure whose records still waited at the end of the fault.
const atLeast = ">"

var (
	wholeRun       = quantity{"the run", ""} // only for its failure
	faultLength    = quantity{"length of the fault", "s"}
	usualP99       = quantity{"p99 without a fault", "ms"}
	degradedP99    = quantity{"p99 after 15 s", "ms"}
	degradedRatio  = quantity{"p99 after 15 s ÷ p99 without a fault", ""}
	healthSays     = quantity{"health says", ""}
	healthNames    = quantity{"problems of health that name the node", ""}
	checkedRecords = quantity{"acknowledged records that were checked", ""}

	busyLength  = quantity{"time under full load", "min"}
	busyRate    = quantity{"produced", "MB/s"}
	busyPasses  = quantity{"passes of compaction", ""}
	busyUploads = quantity{"uploaded backups", "GB"}
	busyReturns = quantity{"rejoins of a node with empty disks", ""}
	demotions   = quantity{"demotions", ""}
)

func longestWait(library string) quantity { return quantity{"longest wait of " + library, "s"} }
func unanswered(library string) quantity  { return quantity{"unanswered records of " + library, "%"} }

// outcome is the results of one peer with one fault.
type outcome struct {
	peer string // its heading
	rows map[quantity]*row
}

func outcomes(r *results, fault string) (all []outcome) {
	for _, peer := range append([]string{"chronik"}, r.columns()...) {
		o := outcome{heading(peer), map[quantity]*row{}}
		for _, w := range r.Rows {
			if w.Workload == fault+", "+o.peer {
				o.rows[quantity{w.Metric, w.Unit}] = w
			}
		}
		if len(o.rows) > 0 {
			all = append(all, o)
		}
	}
	return all
}

func (o outcome) cells(quantities ...quantity) string {
	var all []string
	for _, q := range quantities {
		text := recoveryCell(o.rows[q])
		if q.unit == "" && q != degradedRatio { // a count
			text = strings.TrimSuffix(strings.TrimSuffix(text, ".00"), ".0")
		}
		all = append(all, text)
	}
	return strings.Join(all, " | ")
}

// degradedTables has a table for the faults, one for the words of health, and one for the run without a fault.
func degradedTables(r *results) string {
	var figures, health, busy, failures string
	for _, f := range hosts.Faults {
		title := f.Text
		for _, o := range outcomes(r, f.Name) {
			figures += fmt.Sprintf("| %s | %s | %s |\n", title, o.peer,
				o.cells(longestWait(franzGo), longestWait(javaClient), longestWait(librdkafka), unanswered(franzGo),
					degradedP99, degradedRatio, lostRecords))
			if o.peer == heading("chronik") {
				health += fmt.Sprintf("| %s | %s |\n", f.Text, o.cells(healthSays))
			}
			title = ""
		}
	}
	for _, o := range outcomes(r, noFault) {
		busy += fmt.Sprintf("| %s | %s |\n", o.peer,
			o.cells(busyLength, busyRate, busyPasses, busyUploads, busyReturns, demotions, lostRecords))
	}
	for _, w := range r.Rows {
		if w.Failure != "" {
			failures += fmt.Sprintf("Failed with %s: %s.\n", w.Workload, w.Failure)
		}
	}
	blocks := []string{
		headed(figures, "| fault of one host | system | longest wait | with Java | with librdkafka | unanswered | "+
			"p99 after 15 s | ÷ without a fault | lost records |\n|---|---|"+strings.Repeat("---:|", 7)),
		headed(health, "| fault of one host | the first problem in `chronik health` |\n|---|---|"),
		headed(busy, "| no fault | full load | produced | passes of compaction | backups | rejoins of a node | "+
			"demotions | lost records |\n|---|"+strings.Repeat("---:|", 7)),
		failures, r.conditions(),
	}
	var skipped strings.Builder
	writeSkipped(&skipped, r.Skipped)
	return strings.Join(slices.DeleteFunc(blocks, func(s string) bool { return s == "" }), "\n") + skipped.String()
}

// headed returns a table, or nothing if it has no rows.
func headed(rows, head string) string {
	if rows == "" {
		return ""
	}
	return head + "\n" + rows
}
