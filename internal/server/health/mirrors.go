package health

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// mirrorProblems reports mirrored topics that have stopped, and those that wait for their source.
func (v *View) mirrorProblems() (all []api.Problem) {
	var stopped []string
	var first *api.TopicMirroring
	for _, t := range v.Cluster.Topics {
		if t.Mirroring != nil && t.Mirroring.Stopped != "" {
			stopped, first = append(stopped, t.Topic), cmp.Or(first, t.Mirroring)
		}
	}
	if first != nil {
		all = append(all, finding.MirrorStopped.With(first.Mirror).
			Textf("the mirroring of %s has stopped: %s", names(stopped), first.Stopped))
	}
	waiting, reason := v.ledWith(func(r *api.Replica) (string, bool) { return r.MirrorWaits, r.MirrorWaits != "" })
	waits := finding.MirrorWaits.In(waiting...).Textf("the mirroring of %s waits: %s", names(waiting), reason)
	return append(all, ifAny(waits)...)
}

// otherMirrorProblems reports the problems of mirrors that stop no topic: one for each mirror and kind.
func otherMirrorProblems(answers []Answer) (all []api.Problem) {
	byKind := map[[2]string][]api.MirrorProblem{}
	for _, report := range reports(answers) {
		for _, p := range report.MirrorProblems {
			key := [2]string{p.Mirror, p.Kind}
			byKind[key] = append(byKind[key], p)
		}
	}
	for key, some := range byKind {
		slices.SortFunc(some, api.WorstFirst)
		some = slices.Compact(some)
		all = append(all, finding.Reported(key[1]).RaiseIf(true).
			Textf("mirror %s: %s%s", key[0], some[0].Text, furtherProblems(some[1:])))
	}
	slices.SortFunc(all, func(a, b api.Problem) int { return cmp.Compare(a.Text, b.Text) })
	return all
}

// shownGroups bounds the further consumer groups that the problem of a mirror names.
const shownGroups = 10

// furtherProblems returns the end of a text that describes only the worst problem of a kind.
func furtherProblems(others []api.MirrorProblem) (text string) {
	var groups []string
	for _, p := range others {
		if p.Group != "" && len(groups) < shownGroups {
			groups = append(groups, strconv.Quote(p.Group))
		}
	}
	if len(groups) > 0 {
		text = "; other groups with problems: " + strings.Join(groups, ", ")
	}
	if len(groups) < len(others) {
		text += "; there are more problems of this kind"
	}
	return text
}
