package losses

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// Problems is a health check.
func (n *Notes) Problems() []api.GroupProblem { return problems(n.All(), shownNames) }

// Texts describes notes as 'chronik health' does, but names all groups.
func Texts(notes []Note) (texts []string) {
	for _, p := range problems(notes, math.MaxInt) {
		texts = append(texts, p.Text)
	}
	return texts
}

// problems joins the sorted notes of all nodes that have the same cause. A text names at most so many groups.
func problems(notes []Note, most int) (all []api.GroupProblem) {
	for len(notes) > 0 {
		first, more := notes[0], false
		p := finding.LostWrites.Text("")
		for len(notes) > 0 && notes[0].Cause == first.Cause && notes[0].Restored == first.Restored {
			p.Nodes = append(p.Nodes, int32(notes[0].Node))
			p.RaftGroups = append(p.RaftGroups, notes[0].Groups...)
			more, notes = more || notes[0].More, notes[1:]
		}

		slices.Sort(p.RaftGroups)
		p.RaftGroups = slices.Compact(p.RaftGroups)
		p.Text = causeText(first, nodesText(p.Nodes)) + groupsText(p.RaftGroups, more, most)
		all = append(all, api.GroupProblem{Problem: p})
	}
	return all
}

func causeText(note Note, nodes string) string {
	const mayBeLost = "acknowledged writes may be lost, because "
	switch note.Cause {
	case Diverged:
		return "replicas differ, because committed entries on " + nodes + " are missing on their leaders"
	case Differs:
		return "replicas differ, as 'chronik verify' has found and " + nodes + " confirmed"
	case Fork:
		return fmt.Sprintf("%san older copy of the disk of node %d has taken part (found by %s)", mayBeLost,
			note.Restored, nodes)
	case UnsureMajority:
		return mayBeLost + "a majority of the replicas has lost the end of its Raft log (found by " + nodes + ")"
	case Unknown:
	}
	return mayBeLost + "the notes of losses on " + nodes + " cannot be read"
}

func nodesText(nodes []int32) string {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(nodes), "[]"), " ", ", ")
	if len(nodes) == 1 {
		return "node " + list
	}
	return "nodes " + list
}

// shownNames is the number of groups in a text of health or of the log.
const shownNames = 5

func groupsText(groups []string, more bool, most int) string {
	if len(groups) == 0 {
		return ""
	}

	// Operators care most about their topics.
	shown := slices.Clone(groups)
	rank := func(group string) int { return len(group) - len(strings.TrimPrefix(group, "__")) }
	slices.SortStableFunc(shown, func(a, b string) int { return rank(a) - rank(b) })
	text := ": " + strings.Join(shown[:min(len(shown), most)], ", ")

	switch hidden := len(groups) - most; {
	case more:
		return text + " and more than are noted"
	case hidden > 0:
		return fmt.Sprintf("%s and %d more", text, hidden)
	}
	return text
}
