package health

import (
	"fmt"
	"time"

	"chronik/internal/base/api"
)

// wrongClocks reports the nodes whose clock differs from those of the other nodes.
func wrongClocks(answers []Answer) (all []api.Problem) {
	for _, a := range answers {
		if a.State == nil || a.State.Replicas.ClockAheadSeconds == 0 {
			continue
		}
		node := a.State.Replicas.Node
		ahead := time.Duration(a.State.Replicas.ClockAheadSeconds) * time.Second
		direction := "ahead of"
		risk := "a second wrong clock may remove records too early"
		if ahead < 0 {
			direction = "behind"
			risk = "this node keeps records too long, and may refuse new ones"
		}
		all = append(all, api.Problem{
			Kind: Clock, Level: api.LevelWarning, Nodes: []int32{node},
			Text:   fmt.Sprintf("the clock of node %d is %v %s the other nodes", node, ahead.Abs(), direction),
			Advice: "synchronize the clocks of the nodes; " + risk,
		})
	}
	return all
}
