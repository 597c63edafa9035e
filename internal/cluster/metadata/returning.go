package metadata

import (
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
)

// This file is about a data directory that returns after another one has replaced it (rule C5).

// Awaits reports whether a partition has stopped for good, and has a voter on a data directory.
func (i *Image) Awaits(node ident.NodeID, dirID ident.DirectoryID) bool {
	for p, r := range i.ReplicasOn(node, dirID) {
		if r.Voter() && !availability.MajorityOf(p.voters(), func(v Replica) bool { return !v.Lost }) {
			return true
		}
	}
	return false
}

func (p *Partition) voters() []Replica {
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(r Replica) bool { return !r.Voter() })
}

// resumeReplicas ends the replacements of the voters on a data directory that cannot have begun. The other voters there
// stay lost: they vote until their successors have caught up.
func (w *work) resumeReplicas(node ident.NodeID, dirID ident.DirectoryID) {
	var resumed []*Partition
	for p, r := range w.img.ReplicasOn(node, dirID) {
		if r.Voter() && r.Lost && p.Kind != ident.KindMetadata && p.waitsForAllVoters() {
			p = p.clone()
			p.Replica(r.ID).Lost = false
			if next := p.Successor(r.ID); next != nil {
				p.startRemoval(next.ID)
			}
			p.Generation++
			resumed = append(resumed, p)
		}
	}
	for _, p := range resumed {
		w.setPartition(p)
	}
}

// waitsForAllVoters reports whether the group can have changed its members only with each of the voters that the
// metadata names, and has not done so. A change that it has not reported yet would show as a replica that joins or is
// removed. A single voter cannot send a snapshot to its own node, so its earlier successors never had a vote.
func (p *Partition) waitsForAllVoters() bool {
	voters := p.voters()
	mayHaveJoined := func(r Replica) bool {
		old := p.Replica(r.Replaces)
		return !r.Voter() && (old == nil || !old.Lost || old.Node != r.Node)
	}
	return availability.Majority(len(voters)) == len(voters) && !slices.ContainsFunc(p.Replicas, mayHaveJoined) &&
		(len(p.Removing) == 0 || len(voters) == 1)
}
