package health

import (
	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// limitNotes reports the nodes near or above their limit of replicas. They count as healthy, because an operator must
// be able to restart one after the other with more memory.
func limitNotes(answers []Answer) (out []api.Problem) {
	for _, r := range reports(answers) {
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
		out = append(out, finding.TooManyReplicas.On(r.Node).
			Textf("node %d has %d replicas and its limit is %d, so %s", r.Node, r.TopicReplicas, r.MaxReplicas, result))
	}
	return out
}
