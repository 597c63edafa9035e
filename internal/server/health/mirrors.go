package health

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/api"
)

// mirrorProblems reports mirrored topics that have stopped, and those that wait for their source.
func (v *View) mirrorProblems() (all []api.Problem) {
	var stopped, waiting []string
	var first *api.TopicMirroring
	for _, t := range v.Cluster.Topics {
		if t.Mirroring != nil && t.Mirroring.Stopped != "" {
			stopped, first = append(stopped, t.Topic), cmp.Or(first, t.Mirroring)
		}
	}
	if first != nil {
		all = append(all, api.Problem{
			Kind: MirrorStopped, Level: api.LevelWarning,
			Text:   fmt.Sprintf("the mirroring of %s has stopped: %s", names(stopped), first.Stopped),
			Advice: "'chronik mirror status " + first.Mirror + "' shows the reasons and the next commands",
		})
	}
	reasons := map[string]string{}
	for _, r := range v.leaders {
		if r.MirrorWaits != "" {
			waiting, reasons[r.RaftGroup] = append(waiting, r.RaftGroup), r.MirrorWaits
		}
	}
	slices.Sort(waiting)
	if len(waiting) > 0 {
		all = append(all, api.Problem{
			Kind: MirrorWaits, Level: api.LevelWarning, RaftGroups: waiting,
			Text:   fmt.Sprintf("the mirroring of %s waits: %s", names(waiting), reasons[waiting[0]]),
			Advice: "it continues by itself; if the source is lost, 'chronik mirror failover' lets clients write here",
		})
	}
	return all
}

var mirrorAdvice = map[string]string{
	api.MirrorForwards: "check the source, and the permission Write of the mirror's user there",
	api.MirrorGroups: "stop a group that began without its offsets, and set them with 'chronik group reset'; " +
		"move a group that still reads in the source to this cluster; give the mirror's user the permission Describe " +
		"for a group that waits, or whose offsets do not follow; resume a topic, or end a transaction, for which " +
		"offsets wait. 'chronik mirror status' shows all groups, and " +
		"'chronik mirror alter --groups' leaves groups out",
	api.MirrorLate: "move the producers that still write there; 'chronik mirror status' counts these records. " +
		"This warning ends ten minutes after the last one",
	api.MirrorRollbackCopy: "a revert may fail until this is solved; 'chronik mirror status' shows the next commands, and " +
		"'chronik mirror promote --keep-source 0' ends the rollback copy. If the clients have moved back to the " +
		"source, follow docs/migrate/from-kafka.md#if-chronik-comes-back",
	api.MirrorSource: "docs/reference/permissions.md#mirrors lists the permissions in the source; 'chronik mirror alter' leaves topics " +
		"and groups out",
}

// otherMirrorProblems reports the problems of mirrors that stop no topic: one for each mirror and kind.
func otherMirrorProblems(answers []Answer) (all []api.Problem) {
	byKind := map[[2]string][]api.MirrorProblem{}
	for _, a := range answers {
		if a.State == nil {
			continue
		}
		for _, p := range a.State.Replicas.MirrorProblems {
			key := [2]string{p.Mirror, p.Kind}
			byKind[key] = append(byKind[key], p)
		}
	}
	for key, some := range byKind {
		slices.SortFunc(some, api.WorstFirst)
		some = slices.Compact(some)
		text := fmt.Sprintf("mirror %s: %s%s", key[0], some[0].Text, furtherProblems(some[1:]))
		all = append(all, api.Problem{
			Kind: key[1], Level: api.LevelWarning, Text: text, Advice: mirrorAdvice[key[1]],
		})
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
