package metadata

import (
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

// Spec describes a replica of p that is no founder.
func (p *Partition) Spec(r Replica) raftgroup.Spec {
	return raftgroup.Spec{
		Group: p.RaftGroup, Replica: r.ID, Name: p.Name(), Key: p.Key(), Topic: p.Topic, Partition: p.Partition,
		CreatedAt: r.CreatedAt, Kind: p.Kind, Priority: p.Kind == ident.KindMetadata,
	}
}

// Spec describes the wanted replica.
func (w Wanted) Spec() raftgroup.Spec {
	spec := w.Partition.Spec(w.Replica)
	if w.Founder {
		spec.FirstTerm = w.Partition.FirstTerm
		for _, f := range w.Partition.Founders {
			spec.Members = append(spec.Members,
				raftgroup.Member{Replica: f.Replica, Node: f.Node, DirectoryID: f.DirectoryID})
		}
	}
	return spec
}
