package health

import (
	"fmt"
	"maps"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
)

// A witness counts as a voter everywhere in this package, and never as a copy (decision 66).

func isWitness(r api.PartitionReplica) bool { return r.Witness }

func becomesWitness(p *api.Partition, r api.PartitionReplica) bool {
	return !r.Witness && p.Move != nil && p.Move.Witness == r.Node
}

// witnessNode returns the node of the witness that votes, 0 if there is none.
func witnessNode(p *api.Partition) int32 {
	for _, r := range p.Replicas {
		if r.Witness && votes(r) {
			return r.Node
		}
	}
	return 0
}

// target returns the nodes of the replicas and of the witness after the move of a partition, if it has one.
func target(p *api.Partition) (nodes []int32, witness int32) {
	if m := p.Move; m != nil && len(m.Nodes) > 0 {
		return m.Nodes, m.Witness
	}
	return assignedNodes(p), witnessNode(p)
}

// witnessIDs returns the ids of all witnesses.
func witnessIDs(groups []*api.Partition) map[uint64]bool {
	ids := map[uint64]bool{}
	for _, p := range groups {
		for _, r := range p.Replicas {
			if r.Witness {
				ids[r.ReplicaID] = true
			}
		}
	}
	return ids
}

// witnessesAmong counts the witnesses among the replicas of a node.
func (v *View) witnessesAmong(rows []Row) (n int) {
	for i := range rows {
		if v.witnesses[rows[i].ReplicaID] {
			n++
		}
	}
	return n
}

// witnessNotes reports the partitions that lack a witness and are not getting one, by replication factor.
func (v *View) witnessNotes(answers []Answer) (notes []api.Problem) {
	byFactor := map[int]*api.Problem{}
	for _, t := range v.Cluster.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			nodes, witness := target(p)
			if witness != 0 || !availability.NeedsWitness(len(nodes)) || v.lacksMajority(p.RaftGroup) {
				continue
			}
			note := byFactor[len(nodes)]
			if note == nil {
				note = new(finding.NoWitness.Advise(v.witnessAdvice(nodes, answers)).Text(""))
				byFactor[len(nodes)] = note
			}
			note.RaftGroups = append(note.RaftGroups, p.RaftGroup)
		}
	}

	for _, factor := range slices.Sorted(maps.Keys(byFactor)) {
		note := byFactor[factor]
		harm := "writes stop while one of their nodes is down, and for good if one of their disks is lost"
		if factor > 2 {
			harm = fmt.Sprintf("they survive no more failures than with %d", factor-1)
		}
		note.Text = fmt.Sprintf("%s with %d replicas and no witness, so %s: %s",
			countPartitions(note.RaftGroups), factor, harm, Ranges(note.RaftGroups))
		notes = append(notes, *note)
	}
	return notes
}

// witnessAdvice says why a partition with replicas on these nodes has no witness, and what helps.
func (v *View) witnessAdvice(nodes []int32, answers []Answer) string {
	var others, unfit, atLimit []int32
	for i, n := range v.Cluster.Nodes {
		if n.Draining || slices.Contains(nodes, n.ID) {
			continue
		}
		others = append(others, n.ID)
		switch st := answers[i].State; {
		case st == nil || v.model.Condition(ident.NodeID(n.ID)) > availability.Slow:
			unfit = append(unfit, n.ID)
		case st.Replicas.MaxReplicas > 0 && st.Replicas.TopicReplicas >= st.Replicas.MaxReplicas:
			atLimit = append(atLimit, n.ID)
		}
	}

	switch {
	case len(others) == 0:
		return "a witness needs a node without a replica of the partition: add a node"
	case !v.Cluster.AllowsWitnesses && v.Cluster.UpgradeHold != nil:
		return "the upgrade is held at formats without witnesses: 'chronik cluster upgrade finalize' adds them"
	case len(unfit)+len(atLimit) < len(others):
		return "the cluster adds the witnesses by itself"
	case len(atLimit) > 0:
		return fmt.Sprintf("a witness counts against the limit of replicas, which is reached on %s: delete topics, add "+
			"nodes or memory, or set node.max_replicas", nodesText(atLimit))
	}
	return fmt.Sprintf("the witnesses wait for a healthy node with disk space: see %s", nodesText(unfit))
}

// awaitedWitness says what the new witness of a move waits for, "" if there is none. stalled is set
// if that is a replica which does not answer (rule V17).
func (v *View) awaitedWitness(m *api.MoveProgress) (text string, stalled bool) {
	if !getsNewWitness(m) {
		return "", false
	}
	for _, node := range m.From {
		if v.isDown(node) && slices.Contains(m.To, node) {
			return fmt.Sprintf("the new witness of %s waits for node %d, which does not answer", m.RaftGroup, node), true
		}
	}
	return fmt.Sprintf("node %d becomes the witness of %s", m.ToWitness, m.RaftGroup), false
}

// getsNewWitness reports whether a move puts the witness on a node that has no voter of the partition yet.
func getsNewWitness(m *api.MoveProgress) bool {
	return m.ToWitness != 0 && m.ToWitness != m.FromWitness && !slices.Contains(m.From, m.ToWitness)
}

// changesRoles reports whether a move makes the witness a replica, or a replica the witness.
func changesRoles(m *api.MoveProgress) bool {
	return slices.Contains(m.To, m.FromWitness) || slices.Contains(m.From, m.ToWitness)
}
