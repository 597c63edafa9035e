package health

import (
	"regexp"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/client/adminapi"
)

// incidentOf says in a few words what the fault of a cause is, and since when.
func incidentOf(h *api.Health, c adminapi.Cause) adminapi.Incident {
	first := h.Problems[c.Problems[0]]
	var nodes []int32
	since, isKnown := first.Since, true
	for _, i := range c.Problems {
		p := h.Problems[i]
		nodes = append(nodes, p.Nodes...)
		isKnown = isKnown && !p.Since.IsZero()
		if p.Since.Time.After(since.Time) {
			since = p.Since
		}
	}
	nodes = distinct(nodes)

	subject, state := nodesInWords(nodes), finding.Of(first).State
	is, hasBeen := " is ", " has been "
	switch {
	case finding.BrokenLink.Is(first):
		subject, state = "the network between "+subject, "broken"
	case state == "":
		return adminapi.Incident{Text: gistOf(first.Text)}
	case len(nodes) > 1:
		is, hasBeen = " are ", " have been "
	}
	// Such nodes may well run: a minority cannot tell their death from its own isolation.
	if finding.NodeDown.Is(first) && (2*len(nodes) >= len(h.Nodes) || first.Advice == refusesAdvice) {
		state = "unreachable"
	}

	incident := adminapi.Incident{Text: subject + is + state}
	if isKnown {
		incident.Lasting, incident.Since = subject+hasBeen+state, since
	}
	return incident
}

// nodesInWords returns "nodes 2 and 3".
func nodesInWords(nodes []int32) string {
	if last := len(nodes) - 1; last > 0 && last < shownNames {
		return "nodes " + names(nodes[:last]) + " and " + names(nodes[last:])
	}
	return nodesText(nodes)
}

// gistOf returns the text of a problem without the names and errors that follow its statement.
func gistOf(text string) string {
	const shortest = len("nodes 10, 11: ") // a shorter part only says whose problem it is
	if len(text) > shortest {
		if end := endOfStatement.FindStringIndex(text[shortest:]); end != nil {
			return text[:shortest+end[0]]
		}
	}
	return text
}

var (
	endOfStatement = regexp.MustCompile(`[:;] `)
	runbookPath    = regexp.MustCompile(`docs/operate/runbooks\.md#[a-z0-9-]+`)
)

// runbookOf returns the runbook of a cause, or "". Advice knows the case best, and the fault comes before its effects:
// to repair a broken link also ends the loss of a majority.
func runbookOf(problems []api.Problem, c adminapi.Cause) string {
	fault := problems[c.Problems[0]]
	for _, advice := range []string{problems[c.First].Advice, fault.Advice} {
		advice = strings.ReplaceAll(advice, api.IfDisksAreLost, "") // nothing shows that they are
		if named := runbookPath.FindString(advice); named != "" {
			return named
		}
	}
	if finding.NodeDown.Is(fault) && finding.NoMajority.Is(problems[c.First]) {
		return finding.NoMajority.Runbook // that for one dead node allows a new disk
	}
	return finding.Of(fault).Runbook
}
