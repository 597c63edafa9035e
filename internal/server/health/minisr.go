package health

import (
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// BelowMinISR reports the partitions that a node leads, and that lack replicas for acks=all on these nodes.
func BelowMinISR(partitions []string, nodes []int32) []api.GroupProblem {
	if len(partitions) == 0 {
		return nil
	}
	return []api.GroupProblem{{Subject: finding.UnderMinISR.Name, Problem: minISRProblem(partitions, nodes)}}
}

func minISRProblem(partitions []string, nodes []int32) api.Problem {
	return finding.UnderMinISR.On(nodes...).In(partitions...).With(nodesText(nodes)).
		Text(listed(partitions, "below min.insync.replicas, so writes with acks=all fail"))
}

// sumUpMinISR gives the merged reports of the leaders a text about all their partitions. A replica that is missing has
// a problem of its own. Without any, it has caught up since its leader's report, which is then left out.
func sumUpMinISR(problems []api.Problem) []api.Problem {
	i := slices.IndexFunc(problems, finding.UnderMinISR.Is)
	if i < 0 {
		return problems
	}
	confirms := func(p api.Problem) bool { return !finding.UnderMinISR.Is(p) && p.Level != api.LevelNote }
	if !slices.ContainsFunc(problems, confirms) {
		return slices.Delete(problems, i, i+1)
	}

	problems[i] = minISRProblem(problems[i].RaftGroups, problems[i].Nodes)
	return problems
}
