package cluster

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/cli/ui"
	"chronik/internal/server/health"
)

// printHealth prints the verdict, and each cause with its effects. In an incident, the impact on clients and the nodes
// come first.
func printHealth(w io.Writer, h *api.Health) {
	triage := health.Triage(h)
	if !h.Healthy {
		ui.Printf(w, "%s: %s\n%s\n", triage.Clients.Text, triage.Clients.Reason, nodesLine(h.Nodes))
	}

	ui.Printf(w, "%s\n", h.Summary)
	for _, cause := range triage.Causes {
		for n, i := range cause.Problems {
			p := h.Problems[i]
			if rest := cause.Problems[n+1:]; len(rest) > 0 && h.Problems[rest[0]].Advice == p.Advice {
				p.Advice = "" // nodes with the same fault share it
			}
			PrintProblem(w, "", p)
		}
		for _, i := range cause.Effects {
			PrintProblem(w, "  ", h.Problems[i])
		}
	}
}

// PrintProblem prints a problem with its level and advice.
func PrintProblem(w io.Writer, indent string, p api.Problem) {
	ui.Printf(w, "%s- %s: %s\n", indent, p.Level, p.Text)
	if p.Advice != "" {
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
