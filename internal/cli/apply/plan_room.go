package apply

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
)

// checkRoom compares all new replicas of the file with the room of the cluster. The dry run of a request does not know
// of the other requests.
func (t *topicPlan) checkRoom(ctx context.Context) error {
	if len(t.created.steps(nil))+len(t.grown.steps(nil)) < 2 {
		return nil
	}
	now, err := nodeSettings(ctx, t.cluster)
	if isRefusal(err) { // topics need no permission on the cluster
		return nil
	}
	if err != nil {
		return err
	}
	number := func(name string) int {
		n, _ := strconv.Atoi(now.Node[name])
		return n
	}
	partitions := map[int]int{} // by replication factor
	for _, n := range t.created.parts {
		factor := cmp.Or(n.Replicas, number("default.replication.factor"))
		partitions[factor] += cmp.Or(n.Partitions, number("num.partitions"))
	}
	for _, n := range t.grown.parts {
		have := t.present[n.Name]
		partitions[have.ReplicationFactor] += n.Partitions - have.Partitions
	}

	replicas, witnessing := 0, t.cluster.Witnessing(ctx, slices.Collect(maps.Keys(partitions))...)
	for factor, n := range partitions {
		replicas += n * witnessing.Voters(factor)
	}
	const free = "cluster.free_replicas" // Kafka does not show it
	if now.Node[free] != "" && replicas > number(free) {
		t.inputErrors.add(t.file.lines["topics"], "the topics need %d more replicas, and the limits of the nodes "+
			"leave capacity for %d: delete topics, add nodes or memory, or set node.max_replicas",
			replicas, number(free))
	}
	return nil
}
