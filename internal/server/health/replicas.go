package health

import (
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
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

// as begins a finding about these partitions and nodes.
func (a *affected) as(kind finding.Kind) finding.Draft { return kind.On(a.nodes...).In(a.groups...) }

// replicaProblems reports partitions that serve, but not with all their replicas.
func (v *View) replicaProblems(answers []Answer) []api.Problem {
	var corrupt, missing, receiving, behind affected
	found := map[finding.Kind]*affected{
		finding.Corrupt: &corrupt, finding.TooFewReplicas: &missing,
		finding.Receiving: &receiving, finding.Behind: &behind,
	}
	if slices.ContainsFunc(answers, func(a Answer) bool { return a.Newer }) {
		behind.add(metaGroup, v.Cluster.Node, nil)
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
				receiving.add(p.RaftGroup, r.Node, nil)
			}
			if r.Joining || r.Learner {
				continue // the partition is complete without it
			}
			if with := found[v.replicaKind(r, rows[i])]; with != nil && (!stopped || with == &missing) {
				with.add(p.RaftGroup, r.Node, rows[i])
				with.witness = with.witness || r.Witness
			}
		}
	}

	const onFullDisk = "a replica on a full disk cannot catch up: see docs/operate/runbooks.md#a-disk-is-full"
	return slices.Concat(corruption.problems(),
		ifAny(corrupt.as(finding.Corrupt).Advise(corruptAdvice(corrupt.causes)).
			Text(corrupt.text("with a corrupt %s")+": "+corrupt.reason)),
		ifAny(missing.as(finding.TooFewReplicas).Text(missing.text("under-replicated, with a %s missing"))),
		ifAny(receiving.as(finding.Receiving).AdviseIf(v.hasFullDisk(receiving.nodes), onFullDisk).
			Text(receiving.text("with a %s that still receives its data")+v.timeLeft(&receiving, answers))),
		ifAny(behind.as(finding.Behind).AdviseIf(v.hasFullDisk(behind.nodes), onFullDisk).
			Text(behind.text("with a %s that lags"))))
}

// replicaKind returns the kind of problem that a voter has, or the zero value. Incomplete replicas, corrupt records and
// nodes that stall or do not report have problems of their own. row is the report of its node, or nil.
func (v *View) replicaKind(r api.PartitionReplica, row *Row) finding.Kind {
	switch f := v.flawsOf(r); {
	case v.isDown(r.Node):
		return finding.TooFewReplicas
	case f.Any(replicastate.Lost | replicastate.ApplyWaits):
		return finding.Receiving
	case !f.Any(replicastate.Closed | replicastate.Behind):
		return finding.Kind{}
	case row == nil:
		return finding.TooFewReplicas
	case row.State == stateReceiving || row.Causes.Any(replicastate.CauseMissedCompaction):
		return finding.Receiving // the second halts to get a snapshot
	case f.Any(replicastate.Closed):
		return finding.Corrupt
	}
	return finding.Behind
}

// text describes the partitions. what has a %s for the word "replica".
func (a *affected) text(what string) string {
	replica := "replica"
	if a.witness {
		replica = "replica or witness"
	}
	return listed(a.groups, fmt.Sprintf(what, replica)+" on "+nodesText(a.nodes))
}

func (v *View) hasFullDisk(nodes []int32) bool {
	return slices.ContainsFunc(v.Nodes, func(n api.NodeHealth) bool {
		return slices.Contains(nodes, n.Node) && n.Disk != nil && n.Disk.State == api.DiskFull
	})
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
