package health

import (
	"fmt"

	"chronik/internal/base/api"
)

// limitNotes reports the nodes near or above their limit of replicas. They count as healthy, because an operator must
// be able to restart one after the other with more memory.
func limitNotes(answers []Answer) (out []api.Problem) {
	for _, a := range answers {
		if a.State == nil {
			continue
		}
		r := &a.State.Replicas
		var result string
		switch {
		case r.MaxReplicas == 0 || r.TopicReplicas < r.MaxReplicas-r.MaxReplicas/20:
			continue
		case r.TopicReplicas > r.MaxReplicas:
			result = "it may not recover from a failure"
		case r.TopicReplicas == r.MaxReplicas:
			result = "new partitions are refused"
		default:
			result = "new partitions will soon be refused"
		}
		out = append(out, api.Problem{
			Kind: TooManyReplicas, Level: api.LevelNote, Nodes: []int32{r.Node},
			Text: fmt.Sprintf("node %d has %d replicas and its limit is %d, so %s", r.Node, r.TopicReplicas,
				r.MaxReplicas, result),
			Advice: "delete topics, add nodes or memory, or set node.max_replicas",
		})
	}
	return out
}
