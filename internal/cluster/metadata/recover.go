package metadata

import (
	"cmp"
	"slices"

	"chronik/internal/base/ident"
)

// producerIDGap is how many producer ids a recovery leaves out. This disk may lack the last
// ids that the old cluster gave, and their producers may still write.
const producerIDGap = 1 << 20

// ReasonRestore is the reason of the moves with which the node of a Recovery returns the seats of other nodes.
const ReasonRestore = "restore"

// Recovery describes a new cluster that is made from the metadata of an old one. Only one
// node of the old cluster is left.
type Recovery struct {
	// ClusterID also decides whether it is a staging cluster.
	ClusterID string
	// Index is the applied index of the new Image.
	Index ident.Index
	// Node and DirectoryID are the member that is left.
	Node        ident.NodeID
	DirectoryID ident.DirectoryID
	// NextReplica is a replica id above all ids on the node's disk.
	NextReplica ident.ReplicaID
	// Generations are the highest generations of the membership changes that were applied
	// on this disk, by group. The Image may be older than they are.
	Generations map[ident.RaftGroupID]uint64
	// Ancestors becomes Tiers.Ancestors.
	Ancestors []string
}

// RecoveredIDs gives each group, also the metadata group, a fresh replica id on the
// recovering node, in order of group. It also returns the next unused id.
func (i *Image) RecoveredIDs(least ident.ReplicaID) (map[ident.RaftGroupID]ident.ReplicaID, ident.ReplicaID) {
	next := max(i.NextReplica, least)
	ids := make(map[ident.RaftGroupID]ident.ReplicaID, i.RaftGroupCount())
	for p := range i.RaftGroups() {
		ids[p.RaftGroup] = next
		next++
	}
	return ids, next
}

// Recovered returns the Image of the new cluster. Topics, settings and group ids stay. In
// each group only the node's fresh replica (RecoveredIDs) exists. The replicas of other nodes
// are listed as lost, so that each is replaced when its node registers with another data directory.
// Where the node had no seat, it borrows one, and a stored move returns that.
// The metadata group lists no other node: each node that registers gets a learner there.
// No node keeps its addresses, because the old cluster may still run at them.
func (i *Image) Recovered(r Recovery) *Image {
	w := newWork(i)
	ids, next := i.RecoveredIDs(r.NextReplica)
	w.img.ClusterID, w.img.Index, w.img.NextReplica = r.ClusterID, r.Index, next
	w.img.NextProducerID += producerIDGap
	w.admit(r.Node)
	w.img.Tiers.Ancestors, w.img.Fence = r.Ancestors, Fence{}
	if len(r.Ancestors) == 0 { // the new folder could not inherit the id, and no remote segment depends on it
		w.img.Tiers.StoreID = ""
	}
	if w.img.IsStaging() {
		w.stage(i.AsOriginal())
	}
	if w.img.IsStaging() && !i.IsStaging() {
		w.dropClusterName()
	}
	for _, old := range i.Brokers() {
		b := old.withoutAddresses()
		if b.Node == r.Node {
			b.DirectoryID, b.RegisteredAt = r.DirectoryID, r.Index
		}
		w.img.tree.brokers.Set(b.Node, b)
	}
	for p := range i.RaftGroups() {
		n := p.clone()
		own := Replica{ID: ids[p.RaftGroup], Node: r.Node, DirectoryID: r.DirectoryID, CreatedAt: r.Index}
		n.Replicas, n.Removing, n.Move = p.recoveredSeats(own, i.RackOf), nil, nil
		if former := p.ReplicaNodes(); p.Kind != ident.KindMetadata && len(former) > 0 &&
			!slices.Contains(former, r.Node) {
			n.Move = &Move{Nodes: former, Reason: ReasonRestore}
		}
		n.Generation = max(p.Generation, r.Generations[p.RaftGroup]) + 1
		w.setPartition(n)
	}
	w.repeatErasures()
	return w.done()
}

// recoveredSeats gives own the seat of its node; the others are lost. If the node has none, it takes one in its rack,
// which keeps the spread, or else the first one. Replicas that were joining are forgotten: the replica that each would
// have replaced is lost as well, and will be replaced on its own node.
func (p *Partition) recoveredSeats(own Replica, rackOf func(ident.NodeID) string) []Replica {
	if p.Kind == ident.KindMetadata {
		return []Replica{own}
	}
	var seats []Replica
	for _, r := range p.Replicas {
		if r.Voter() && !r.Witness { // the mover adds a witness again
			r.Lost, r.Incomplete = true, false
			seats = append(seats, r)
		}
	}
	mine := slices.IndexFunc(seats, func(r Replica) bool { return r.Node == own.Node })
	if joining := p.OnNode(own.Node); mine < 0 && joining != nil {
		mine = slices.IndexFunc(seats, func(r Replica) bool { return r.ID == joining.Replaces })
	}
	switch {
	case len(seats) == 0:
		return []Replica{own}
	case mine < 0:
		mine = max(0, slices.IndexFunc(seats, func(r Replica) bool { return rackOf(r.Node) == rackOf(own.Node) }))
	}
	seats[mine] = own
	return seats
}

// RaftGroupsByImportance returns the groups in order of importance: the metadata group, the coordinators of
// consumer groups, those of transactions, then topics by name and partition.
func (i *Image) RaftGroupsByImportance() []*Partition {
	ps := make([]*Partition, 0, i.RaftGroupCount())
	for p := range i.RaftGroups() {
		ps = append(ps, p)
	}
	rank := func(p *Partition) int {
		switch p.Kind {
		case ident.KindMetadata:
			return 0
		case ident.KindOffsets:
			return 1
		case ident.KindTxn:
			return 2
		case ident.KindPartition:
			return 3
		}
		panic(unknownKind(p))
	}
	slices.SortFunc(ps, func(a, b *Partition) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Topic, b.Topic),
			cmp.Compare(a.Partition, b.Partition))
	})
	return ps
}
