package health

import (
	"regexp"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

// nodeStates has the words for a node with a fault: "node 3 is down".
var nodeStates = map[string]string{
	NodeDown:       "down",
	NodeIsolated:   "isolated",
	NodeDegraded:   "degraded",
	NodeStarting:   "not serving clients",
	DiskFull:       "out of disk space",
	DiskNearlyFull: "short of disk space",
}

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
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)

	subject, state := nodesInWords(nodes), nodeStates[first.Kind]
	is, hasBeen := " is ", " has been "
	switch {
	case first.Kind == BrokenLink:
		subject, state = "the network between "+subject, "broken"
	case state == "":
		return adminapi.Incident{Text: gistOf(first.Text)}
	case len(nodes) > 1:
		is, hasBeen = " are ", " have been "
	}
	// Such nodes may well run: a minority cannot tell their death from its own isolation.
	if first.Kind == NodeDown && (2*len(nodes) >= len(h.Nodes) || first.Advice == refusesAdvice) {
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

// runbooks has the page for each kind of problem whose advice may name none.
var runbooks = map[string]string{
	NoMajority:         "docs/operate/runbooks.md#a-majority-of-the-nodes-is-down",
	NodeDown:           "docs/operate/runbooks.md#common-failures",
	NodeUnknown:        "docs/operate/runbooks.md#common-failures",
	NodeIsolated:       "docs/operate/runbooks.md#common-failures",
	NodeDegraded:       "docs/operate/runbooks.md#common-failures",
	BrokenLink:         "docs/operate/runbooks.md#common-failures",
	NoLeader:           "docs/operate/runbooks.md#the-cluster-is-overloaded",
	NodeStarting:       "docs/operate/runbooks.md#watch-a-node-rejoin",
	Returning:          "docs/operate/runbooks.md#watch-a-node-rejoin",
	Receiving:          "docs/operate/runbooks.md#watch-a-node-rejoin",
	Behind:             "docs/operate/runbooks.md#watch-a-node-rejoin",
	Backfilling:        "docs/operate/runbooks.md#watch-a-node-rejoin",
	DiskFull:           "docs/operate/runbooks.md#a-disk-is-full",
	DiskNearlyFull:     "docs/operate/runbooks.md#a-disk-is-full",
	Corrupt:            "docs/operate/runbooks.md#records-are-corrupt",
	CorruptRecords:     "docs/operate/runbooks.md#records-are-corrupt",
	WritesRefused:      "docs/operate/runbooks.md#records-are-corrupt",
	HangingTransaction: "docs/operate/runbooks.md#a-transaction-hangs",
	api.GroupStuck:     "docs/operate/runbooks.md#a-group-falls-behind",
	api.GroupThrottled: "docs/operate/runbooks.md#a-group-falls-behind",
	api.JobFails:       "docs/operate/runbooks.md#a-background-job-fails",
	BackupHistory:      "docs/operate/runbooks.md#the-backup-has-several-histories",
	api.Unconfirmed:    "docs/operate/copies.md#a-cluster-waits-for-a-confirmation",
	CertificateExpires: "docs/operate/runbooks.md#a-certificate-has-expired",
	CertificateRefused: "docs/operate/runbooks.md#a-certificate-has-expired",
	api.ClientLimit:    "docs/operate/runbooks.md#common-failures",
	Backup:             "docs/operate/backups.md",
	ObjectStore:        "docs/operate/object-stores.md",
	WrongStore:         "docs/operate/object-stores.md",
}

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
	if fault.Kind == NodeDown && problems[c.First].Kind == NoMajority {
		return runbooks[NoMajority] // that for one dead node allows a new disk
	}
	return runbooks[fault.Kind]
}
