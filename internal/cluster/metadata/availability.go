package metadata

import (
	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
)

// Cluster describes the registered nodes for the model of availability. It assumes that all links between them work.
func (i *Image) Cluster(conditionOf func(ident.NodeID) availability.Condition) availability.Cluster {
	var nodes []availability.Node
	for _, b := range i.Brokers() {
		nodes = append(nodes, availability.Node{ID: b.Node, Zone: b.Rack, Condition: conditionOf(b.Node)})
	}
	return availability.New(nodes)
}

// AppendVoters appends the group's voters for the model of availability. A lost one is down.
func (p *Partition) AppendVoters(dst []availability.Voter) []availability.Voter {
	for _, r := range p.Replicas {
		switch {
		case !r.Voter():
		case r.Lost:
			dst = append(dst, availability.Voter{Node: r.Node, Condition: availability.Down})
		default:
			dst = append(dst, availability.Voter{Node: r.Node})
		}
	}
	return dst
}
