package controller

import (
	"maps"
	"slices"

	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/rebalance"
)

// growInternal returns more replicas for the internal groups if there are nodes for them. A cluster that grows from one
// node would otherwise lose its consumer groups and its schemas with that node.
func (s situation) growInternal() []rebalance.Change {
	want := s.internalReplicas()
	var few []*metadata.Partition
	for _, p := range s.internalGroups() {
		if p.Move == nil && len(p.ReplicaNodes()) < want {
			few = append(few, p)
		}
	}
	if len(few) == 0 {
		return nil
	}
	changes, _ := s.Replication(few, want) // a later pass tries those that are blocked again
	return changes
}

// growTopics returns more replicas for partitions that were created while the cluster had too few nodes for their
// replication factor. Each pass plans one factor, because a plan does not see the changes of another one.
func (s situation) growTopics() []rebalance.Change {
	nodes := s.livingNodes()
	few := map[int][]*metadata.Partition{}
	for p := range s.Image.RaftGroups() {
		// Two nodes are too few for a factor of three: the partition would stop with either, and neither could drain.
		factor := int(p.WantedReplicas)
		if factor == 0 || nodes < min(factor, 3) || p.Move != nil || !p.Settled() {
			continue
		}
		if want := min(factor, nodes); len(p.ReplicaNodes()) < want {
			few[want] = append(few[want], p)
		}
	}

	for _, want := range slices.Sorted(maps.Keys(few)) {
		changes, _ := s.Replication(few[want], want) // a later pass tries those that are blocked again
		if changes = s.withinLimit(changes); len(changes) > 0 {
			return changes
		}
	}
	return nil
}

// withinLimit returns a first part of the changes that the nodes' limits of replicas admit. A command is refused whole.
func (s situation) withinLimit(changes []rebalance.Change) []rebalance.Change {
	for ; len(changes) > 0; changes = changes[:len(changes)/2] {
		cmd := &metadata.AssignReplicas{RaftGroups: assignments(changes, ReasonGrowth)}
		if s.Image.Admit(cmd, s.Limit, nil).Refusal() == nil {
			break
		}
	}
	return changes
}

// keptFactors returns assignments that end the growth of those partitions that have n replicas already.
func keptFactors(t *metadata.Topic, n int) (kept []metadata.NewAssignment) {
	for _, p := range t.Partitions {
		if int(p.WantedReplicas) > n && len(p.TargetNodes()) == n {
			same := rebalance.Change{Partition: p, Nodes: p.TargetNodes()}
			kept = append(kept, same.Assignment(ReasonReplication))
		}
	}
	return kept
}
