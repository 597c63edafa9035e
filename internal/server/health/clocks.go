package health

import (
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// wrongClocks reports the nodes whose clock differs from those of the other nodes.
func wrongClocks(answers []Answer) (all []api.Problem) {
	for _, r := range reports(answers) {
		ahead := time.Duration(r.ClockAheadSeconds) * time.Second
		direction, risk := "ahead of", "a second wrong clock may remove records too early"
		if ahead < 0 {
			direction, risk = "behind", "this node keeps records too long, and may refuse new ones"
		}
		if ahead != 0 {
			all = append(all, finding.Clock.On(r.Node).Advise("synchronize the clocks of the nodes; "+risk).
				Textf("the clock of node %d is %v %s the other nodes", r.Node, ahead.Abs(), direction))
		}
	}
	return all
}
