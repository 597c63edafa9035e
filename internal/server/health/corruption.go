package health

import (
	"cmp"
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/finding"
	"chronik/internal/base/replicastate"
)

const seeCorruption = "see docs/operate/runbooks.md#records-are-corrupt"

// corruptionProblems collects the partitions whose replicas have corrupt records, or have stopped because of corruption.
type corruptionProblems struct {
	stopped, noCopy, failed, leads, follows affected
	// These have lost entries of their Raft logs, and have a leader or none.
	lostEntries, awaitEntries affected
	// awaitRecords have no leader that can apply entries.
	awaitRecords affected
	// offsets has a text for each partition in noCopy.
	offsets []string
	// copyPossible: a source of one of them has not said that it lacks the records.
	copyPossible bool
}

// add looks at one partition, which corruption may have stopped. rows[i] is that of p.Replicas[i], or nil.
func (d *corruptionProblems) add(p *api.Partition, rows []*Row, stopped bool) {
	hasLeader := slices.ContainsFunc(rows, func(r *Row) bool { return r != nil && r.Role == "leader" })
	isServed := slices.ContainsFunc(rows, func(r *Row) bool {
		return r != nil && r.Role == "leader" && !r.Causes.Any(replicastate.CauseAwaitsRepair)
	})
	for i, r := range p.Replicas {
		row := rows[i]
		switch {
		case row == nil || row.Reason == "":
		case stopped:
			d.stopped.add(p.RaftGroup, r.Node, row)
		case row.State != stateRunning:
		case row.Causes.Any(replicastate.CauseLostEntries) && !hasLeader &&
			row.Causes.Any(replicastate.CauseNoIntactCopy|replicastate.CauseRepairFailed):
			d.awaitEntries.add(p.RaftGroup, r.Node, row)
		case row.Causes.Any(replicastate.CauseLostEntries):
			d.lostEntries.add(p.RaftGroup, r.Node, row)
		case row.Causes.Any(replicastate.CauseAwaitsRepair) && !isServed:
			d.awaitRecords.add(p.RaftGroup, r.Node, row)
		case row.Causes.Any(replicastate.CauseNoIntactCopy) && !row.Causes.Any(replicastate.CauseAwaitsRepair):
			d.noCopy.add(p.RaftGroup, r.Node, row)
			d.copyPossible = d.copyPossible ||
				row.Causes.Any(replicastate.CauseSilentSource|replicastate.CausePossibleCopy)
			if len(d.offsets) < len(d.noCopy.groups) {
				d.offsets = append(d.offsets, fmt.Sprintf("%s: node %d has %s", p.RaftGroup, r.Node, row.Reason))
			}
		case row.Role == "leader" && row.Causes.Any(replicastate.CauseRepairFailed):
			d.failed.add(p.RaftGroup, r.Node, row)
		case row.Role == "leader":
			d.leads.add(p.RaftGroup, r.Node, row)
		case !r.Lost:
			d.follows.add(p.RaftGroup, r.Node, row)
		}
	}
}

// stoppedByCorruption reports whether no voter of a partition can lead, or too few can vote. A halted replica still
// votes. One that its node no longer has does not.
func (v *View) stoppedByCorruption(p *api.Partition, rows []*Row) bool {
	var voters, halted, quarantined, gone int
	for i, r := range p.Replicas {
		if r.Joining || r.Learner {
			continue
		}
		voters++
		switch row := rows[i]; {
		case row == nil && !v.isDown(r.Node) && v.flawsOf(r).Any(replicastate.Lost|replicastate.Closed):
			gone++
		case row == nil || row.State == stateRunning || row.Causes.Any(replicastate.CauseNewerRelease):
		case row.State == replicastate.Halted:
			halted++
		case row.State == replicastate.Quarantined:
			quarantined++
		}
	}
	return halted+quarantined > 0 && (halted+quarantined+gone == voters || voters-quarantined-gone <= voters/2)
}

func (d *corruptionProblems) problems() (out []api.Problem) {
	add := func(a affected, kind finding.Draft, what, details string, steps ...string) {
		details = cmp.Or(details, partitionNames(a.groups)+": "+a.reason)
		out = append(out, ifAny(kind.On(a.nodes...).In(a.groups...).Advise(steps...).
			Textf("%s %s on %s: %s", countPartitions(a.groups), what, nodesText(a.nodes), details))...)
	}
	stopped, unnoticed := finding.CorruptMajority.Draft, finding.CorruptRecords.Draft
	blocked := unnoticed.RaiseIf(true)
	const stand = "whose consumers are blocked by corrupt records"
	add(d.stopped, stopped, "stopped by corrupt replicas", "",
		"the cluster cannot replace so many replicas; keep the data directories, and "+seeCorruption)
	findCopy := []string{
		"start each node that is down, because it may have a copy", "keep the data directories, and " + seeCorruption,
	}
	add(d.awaitEntries, stopped, "stopped by a corrupt Raft log", "", findCopy...)
	add(d.awaitRecords, stopped, "stopped by corrupt records", "", findCopy...)
	add(d.noCopy, blocked, stand, names(d.offsets), d.noCopySteps()...)
	add(d.failed, blocked, stand, "",
		"no intact replica can take over; check the disk, start the nodes that are down, and "+seeCorruption)
	add(d.leads, blocked, stand, "",
		"the node repairs them from other replicas or the backup; check the disk")
	add(d.lostEntries, unnoticed, "with a corrupt Raft log", "",
		"the node repairs it from other replicas; stop no other node until then, and check the disk")
	add(d.follows, unnoticed, "with corrupt records", "",
		"another replica serves while this one is repaired; stop no other node until then, and check the disk")
	return out
}

// noCopySteps names a deletion only if no source may still have the records.
func (d *corruptionProblems) noCopySteps() []string {
	first := "no copy is left: move the groups past these offsets with 'chronik group reset', and later delete them " +
		"with 'chronik topic delete-records', which also deletes all earlier records, so copy those first"
	if d.copyPossible {
		first = "a copy may still exist: bring back each node or store that has not answered, and remove the cause " +
			"that a node names"
	}
	return []string{first, "until then, the partition gets no new replica, so empty no disk", seeCorruption}
}

// refusedWrites reports the partitions whose leaders refuse writes because of a halted replica.
func (v *View) refusedWrites() []api.Problem {
	groups, _ := v.ledWith(func(r *api.Replica) (string, bool) { return "", r.RefusesWrites })
	return ifAny(finding.WritesRefused.In(groups...).Textf(
		"writes to %s are refused, because the majority needs a halted replica whose Raft log is full: %s",
		countPartitions(groups), partitionNames(groups)))
}

// corruptAdvice returns the advice about a replica that has stopped for these causes.
func corruptAdvice(causes replicastate.Causes) string {
	const replaced = "the cluster replaces it by itself; "
	switch {
	case causes.Any(replicastate.CauseNewerRelease):
		return "its data is intact: " + codec.ErrNewer.Error()
	case causes.Any(replicastate.CauseOpenFiles | replicastate.CauseSystemOpenFiles):
		return replaced + "raise the node's limit of open files"
	case causes.Any(replicastate.CauseNoMemory):
		return replaced + "give the node more memory"
	case causes.Any(replicastate.CauseNoSpace):
		return replaced + "free space on the node's disk"
	}
	return replaced + "check the disk"
}

// corruptionNotes names the nodes that found corrupt data recently. The replicas are repaired, but the disk may fail
// soon.
func corruptionNotes(answers []Answer) (out []api.Problem) {
	for _, r := range reports(answers) {
		if r.Corruption != "" {
			out = append(out, finding.DiskCorruption.On(r.Node).
				Textf("node %d found corrupt data on its disk, %s", r.Node, r.Corruption))
		}
	}
	return out
}
