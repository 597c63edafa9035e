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
