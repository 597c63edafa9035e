package health

import (
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/semver"
)

// UnderMinISR is the kind of the problem of partitions that have a majority, but too few replicas for acks=all.
const UnderMinISR = "under_min_isr"

// BelowMinISR reports the partitions that a node leads, and that lack replicas for acks=all on these nodes.
func BelowMinISR(partitions []string, nodes []int32) []api.GroupProblem {
	if len(partitions) == 0 {
		return nil
	}
	return []api.GroupProblem{{Subject: UnderMinISR, Problem: minISRProblem(partitions, nodes)}}
}

func minISRProblem(partitions []string, nodes []int32) api.Problem {
	return api.Problem{
		Kind: UnderMinISR, Level: api.LevelError, RaftGroups: partitions, Nodes: nodes,
		Text: fmt.Sprintf("%s below min.insync.replicas, so writes with acks=all fail: %s",
			countPartitions(partitions), partitionNames(partitions)),
		Advice: fmt.Sprintf("bring %s back in sync, or lower min.insync.replicas if it exceeds a majority",
			nodesText(nodes)),
	}
}

// sumUpMinISR gives the merged reports of the leaders a text about all their partitions. A replica that is missing has
// a problem of its own. Without any, it has caught up since its leader's report, which is then left out.
func sumUpMinISR(problems []api.Problem) []api.Problem {
	i := slices.IndexFunc(problems, func(p api.Problem) bool { return p.Kind == UnderMinISR })
	if i < 0 {
		return problems
	}
	confirms := func(p api.Problem) bool { return p.Kind != UnderMinISR && p.Level != api.LevelNote }
	if !slices.ContainsFunc(problems, confirms) {
		return slices.Delete(problems, i, i+1)
	}

	problems[i] = minISRProblem(problems[i].RaftGroups, problems[i].Nodes)
	return problems
}

// reportsMinISR reports whether a node of this version would report UnderMinISR.
func reportsMinISR(version string) bool { return !semver.Before(version, "0.9") }
