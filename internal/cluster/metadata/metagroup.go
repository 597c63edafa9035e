package metadata

import (
	"cmp"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
)

// ensureMetaReplica returns the replica of the metadata group on b's data directory. If there is
// none, it adds a learner.
func (w *work) ensureMetaReplica(b *Broker) Replica {
	for _, r := range w.img.Meta.Replicas {
		if r.Node == b.Node && r.DirectoryID == b.DirectoryID && !r.Lost {
			return r
		}
	}
	p := w.img.Meta.clone()
	r := Replica{ID: w.nextReplica(), Node: b.Node, DirectoryID: b.DirectoryID, Learner: true, CreatedAt: w.img.Index}
	p.Replicas = append(p.Replicas, r)
	p.Generation++
	w.setPartition(p)
	return r
}

// balanceMeta makes the number of seats in the metadata group equal to MetaVoters of its
// members: learners of the lowest nodes become voters, or voters of the highest nodes
// become learners. A seat is a voter, lost or not, or a replica that joins without
// replacing one.
//
// This runs in apply, so it must not look at racks: all releases must choose the same nodes. The leader corrects the
// spread afterwards with SwapMetaVoter.
func (w *work) balanceMeta() {
	p := w.img.Meta.clone()
	nodes := map[ident.NodeID]bool{}
	seats := 0
	for _, r := range p.Replicas {
		if !r.Lost {
			nodes[r.Node] = true
		}
		if r.Voter() || (r.Joining && r.Replaces == 0) {
			seats++
		}
	}
	target := availability.MetaVoters(len(nodes))
	order := make([]*Replica, 0, len(p.Replicas))
	for i := range p.Replicas {
		order = append(order, &p.Replicas[i])
	}
	slices.SortFunc(order, func(a, b *Replica) int { return cmp.Compare(a.Node, b.Node) })
	changed := false
	for _, r := range order {
		if seats < target && r.Learner {
			r.Learner, r.Joining = false, true
			seats, changed = seats+1, true
		}
	}
	for _, r := range slices.Backward(order) {
		joins := r.Joining && r.Replaces == 0
		votes := r.Voter() && !r.Lost && p.Successor(r.ID) == nil
		if seats > target && (joins || votes) {
			r.Joining, r.Learner = false, true
			seats, changed = seats-1, true
		}
	}
	if changed {
		p.Generation++
		w.setPartition(p)
	}
}

// retireMeta removes the replicas of a node from the metadata group. The seat of a voter
// goes to the replica that already joins in its place, else to a learner of another node.
// Without a learner the seat is removed.
func (w *work) retireMeta(node ident.NodeID) *Error {
	p := w.img.Meta.clone()
	others := 0
	for _, r := range p.Replicas {
		if r.Node != node && r.Voter() && !r.Lost {
			others++
		}
	}
	if others == 0 {
		return ErrBrokerInUse.with("node %d has the last voter of %s", node, MetaTopic)
	}
	for _, r := range append([]Replica(nil), p.Replicas...) {
		if r.Node != node || p.Replica(r.ID) == nil {
			continue
		}
		switch {
		case r.Learner:
			p.startRemoval(r.ID)
		case r.Joining:
			if learner := p.idleLearner(node); r.Replaces != 0 && learner != nil {
				learner.Learner, learner.Joining, learner.Replaces = false, true, r.Replaces
			}
			p.startRemoval(r.ID)
		default:
			w.retireMetaVoter(p, r.ID, node)
		}
	}
	p.Generation++
	w.setPartition(p)
	return nil
}

func (w *work) retireMetaVoter(p *Partition, id ident.ReplicaID, node ident.NodeID) {
	if next := p.Successor(id); next != nil && next.Node != node {
		p.Replica(id).Lost = true
		return
	} else if next != nil {
		p.startRemoval(next.ID)
	}
	if learner := p.idleLearner(node); learner != nil {
		learner.Learner, learner.Joining, learner.Replaces = false, true, id
		p.Replica(id).Lost = true // the swap removes a lost voter, and makes any other a learner
		return
	}
	p.startRemoval(id)
}

// idleLearner returns the learner of the lowest node other than except, or nil.
func (p *Partition) idleLearner(except ident.NodeID) *Replica {
	var best *Replica
	for i := range p.Replicas {
		r := &p.Replicas[i]
		idle := r.Learner && !r.Lost && r.Node != except
		if idle && (best == nil || r.Node < best.Node) {
			best = r
		}
	}
	return best
}

// SwapMetaVoter gives the seat of a metadata voter to a learner (correctness rule 23). The voter is dead, drains or is
// in a crowded rack. Unless it is lost, it becomes a learner. The proposer decides, because this needs a clock.
// Result: nil.
type SwapMetaVoter struct {
	Generation uint64          `json:"generation"`
	Dead       ident.ReplicaID `json:"dead"`
	With       ident.ReplicaID `json:"with"`
}

// Kind implements Command.
func (*SwapMetaVoter) Kind() string { return "swap_meta_voter" }

func (w *work) swapMetaVoter(c *SwapMetaVoter) *Error {
	p := w.img.Meta.clone()
	if p.Generation != c.Generation {
		return ErrStaleGeneration.with("%s is at generation %d", MetaTopic, p.Generation)
	}
	dead, with := p.Replica(c.Dead), p.Replica(c.With)
	switch {
	case dead == nil || with == nil:
		return ErrUnknownReplica.with("%s: replica %d or %d", MetaTopic, c.Dead, c.With)
	case !with.Learner || dead.Learner || (dead.Voter() && p.Successor(c.Dead) != nil):
		return ErrInvalidRequest.with("%s: replica %d cannot take the seat of %d", MetaTopic, c.With, c.Dead)
	}
	with.Learner, with.Joining, with.Replaces = false, true, c.Dead
	if dead.Joining { // it has not taken its own seat yet
		with.Replaces = dead.Replaces
		dead.Joining, dead.Replaces, dead.Learner = false, 0, true
	}
	p.Generation++
	w.setPartition(p)
	return nil
}

// MetaVoterDeadAfter is how long a metadata voter's node may be away before a
// learner takes its seat (correctness rule 23).
const MetaVoterDeadAfter = 5 * time.Minute

// PlanMetaSwap returns the swap that the metadata group's leader should submit now, or
// nil. away returns how long a node has been unreachable; 0: it is connected.
func PlanMetaSwap(img *Image, away func(ident.NodeID) time.Duration) *SwapMetaVoter {
	if img.Meta == nil {
		return nil
	}
	p := img.Meta
	for _, r := range p.Replicas {
		if r.Learner || (r.Voter() && p.Successor(r.ID) != nil) {
			continue
		}
		if !r.Lost && away(r.Node) < MetaVoterDeadAfter {
			continue
		}
		if l := img.bestLearner(r, away); l != nil {
			return &SwapMetaVoter{Generation: p.Generation, Dead: r.ID, With: l.ID}
		}
	}
	return nil
}

// bestLearner returns the connected learner that spreads the metadata's voters best in the place of one, or nil.
func (i *Image) bestLearner(leaving Replica, away func(ident.NodeID) time.Duration) (best *Replica) {
	var others []ident.NodeID // the voters after the swaps that are under way
	for _, r := range i.Meta.Replicas {
		if r.ID != leaving.ID && !r.Learner && i.Meta.Successor(r.ID) == nil {
			others = append(others, r.Node)
		}
	}
	crowding := func(r *Replica) int { return availability.InZone(others, i.RackOf, i.RackOf(r.Node)) }
	for k := range i.Meta.Replicas {
		l := &i.Meta.Replicas[k]
		if l.Learner && !l.Lost && away(l.Node) == 0 && (best == nil || crowding(l) < crowding(best)) {
			best = l
		}
	}
	return best
}
