package health

import (
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/cluster/availability"
)

// This file translates the reports of the nodes into replicastate.Flaws, which decide whether a replica is a copy.

// conditionOfReplica gives a replica whose apply waits the state of one that receives its data.
func conditionOfReplica(r *api.Replica) Condition {
	if r.ApplyWaits && r.Reason == "" {
		return Condition{r.Role, stateReceiving, replicastate.ReasonApplyWaits, replicastate.CauseApplyWaits}
	}
	return Condition{r.Role, r.State, r.Reason, replicastate.ReportedCauses(r.Reason, r.ReasonCodes)}
}

// recordedFlaws returns the flaws that the metadata has.
func recordedFlaws(r api.PartitionReplica) replicastate.Flaws {
	return replicastate.NoVote.If(!votes(r)) | replicastate.Lost.If(r.Lost) | replicastate.Incomplete.If(r.Incomplete) |
		replicastate.Witness.If(r.Witness)
}

// flawsOf returns all flaws of a replica that the metadata, its node and its leader report.
func (v *View) flawsOf(r api.PartitionReplica) replicastate.Flaws {
	f := recordedFlaws(r) | replicastate.Offline.If(v.model.Condition(ident.NodeID(r.Node)) >= availability.Stalled)
	f |= replicastate.Behind.If(v.unsure[r.ReplicaID])
	row := v.rows[r.ReplicaID]
	switch {
	case slices.Contains(v.Missing, r.Node):
		return f | replicastate.Unknown
	case row == nil || (row.State != stateRunning && row.State != stateReceiving):
		return f | replicastate.Closed
	case row.Causes.Any(replicastate.CauseApplyWaits):
		return f | replicastate.ApplyWaits
	}

	behind := row.State == stateReceiving || (row.Role != "leader" && lags(v.progress[r.ReplicaID]))
	return f | replicastate.Corrupt.If(row.Reason != "") | replicastate.Behind.If(behind)
}

// lags reports whether a follower lacks many entries, or has lacked some for long. A disk that hangs under a small load
// shows only in the second way.
func lags(p api.Progress) bool {
	return p.LagEntries >= behindEntries || (p.Late && p.LagEntries > 0)
}

func (v *View) servesOldRecords(r api.PartitionReplica) bool { return v.flawsOf(r).ServesOldRecords() }
