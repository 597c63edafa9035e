package health

import (
	"fmt"

	"chronik/internal/base/api"
)

// limitNotes reports the nodes above their limit of replicas. They still count as healthy, because an operator must be
// able to restart one after the other with more memory.
func limitNotes(answers []Answer) (out []api.Problem) {
	for _, a := range answers {
		if a.State == nil {
			continue
		}
		if r := &a.State.Replicas; r.TopicReplicas > r.MaxReplicas {
			out = append(out, api.Problem{
				Kind: TooManyReplicas, Level: api.LevelNote, Nodes: []int32{r.Node},
				Text: fmt.Sprintf("node %d has %d replicas and its limit is %d, so it may not recover from a failure",
					r.Node, r.TopicReplicas, r.MaxReplicas),
				Advice: "delete topics, add nodes or memory, or set node.max_replicas",
			})
		}
	}
	return out
}
