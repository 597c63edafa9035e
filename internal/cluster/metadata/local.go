package metadata

import (
	"cmp"
	"iter"
	"slices"

	"chronik/internal/base/ident"
)

// Local is a replica that has a creation record in this node's raftlog.
type Local struct {
	Replica   ident.ReplicaID
	RaftGroup ident.RaftGroupID
	CreatedAt ident.Index
	// Unopened: there is only the creation record, because the replica could not be opened when it was created.
	Unopened bool
}

// Wanted is a replica that this node should have according to the Image.
type Wanted struct {
	Partition *Partition
	Replica   Replica
	// Founder: its log starts at (1,1) with Partition.Founders as the voters. Other
	// replicas are created empty and join.
	Founder bool
}

// LocalPlan is the difference between a node's replicas and those that the Image names.
type LocalPlan struct {
	// Create are the replicas that were never created, and the unopened ones, in order of
	// CreatedAt, then id. Make their creation durable in that order, or all at once: a
	// creation record implies that all earlier replicas were created (correctness rule 8).
	Create []Wanted
	// Lost were created here and are missing: request their replacement (ReplaceReplica).
	Lost []Wanted
	// Retired are local replicas whose data may be deleted.
	Retired []Local
}

// CreateLocal compares the replicas that img names on (node, data directory) with those
// that exist there. createdUpTo is the highest CreatedAt of all creations that were ever
// durable on this data directory, including removed replicas. A missing replica that was named
// before it was lost; one that was named at or after it must still be created.
//
// The Image must have caught up with the cluster at least once since the start: an old one
// can name replicas that were retired and removed here.
func CreateLocal(
	img *Image, node ident.NodeID, dirID ident.DirectoryID, locals iter.Seq[Local], createdUpTo ident.Index,
) LocalPlan {
	return compareLocal(img, img.ReplicasOn(node, dirID), locals, createdUpTo)
}

// CreateLocalIn is CreateLocal for some groups. locals are the node's replicas of these. In all other groups, the node
// must have created the replicas that img names.
func CreateLocalIn(
	img *Image, groups []ident.RaftGroupID, dirID ident.DirectoryID, locals iter.Seq[Local], createdUpTo ident.Index,
) LocalPlan {
	named := func(yield func(*Partition, Replica) bool) {
		for _, g := range groups {
			p := img.Partition(g)
			if p == nil {
				continue
			}
			for _, r := range p.Replicas {
				if r.DirectoryID == dirID && !yield(p, r) {
					return
				}
			}
		}
	}
	return compareLocal(img, named, locals, createdUpTo)
}

func compareLocal(
	img *Image, named iter.Seq2[*Partition, Replica], locals iter.Seq[Local], createdUpTo ident.Index,
) LocalPlan {
	var plan LocalPlan
	have := map[ident.ReplicaID]Local{}
	for l := range locals {
		have[l.Replica] = l
		createdUpTo = max(createdUpTo, l.CreatedAt)
		if img.Retired(l.RaftGroup, l.Replica) {
			plan.Retired = append(plan.Retired, l)
		}
	}
	for p, r := range named {
		w := Wanted{Partition: p, Replica: r, Founder: p.Founder(r.ID)}
		l, made := have[r.ID]
		switch {
		case r.Lost || (made && !l.Unopened):
		case made:
			plan.Create = append(plan.Create, w)
		case r.CreatedAt < createdUpTo || r.CreatedAt == 0: // the replicas of genesis are created elsewhere
			plan.Lost = append(plan.Lost, w)
		default:
			plan.Create = append(plan.Create, w)
		}
	}
	order := func(a, b Wanted) int {
		return cmp.Or(cmp.Compare(a.Replica.CreatedAt, b.Replica.CreatedAt), cmp.Compare(a.Replica.ID, b.Replica.ID))
	}
	slices.SortFunc(plan.Create, order)
	slices.SortFunc(plan.Lost, order)
	slices.SortFunc(plan.Retired, func(a, b Local) int { return cmp.Compare(a.Replica, b.Replica) })
	return plan
}
