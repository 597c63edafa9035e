package health

import (
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// addLosses collects the unsure replicas, and each note of lost writes once.
func (v *View) addLosses(answers []Answer) {
	v.unsure = map[uint64]bool{}
	for _, report := range reports(answers) {
		for _, id := range report.UnsureReplicas {
			v.unsure[id] = true
		}
		for _, p := range report.GroupProblems {
			isKnown := func(other api.Problem) bool { return other.Text == p.Text }
			if p.Kind == api.LostWrites && !slices.ContainsFunc(v.losses, isKnown) {
				v.losses = append(v.losses, p.Problem)
			}
		}
	}
}

// lossRisks refuses the destruction of any disk, because it is unknown which one has the lost writes.
func (v *View) lossRisks() (risks []api.StopRisk) {
	for _, p := range v.losses {
		risks = append(risks, api.StopRisk{Kind: p.Kind, Text: p.Text, RaftGroups: append([]string{}, p.RaftGroups...)})
	}
	return risks
}

// waitsForAcceptedLoss reports whether a move takes away a replica that may have lost writes. A note without groups
// concerns all.
func (v *View) waitsForAcceptedLoss(p *api.Partition, m *api.MoveProgress) bool {
	leaves := func(node int32) bool { return !slices.Contains(m.To, node) }
	witnessLeaves := m.FromWitness != 0 && m.FromWitness != m.ToWitness && leaves(m.FromWitness)
	if p.Move.Cancelled || (!slices.ContainsFunc(m.From, leaves) && !witnessLeaves) {
		return false
	}

	return slices.ContainsFunc(v.losses, func(loss api.Problem) bool {
		_, named := slices.BinarySearch(loss.RaftGroups, p.RaftGroup)
		return named || len(loss.RaftGroups) == 0
	})
}

// adviseOnLosses gives the advice of a note to the problems that follow from it. These do not end by themselves.
func (v *View) adviseOnLosses(problems []api.Problem) {
	follows := finding.Any(finding.NoLeader, finding.Corrupt, finding.CorruptMajority)
	for _, loss := range v.losses {
		isOther := func(group string) bool {
			_, named := slices.BinarySearch(loss.RaftGroups, group)
			return !named
		}
		for i, p := range problems {
			if follows(p) && !slices.ContainsFunc(p.RaftGroups, isOther) {
				problems[i].Advise(loss.AllSteps()...)
			}
		}
	}
}

// unsureVoterWaits reports whether a group has an unsure voter, and another one on a node that is down.
func (v *View) unsureVoterWaits(p *api.Partition) bool {
	isUnsure := func(r api.PartitionReplica) bool { return votes(r) && v.unsure[r.ReplicaID] }
	isDown := func(r api.PartitionReplica) bool { return votes(r) && v.isDown(r.Node) }
	return slices.ContainsFunc(p.Replicas, isUnsure) && slices.ContainsFunc(p.Replicas, isDown)
}
