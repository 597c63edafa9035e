package health

import (
	"cmp"
	"fmt"
	"slices"

	"chronik/internal/admin"
)

// mirrorProblems reports copies that have stopped, and those that wait for their source.
func (v *View) mirrorProblems() (all []admin.Problem) {
	var stopped, waiting []string
	var first *admin.TopicCopy
	for _, t := range v.Cluster.Topics {
		if t.Copy != nil && t.Copy.Stopped != "" {
			stopped, first = append(stopped, t.Topic), cmp.Or(first, t.Copy)
		}
	}
	if first != nil {
		all = append(all, admin.Problem{
			Kind: MirrorStopped, Level: admin.LevelWarning,
			Text:   fmt.Sprintf("the copy of %s has stopped: %s", names(stopped), first.Stopped),
			Advice: "'chronik mirror status " + first.Mirror + "' shows the reasons and the commands that go on",
		})
	}
	reasons := map[string]string{}
	for _, r := range v.leaders {
		if r.MirrorWaits != "" {
			waiting, reasons[r.Group] = append(waiting, r.Group), r.MirrorWaits
		}
	}
	slices.Sort(waiting)
	if len(waiting) > 0 {
		all = append(all, admin.Problem{
			Kind: MirrorWaits, Level: admin.LevelWarning, Groups: waiting,
			Text:   fmt.Sprintf("the copy of %s waits: %s", names(waiting), reasons[waiting[0]]),
			Advice: "it goes on by itself; if the source is lost, 'chronik mirror failover' lets clients write here",
		})
	}
	return all
}

var mirrorAdvice = map[string]string{
	admin.MirrorForwards: "check the source, and the right Write of the mirror's user there",
	admin.MirrorGroups: "'chronik mirror status' shows all groups; 'chronik group reset' sets offsets, and " +
		"'chronik mirror alter --groups' leaves groups out",
	admin.MirrorLate: "move the producers that still write there; 'chronik mirror status' counts these records. " +
		"This warning ends ten minutes after the last one",
	admin.MirrorSource: "docs/migrating.md lists the rights in the source; 'chronik mirror alter' leaves topics " +
		"and groups out",
}

// problemsBesideCopies reports the problems of mirrors that stop no copy: one for each mirror and kind.
func problemsBesideCopies(answers []Answer) (all []admin.Problem) {
	texts := map[[2]string][]string{}
	for _, a := range answers {
		if a.State == nil {
			continue
		}
		for _, p := range a.State.Replicas.MirrorProblems {
			key := [2]string{p.Mirror, p.Kind}
			texts[key] = append(texts[key], p.Text)
		}
	}
	for key, some := range texts {
		slices.Sort(some)
		text := fmt.Sprintf("mirror %s: %s", key[0], some[0])
		if len(slices.Compact(some)) > 1 {
			text += "; there are more problems of this kind"
		}
		all = append(all, admin.Problem{
			Kind: key[1], Level: admin.LevelWarning, Text: text, Advice: mirrorAdvice[key[1]],
		})
	}
	slices.SortFunc(all, func(a, b admin.Problem) int { return cmp.Compare(a.Text, b.Text) })
	return all
}
