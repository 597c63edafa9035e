package health

import (
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/replicastate"
)

// affected has the partitions and nodes with one kind of problem.
type affected struct {
	groups []string
	nodes  []int32
	// reason and causes are those of the first replica that has a reason.
	reason string
	causes replicastate.Causes
	// witness is set if one of the replicas is a witness.
	witness bool
}

// add takes the row of the replica, or nil.
func (a *affected) add(group string, node int32, row *Row) {
	if n := len(a.groups); n == 0 || a.groups[n-1] != group { // the replicas of a Raft group come one after the other
		a.groups = append(a.groups, group)
	}
	if !slices.Contains(a.nodes, node) {
		a.nodes = append(a.nodes, node)
		slices.Sort(a.nodes)
	}
	if a.reason == "" && row != nil {
		a.reason, a.causes = row.Reason, row.Causes
	}
}

// replicaProblems reports partitions that serve, but not with all their replicas.
func (v *View) replicaProblems(answers []Answer) []api.Problem {
	found := map[string]*affected{Corrupt: {}, Receiving: {}, Behind: {}, TooFewReplicas: {}}
	if slices.ContainsFunc(answers, func(a Answer) bool { return a.Newer }) {
		found[Behind].add(metaGroup, v.Cluster.Node, nil)
	}
	var rows []*Row
	var corruption corruptionProblems
	for _, p := range v.groups {
		if v.lacksMajority(p.RaftGroup) {
			continue
		}
		rows = rows[:0]
		for _, r := range p.Replicas {
			rows = append(rows, v.rows[r.ReplicaID])
		}
		stopped := v.stoppedByCorruption(p, rows)
		corruption.add(p, rows, stopped)
		for i, r := range p.Replicas {
			if r.MayReplaceVoter {
				found[Receiving].add(p.RaftGroup, r.Node, nil)
			}
			if r.Joining || r.Learner {
				continue // the partition is complete without it
			}
			row := rows[i]
			if kind := v.replicaKind(r, row); kind != "" && (!stopped || kind == TooFewReplicas) {
				found[kind].add(p.RaftGroup, r.Node, row)
				found[kind].witness = found[kind].witness || r.Witness
			}
		}
	}
	out := corruption.problems()
	for _, kind := range []string{Corrupt, TooFewReplicas, Receiving, Behind} {
		if a := found[kind]; len(a.groups) > 0 {
			out = append(out, v.replicaProblem(kind, a, answers))
		}
	}
	return out
}

// replicaKind returns the kind of problem that a voter has, "" if it has none. Incomplete replicas, corrupt records and
// nodes that stall or do not report have problems of their own. row is the report of its node, or nil.
func (v *View) replicaKind(r api.PartitionReplica, row *Row) string {
	switch f := v.flawsOf(r); {
	case v.isDown(r.Node):
		return TooFewReplicas
	case f.Any(replicastate.Lost | replicastate.ApplyWaits):
		return Receiving
	case !f.Any(replicastate.Closed | replicastate.Behind):
		return ""
	case row == nil:
		return TooFewReplicas
	case row.State == stateReceiving || row.Causes.Any(replicastate.CauseMissedCompaction):
		return Receiving // the second halts to get a snapshot
	case f.Any(replicastate.Closed):
		return Corrupt
	}
	return Behind
}

func (v *View) replicaProblem(kind string, a *affected, answers []Answer) api.Problem {
	p := api.Problem{Kind: kind, Level: api.LevelWarning, RaftGroups: a.groups, Nodes: a.nodes}
	partitions, on := countPartitions(a.groups), nodesText(a.nodes)
	replica := "replica"
	if a.witness {
		replica = "replica or witness"
	}
	switch kind {
	case Corrupt:
		p.Text = fmt.Sprintf("%s with a corrupt %s on %s: %s: %s", partitions, replica, on, partitionNames(a.groups), a.reason)
		p.Advice = corruptAdvice(a.causes)
	case TooFewReplicas:
		p.Text = fmt.Sprintf("%s under-replicated, with a %s missing on %s: %s", partitions, replica, on,
			partitionNames(a.groups))
		p.Advice = "stop no other node until they are complete"
	case Receiving:
		p.Text = fmt.Sprintf("%s with a %s that still receives its data on %s: %s%s", partitions, replica, on,
			partitionNames(a.groups), v.timeLeft(a, answers))
		p.Advice = "wait; stop no other node until it is complete"
	case Behind:
		p.Text = fmt.Sprintf("%s with a %s that lags on %s: %s", partitions, replica, on, partitionNames(a.groups))
		p.Advice = "wait; if the lag grows, the node's disk or network is too slow: see 'chronik status -o wide'"
	}

	isFull := func(n api.NodeHealth) bool {
		return slices.Contains(a.nodes, n.Node) && n.Disk != nil && n.Disk.State == api.DiskFull
	}
	if (kind == Receiving || kind == Behind) && slices.ContainsFunc(v.Nodes, isFull) {
		p.Advice = "a replica on a full disk cannot catch up: see docs/operate/runbooks.md#a-disk-is-full"
	}
	return p
}

// timeLeft returns the longest estimate of the transfers to the nodes as text. It is "" if one of them has none or has
// not begun, because it may take longer. It is also "" if one of the nodes returns, because that has its own estimate.
func (v *View) timeLeft(a *affected, answers []Answer) string {
	returns := func(of Answer) bool {
		return of.State != nil && of.State.Replicas.Return != nil && slices.Contains(a.nodes, of.State.Replicas.Node)
	}
	if slices.ContainsFunc(answers, returns) {
		return ""
	}
	left, begun := 0.0, 0
	for _, t := range v.Transfers {
		if !slices.Contains(a.nodes, t.Target) {
			continue
		}
		if t.SecondsLeft == 0 {
			return ""
		}
		left = max(left, t.SecondsLeft)
		begun++
	}
	if left < 1 || begun < len(a.groups) {
		return ""
	}
	return fmt.Sprintf("; about %s left", Roughly(left))
}

// Roughly returns a time in the units that a reader needs: "85 s", "12 min", "4 h 33 min".
func Roughly(seconds float64) string {
	minutes := int(seconds+30) / 60
	switch {
	case seconds < 90:
		return fmt.Sprintf("%.0f s", seconds)
	case minutes < 60:
		return fmt.Sprintf("%d min", minutes)
	}
	return fmt.Sprintf("%d h %d min", minutes/60, minutes%60)
}
