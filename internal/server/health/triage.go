package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/client/adminapi"
)

// Triage decides whether clients are affected, and sorts the problems under their causes. It needs only the verdict,
// so a command can apply it after it has added findings of its own.
func Triage(h *api.Health) adminapi.Triage {
	t := adminapi.Triage{Clients: clientImpact(h), Causes: causesOf(h.Problems)}
	if !h.Healthy && len(t.Causes) > 0 {
		t.Incident = incidentOf(h, t.Causes[0])
	}
	return t
}

func clientImpact(h *api.Health) adminapi.ClientImpact {
	if reason := symptomsOf(h.Problems); reason != "" {
		return adminapi.ClientImpact{Affected: adminapi.AffectedYes, Text: "clients are affected", Reason: reason}
	}
	if reason := cmp.Or(caveatAboutNodes(h), caveatAboutProblems(h.Problems)); reason != "" {
		return adminapi.ClientImpact{Affected: adminapi.AffectedUnknown, Text: "clients may be affected", Reason: reason}
	}
	return adminapi.ClientImpact{
		Affected: adminapi.AffectedNo, Text: "clients are not affected", Reason: "all partitions are available",
	}
}

// symptomsOf describes the errors among the problems, "" if there are none.
func symptomsOf(problems []api.Problem) string {
	var texts []string
	for _, p := range problems {
		if p.Level != api.LevelError {
			continue
		}
		if text := cmp.Or(finding.Of(p).Symptom, p.Text); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, "; ")
}

// caveatAboutNodes returns why the absence of errors proves nothing, or "".
func caveatAboutNodes(h *api.Health) string {
	for _, n := range h.Nodes {
		switch {
		case n.Isolated:
			return fmt.Sprintf("clients may still use node %d, which is isolated", n.Node)
		case n.State == api.NodeUnknown:
			return fmt.Sprintf("the state of node %d is unknown", n.Node)
		case n.Leaders == 0:
		case n.State == api.NodeStarting:
			return fmt.Sprintf("node %d leads partitions, but does not serve clients", n.Node)
		case n.Degradation != nil && n.Degradation.RecoverySeconds == 0 && n.Degradation.Cause != api.Flapping:
			return fmt.Sprintf("node %d is degraded, and leads partitions", n.Node)
		}
	}

	if !slices.ContainsFunc(h.Nodes, func(n api.NodeHealth) bool { return n.State == api.NodeUp }) {
		return "no node reports that it serves clients"
	}
	return ""
}

// caveatAboutProblems returns the text of the first problem that clients may notice, or "".
func caveatAboutProblems(problems []api.Problem) string {
	for _, p := range problems {
		if rank(p.Level) <= rank(finding.Of(p).Noticed) {
			return p.Text
		}
	}
	return ""
}

// causesOf sorts problems, which have the worst first, under their causes. One without a known cause stands alone.
func causesOf(problems []api.Problem) (all []adminapi.Cause) {
	taken := make([]bool, len(problems))
	take := func(is func(api.Problem) bool) (indexes []int) {
		for i, p := range problems {
			if !taken[i] && is(p) {
				taken[i], indexes = true, append(indexes, i)
			}
		}
		return indexes
	}

	for _, f := range finding.Faults() {
		// A degradation that is only a note is over, or too slight to explain anything.
		roots := take(func(p api.Problem) bool {
			return f.Is(p) && (f != finding.NodeDegraded || p.Level != api.LevelNote)
		})
		if len(roots) == 0 {
			continue
		}
		hasFault := func(node int32) bool {
			return slices.ContainsFunc(roots, func(i int) bool { return slices.Contains(problems[i].Nodes, node) })
		}
		effects := take(func(p api.Problem) bool {
			return finding.Any(f.Effects...)(p) && (f.AnyNode || slices.ContainsFunc(p.Nodes, hasFault))
		})
		all = append(all, adminapi.Cause{Problems: roots, Effects: effects})
	}
	for _, i := range take(func(api.Problem) bool { return true }) {
		all = append(all, adminapi.Cause{Problems: []int{i}})
	}

	worst := func(c adminapi.Cause) int { return slices.Min(slices.Concat(c.Problems, c.Effects)) }
	slices.SortFunc(all, func(a, b adminapi.Cause) int { return cmp.Compare(worst(a), worst(b)) })
	for i := range all {
		c := &all[i]
		c.First = c.Problems[0]
		if w := worst(*c); rank(problems[w].Level) < rank(problems[c.First].Level) {
			c.First = w
		}
		c.Runbook = runbookOf(problems, *c)
	}
	return all
}

// AffectedTopics returns the sorted topics that errors concern. The problems must name all their Raft groups.
func AffectedTopics(problems []api.Problem) []string {
	topics := map[string]bool{}
	for _, p := range problems {
		if p.Level != api.LevelError {
			continue
		}
		for _, group := range p.RaftGroups {
			if topic, partition := cutPartition(group); partition >= 0 {
				topics[topic] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(topics))
}
