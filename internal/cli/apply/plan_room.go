package apply

import (
	"cmp"
	"context"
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
	replicas := 0
	for _, n := range t.created.parts {
		partitions := cmp.Or(n.Partitions, number("num.partitions"))
		replicas += partitions * cmp.Or(n.Replicas, number("default.replication.factor"))
	}
	for _, n := range t.grown.parts {
		have := t.present[n.Name]
		replicas += (n.Partitions - have.Partitions) * have.ReplicationFactor
	}
	const free = "cluster.free_replicas" // older releases have no limit
	if now.Node[free] != "" && replicas > number(free) {
		t.inputErrors.add(t.file.lines["topics"], "the topics need %d more replicas, and the limits of the nodes "+
			"leave capacity for %d: delete topics, add nodes or memory, or set node.max_replicas",
			replicas, number(free))
	}
	return nil
}
