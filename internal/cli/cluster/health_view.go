package cluster

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/server/health"
)

// printHealth prints the verdict, and each cause with its effects. In an incident, the impact on clients and the nodes
// come first.
func printHealth(w io.Writer, h *api.Health) {
	triage := health.Triage(h)
	if !h.Healthy {
		ui.Printf(w, "%s: %s\n", triage.Clients.Text, triage.Clients.Reason)
		if !triage.Incident.Since.IsZero() { // without a time, it would only repeat the first problem
			ui.Printf(w, "%s %s\n", triage.Incident.Lasting, sinceText(triage.Incident.Since, time.Now()))
		}
		ui.Printf(w, "%s\n", nodesLine(h.Nodes))
	}

	ui.Printf(w, "%s\n", h.Summary)
	for _, cause := range triage.Causes {
		printCause(w, h.Problems, cause)
	}
}

// sinceText returns "since 14:02 (4 min)". The time has the date unless that is today.
func sinceText(since api.Onset, now time.Time) string {
	at, layout := since.Time.In(now.Location()), "15:04"
	if at.Format(time.DateOnly) != now.Format(time.DateOnly) {
		layout = "2006-01-02 15:04"
	}
	lasted := health.Roughly(max(0, now.Sub(at).Seconds()))
	if since.OrEarlier {
		return fmt.Sprintf("since %s or earlier (at least %s)", at.Format(layout), lasted)
	}
	return fmt.Sprintf("since %s (%s)", at.Format(layout), lasted)
}

// printCause prints a fault, and its effects below it. If an effect is worse, that leads, and the fault is marked as
// its cause.
func printCause(w io.Writer, problems []api.Problem, cause adminapi.Cause) {
	indent, label := "", ""
	if slices.Contains(cause.Effects, cause.First) {
		PrintProblem(w, "", problems[cause.First])
		indent, label = "  ", "cause"
	}
	for n, i := range cause.Problems {
		p := problems[i]
		if rest := cause.Problems[n+1:]; len(rest) > 0 && problems[rest[0]].Advice == p.Advice {
			p.Advise() // nodes with the same fault share it
		}
		p.Level = cmp.Or(label, p.Level)
		PrintProblem(w, indent, p)
	}
	for _, i := range cause.Effects {
		if i != cause.First {
			PrintProblem(w, "  ", problems[i])
		}
	}
}

// PrintProblem prints a problem with its level and advice.
func PrintProblem(w io.Writer, indent string, p api.Problem) {
	ui.Printf(w, "%s- %s: %s\n", indent, p.Level, p.Text)
	for i, step := range p.Steps {
		ui.Printf(w, "%s  %d. %s\n", indent, i+1, step)
	}
	if p.Advice != "" && len(p.Steps) == 0 {
		ui.Printf(w, "%s  %s\n", indent, p.Advice)
	}
}

// nodesLine sums up the nodes: "nodes: 2 of 3 up; node 2 backfilling; node 3 unreachable".
func nodesLine(nodes []api.NodeHealth) string {
	up, byState := 0, map[string][]int32{}
	for _, n := range nodes {
		if n.State == api.NodeUp {
			up++
		}
		if state := nodeState(n); state != api.NodeUp {
			byState[state] = append(byState[state], n.Node)
		}
	}

	line := fmt.Sprintf("nodes: %d of %d up", up, len(nodes))
	for _, state := range slices.Sorted(maps.Keys(byState)) {
		ids := byState[state]
		line += fmt.Sprintf("; %s %s %s", ui.Either(len(ids) == 1, "node", "nodes"), ui.NodeList(ids), state)
	}
	return line
}

// nodeState returns the most important fact about a node, in one word.
func nodeState(n api.NodeHealth) string {
	switch {
	case health.Awaited(n):
		return "not-joined"
	case n.Isolated:
		return "isolated"
	case n.Degradation != nil && n.Degradation.Demoted:
		return ui.Either(n.Degradation.RecoverySeconds > 0, "recovering", "demoted")
	case n.State != api.NodeUp:
		return n.State
	case n.Draining:
		return "draining"
	case n.Maintenance != nil:
		return "maintenance"
	case n.Backfill != nil:
		return "backfilling"
	}
	return n.State
}
