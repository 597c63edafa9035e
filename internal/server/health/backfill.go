package health

import (
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/cluster/availability"
)

// An incomplete replica counts as a voter everywhere in this package. This file counts the copies of the old records,
// which it lacks (decision 58). It looks only at partitions with such a replica.

func isIncomplete(r api.PartitionReplica) bool { return r.Incomplete && !r.Lost }

// isComplete reports whether the metadata knows of no records that a replica lacks.
func isComplete(r api.PartitionReplica) bool { return recordedFlaws(r).HasAllRecords() }

func backfills(p *api.Partition) bool { return slices.ContainsFunc(p.Replicas, isIncomplete) }

// replicaNodes returns the nodes of some replicas of a partition.
func replicaNodes(p *api.Partition, is func(api.PartitionReplica) bool) (nodes []int32) {
	for _, r := range p.Replicas {
		if is(r) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// backfillOf has the partitions in which one node has an incomplete replica.
type backfillOf struct {
	groups []string
	// copies of voters are complete and online in the partition with the fewest. uneven: another has other numbers.
	copies, voters int
	uneven         bool
}

func (b *backfillOf) add(p *api.Partition, copies int) {
	nodes, _ := target(p)
	all := replicas(p)
	if slices.Contains(nodes, witnessNode(p)) { // it is becoming a replica
		all++
	}
	b.uneven = b.uneven || (len(b.groups) > 0 && (copies != b.copies || all != b.voters))
	if len(b.groups) == 0 || copies < b.copies {
		b.copies, b.voters = copies, all
	}
	b.groups = append(b.groups, p.RaftGroup)
}

// backfillProblems reports the nodes with incomplete replicas, and adds these to their state. h has the problems of
// the voters already.
func (v *View) backfillProblems(h *api.Health, answers []Answer) (out []api.Problem) {
	byNode := map[int32]backfillOf{}
	for _, p := range v.incomplete {
		for _, node := range replicaNodes(p, isIncomplete) {
			b := byNode[node]
			b.add(p, len(replicaNodes(p, v.servesOldRecords)))
			byNode[node] = b
		}
	}

	for i := range h.Nodes {
		n := &h.Nodes[i]
		b, has := byNode[n.Node]
		if !has {
			continue
		}
		n.Backfill = &api.Backfill{Replicas: len(b.groups)}
		if st := answers[i].State; st != nil {
			n.Return = st.Replicas.Return
			if own := st.Replicas.Backfill; own != nil {
				n.Backfill.MissingBytes = own.MissingBytes
			}
		}
		out = append(out, b.problem(n, votesEverywhere(h.Problems, n), slices.ContainsFunc(answers, yieldsToProducers)))
	}
	return out
}

func (b *backfillOf) problem(n *api.NodeHealth, allVote, throttled bool) api.Problem {
	p := finding.Backfilling.On(n.Node).In(b.groups...).Text("")
	what := "old records in " + countPartitions(b.groups)
	switch bytes := n.Backfill.MissingBytes; {
	case bytes >= 1e9: // as in ReturnText
		what = fmt.Sprintf("%.1f GB of %s", float64(bytes)/1e9, what)
	case bytes > 0:
		what = sizeText(bytes) + " of " + what
	}

	switch {
	case n.State != api.NodeUp:
		p.Text = fmt.Sprintf("node %d has yet to backfill %s", n.Node, what)
	case allVote:
		p.Text = fmt.Sprintf("node %d votes in all its partitions, and backfills %s, %s", n.Node, what,
			timeLeftText(n.Return))
	default: // the note about its return has the time
		p.Text = fmt.Sprintf("node %d backfills %s", n.Node, what)
	}

	have := "have"
	if b.uneven {
		have = "have as few as"
	}
	p.Text += fmt.Sprintf("; these records %s %d of %d copies online", have, b.copies, b.voters)
	if n.Return != nil && n.Return.StalledSeconds > 0 {
		p.Advice = stalledAdvice + "; replace no other disk"
	} else if allVote && throttled { // otherwise the note about its return says so
		p.Advice += "; " + throttledAdvice
	}
	return p
}

// lastCopyProblems reports the partitions whose old records are online on one node at most.
func (v *View) lastCopyProblems() (out []api.Problem) {
	var one, offline affected
	var gone []string
	for _, p := range v.incomplete {
		switch online, all := replicaNodes(p, v.servesOldRecords), replicaNodes(p, isComplete); {
		case len(online) == 1:
			one.add(p.RaftGroup, online[0], nil)
		case len(all) == 0:
			gone = append(gone, p.RaftGroup)
		case len(online) == 0:
			for _, node := range all {
				offline.add(p.RaftGroup, node, nil)
			}
		}
	}

	return slices.Concat(
		ifAny(finding.NoCompleteCopy.In(gone...).
			Advise("keep all disks: the replicas fetch the records that another replica or the backup has, and the "+
				"failure of the job backfill names the missing offsets; see docs/operate/runbooks.md#no-replica-is-complete").
			Text(listed(gone, "without a complete replica, so consumers of old records may wait"))),
		ifAny(offline.as(finding.NoCompleteCopy).With(nodesText(offline.nodes)).
			Text(listed(offline.groups, "without a complete replica online, so consumers of old records may wait"))),
		ifAny(one.as(finding.OneCompleteCopy).With(nodesText(one.nodes)).
			Text(listed(one.groups, "with only one complete replica online, on "+nodesText(one.nodes)))))
}

// WaitingConsumers reports the partitions in which a node's clients have waited for missing segments for some time.
func WaitingConsumers(node int32, partitions []string) []api.GroupProblem {
	if len(partitions) == 0 {
		return nil
	}
	return []api.GroupProblem{{Problem: finding.ConsumersWait.On(node).In(partitions...).Textf(
		"consumers of %s wait for old records that node %d lacks, and gets from no other copy: %s",
		countPartitions(partitions), node, partitionNames(partitions))}}
}

// redundancy sums up a verdict that has all its problems.
func (v *View) redundancy() *api.Redundancy {
	r := &api.Redundancy{IncompletePartitions: len(v.incomplete)}
	stops := finding.Any(finding.NoMajority, finding.NoLeader, finding.CorruptMajority)
	r.AllVote = len(v.groups) > 0 && !slices.ContainsFunc(v.Problems, stops)
	for i := range v.Nodes {
		n := &v.Nodes[i]
		r.AllVote = r.AllVote && votesEverywhere(v.Problems, n) && !n.Degradation.Stalled()
		if n.Backfill != nil {
			r.MissingBytes += n.Backfill.MissingBytes
		}
	}
	isNoCopy := func(r api.PartitionReplica) bool { return votes(r) && !v.flawsOf(r).FillsItsRole() }
	r.Complete = r.AllVote && len(v.incomplete) == 0 &&
		!slices.ContainsFunc(v.groups, func(p *api.Partition) bool { return slices.ContainsFunc(p.Replicas, isNoCopy) })
	return r
}

// awaitedBackfill says which backfill a move waits for (rule V3), "" if there is none. stalled is set if no
// complete replica is online to end that wait.
func (v *View) awaitedBackfill(p *api.Partition, m *api.MoveProgress) (text string, stalled bool) {
	if !backfills(p) {
		return "", false
	}
	if !slices.ContainsFunc(p.Replicas, v.servesOldRecords) {
		return p.RaftGroup + " has no complete replica online", true
	}
	staying := slices.DeleteFunc(replicaNodes(p, isIncomplete), func(n int32) bool { return !slices.Contains(m.To, n) })
	needsAll := changesRoles(m) && len(staying) > 0
	if !needsAll && len(m.To)-len(staying) >= availability.Majority(len(m.To)) {
		return "", false
	}
	return fmt.Sprintf("%s waits for its backfill on %s", p.RaftGroup, nodesText(staying)), false
}

// copiesAfter returns the number of complete replicas of a partition that are in sync after the stop. fewer is false
// unless the stop takes a copy of records that another replica still backfills. Without a complete replica, each node
// may have the last copy of some.
func (c *stopCheck) copiesAfter(p *api.Partition) (copies int, fewer bool) {
	if !backfills(p) {
		return 0, false
	}
	if !slices.ContainsFunc(p.Replicas, isComplete) {
		return 0, slices.ContainsFunc(p.Replicas, c.stops)
	}
	for _, r := range p.Replicas {
		switch {
		case !isComplete(r):
		case c.stops(r):
			fewer = true
		case c.flawsOf(p, r).IsCopy():
			copies++
		}
	}
	return copies, fewer
}
