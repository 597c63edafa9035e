package metadata

import "chronik/internal/cluster/feature"

// Reasons of assignments that change the number of replicas.
const (
	ReasonGrowth      = "more nodes" // the partition gets its WantedReplicas
	ReasonReplication = "replication factor"
)

// lacking returns the WantedReplicas of a new partition that gets these nodes, and should have a number of replicas.
func (w *work) lacking(wanted int, nodes []*placeNode) int16 {
	if len(nodes) >= wanted || !w.img.ClusterVersion.Version.Supports(feature.Growth) {
		return 0
	}
	return int16(wanted)
}

// ReplicationFactor returns the number of replicas that a copy of the partition should get.
func (p *Partition) ReplicationFactor() int { return max(len(p.TargetNodes()), int(p.WantedReplicas)) }

// choosesFactor reports whether an assignment ends the growth of p, because a user has chosen its number of replicas.
func (p *Partition) choosesFactor(a *NewAssignment) bool {
	count := len(a.Nodes)
	if count == 0 { // the move is cancelled
		count = len(p.ReplicaNodes())
	}
	return a.Reason == ReasonReplication || (a.Reason != ReasonGrowth && count != len(p.TargetNodes()))
}

// DropWantedReplicas implements feature.Metadata.
func (d downgraded) DropWantedReplicas() {
	var growing []*Partition
	for p := range d.w.img.RaftGroups() {
		if p.WantedReplicas != 0 {
			growing = append(growing, p.clone())
		}
	}
	for _, p := range growing {
		p.WantedReplicas = 0
		d.w.setPartition(p)
	}
}
