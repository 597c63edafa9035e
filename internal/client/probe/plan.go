package probe

import (
	"slices"

	"chronik/internal/base/api"
)

// wantedReplicas lets the topic survive the stop of a node, whatever the cluster's default is.
const wantedReplicas = 3

// plan has the changes after which each node is the preferred leader of a partition.
type plan struct {
	moved map[int32][]int32 // the new replicas of existing partitions
	added [][]int32         // the replicas of new partitions
}

// planTopic returns the changes for a topic with these replicas. It adds no more partitions than there are nodes.
func planTopic(partitions [][]int32, nodes []api.Node) plan {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n api.Node) bool { return n.Draining })
	pl := plan{moved: map[int32][]int32{}}
	replicas := 0
	if len(partitions) > 0 {
		replicas = len(partitions[0])
	}
	// Only a cluster that has grown gets more replicas. An operator may have lowered them to shrink it.
	grown := len(partitions) < len(nodes)
	if grown {
		replicas = max(replicas, min(wantedReplicas, len(nodes)))
	}
	lacking := slices.Clone(nodes)
	var spare []int32
	for i, p := range partitions {
		if grown && len(p) < replicas {
			pl.moved[int32(i)] = withFollowers(p, replicas, nodes)
		}
		if at := indexOf(lacking, p[0]); at >= 0 {
			lacking = slices.Delete(lacking, at, at+1)
		} else if indexOf(nodes, p[0]) >= 0 { // otherwise a drain moves it
			spare = append(spare, int32(i))
		}
	}
	for _, n := range lacking {
		own := withFollowers([]int32{n.ID}, replicas, nodes)
		switch {
		case len(partitions)+len(pl.added) < len(nodes):
			pl.added = append(pl.added, own)
		case n.Alive && len(spare) > 0:
			pl.moved[spare[0]] = own
			spare = spare[1:]
		}
	}
	return pl
}

func indexOf(nodes []api.Node, id int32) int {
	return slices.IndexFunc(nodes, func(n api.Node) bool { return n.ID == id })
}

// withFollowers adds the nodes after the first replica until there are count replicas. It prefers other racks, and then
// nodes that run.
func withFollowers(replicas []int32, count int, nodes []api.Node) []int32 {
	replicas = slices.Clone(replicas)
	chosen := func(n api.Node) bool { return slices.Contains(replicas, n.ID) }
	cost := func(n api.Node) (sum int) {
		if slices.ContainsFunc(nodes, func(o api.Node) bool { return chosen(o) && o.Rack == n.Rack }) {
			sum += 2
		}
		if !n.Alive {
			sum++
		}
		return sum
	}
	next := indexOf(nodes, replicas[0]) + 1
	for len(replicas) < min(count, len(nodes)) {
		free := slices.DeleteFunc(slices.Concat(nodes[next:], nodes[:next]), chosen)
		replicas = append(replicas, slices.MinFunc(free, func(a, b api.Node) int { return cost(a) - cost(b) }).ID)
	}
	return replicas
}
