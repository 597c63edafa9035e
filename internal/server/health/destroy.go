package health

import (
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/replicastate"
	"chronik/internal/cluster/availability"
)

// harmByDestruction judges a partition for the loss of the nodes' disks.
//
// A majority on other nodes must take new records: one of these has each acknowledged entry, and together they can
// replace the lost replicas. That majority must also have all old records. Only a disk that is itself being rebuilt
// needs just one such copy, because otherwise two disks that are too small could never be replaced. It still needs that
// one, because its files may be the last copy of some records. A witness is no copy, so without one of two replicas
// only the other is left. Its own disk may go only while the replicas have all records (rule V19).
func (c *stopCheck) harmByDestruction(p *api.Partition) harm {
	if !slices.ContainsFunc(p.Replicas, c.stops) {
		return harm{}
	}

	majority := availability.Majority(voters(p))
	current, copies, neededCopies, reasons := 0, 0, 1, ""
	for _, r := range p.Replicas {
		f := c.flawsOf(p, r)
		switch {
		case !votes(r):
		case c.stops(r):
			switch {
			case isComplete(r) && slices.ContainsFunc(p.Replicas, isWitness):
				neededCopies = max(neededCopies, min(majority, replicas(p)-1))
			case recordedFlaws(r).FillsItsRole():
				neededCopies = majority
			}
		case f.IsCopy():
			current, copies = current+1, copies+1
		case f.FillsItsRole():
			current++
			if becomesWitness(p, r) {
				reasons += fmt.Sprintf("; node %d may become the witness at any moment", r.Node)
			}
		default:
			if f.TakesNewRecords() {
				current++
			}
			reasons += fmt.Sprintf("; node %d %s", r.Node, flawText(f))
		}
	}
	if current < majority || copies < neededCopies {
		return harm{kind: api.RiskFewCopies, fragile: majority == voters(p) && p.Move == nil, missing: reasons}
	}

	if c.acceptsFullDisks(p) {
		return harm{kind: api.RiskFullDisks}
	}
	h := c.harmByStop(p)
	takesCopy := slices.ContainsFunc(p.Replicas, func(r api.PartitionReplica) bool { return c.stops(r) && isComplete(r) })
	if h.kind == "" && takesCopy && copies == 1 {
		return harm{kind: api.RiskOneCopy, text: "would have only one copy of old records until the new disk has them"}
	}
	return h
}

// acceptsFullDisks reports whether a partition keeps a majority only with full disks, and a larger disk is the repair:
// it refuses producers already, or the disks that shall go lack space or have not got their records.
func (c *stopCheck) acceptsFullDisks(p *api.Partition) bool {
	voters, _, affected := c.votersOf(p, votes)
	_, led := c.view.led[p.RaftGroup]
	needsFull := c.after.HasQuorum(voters, availability.Full) && !c.after.HasQuorum(voters, availability.Behind)
	if !affected || !led || !needsFull || (p.Move != nil && p.Move.Begun) || c.mayHaveLostVoter(p) {
		return false
	}

	maySuffice := func(n api.NodeHealth) bool {
		return slices.Contains(c.Nodes, n.Node) && n.Backfill == nil && n.Return == nil &&
			(n.Disk == nil || n.Disk.State == api.DiskOK)
	}
	return !c.view.model.HasQuorum(voters, availability.Behind) || !slices.ContainsFunc(c.view.Nodes, maySuffice)
}

// flawText returns the words that follow the name of a node whose replica is no copy.
func flawText(f replicastate.Flaws) string {
	switch {
	case f.Any(replicastate.Offline | replicastate.Unknown):
		return "does not answer"
	case f.Any(replicastate.Lost):
		return "has not caught up"
	case f.Any(replicastate.ApplyWaits):
		return "waits for a file or for disk space"
	case f.Any(replicastate.Corrupt):
		return "has a corrupt replica"
	case f.Any(replicastate.Incomplete):
		return "still backfills old records"
	case f.Any(replicastate.Closed):
		return "has no running replica"
	}
	return "has not caught up"
}
