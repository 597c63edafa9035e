package rebalance

import (
	"cmp"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
)

// candidate is a stored move that may begin.
type candidate struct {
	group   ident.RaftGroupID
	to      []ident.NodeID // the new nodes
	missing int            // voters that are away or stalled
}

// MayBegin returns the groups whose stored moves may begin now, so that at most atOnce groups move. Groups that lack a
// living replica come first. The others are chosen so that different nodes receive replicas.
//
// A move waits while its group replaces a lost replica, has no quorum, or would get a replica on a node that is away,
// stalled or full, and while it lacksCopies. Such a move that has begun does not count: it costs nothing, and it would
// block the others.
func (s State) MayBegin(atOnce int) []ident.RaftGroupID {
	receives := map[ident.NodeID]int{} // moves under way to a node
	var waiting []candidate
	for p := range s.Image.RaftGroups() {
		switch to := arriving(p); {
		case p.Kind == ident.KindMetadata: // it has small replicas, on all nodes
		case s.waitsForOperator(p): // it takes no turn from the others
		case len(to) > 0 || (p.Move != nil && p.Move.Begun):
			if !slices.ContainsFunc(to, func(n ident.NodeID) bool { return !s.Takes(n) }) && !s.lacksCopies(p) {
				atOnce--
				count(receives, to)
			}
		case p.Move != nil && s.ready(p):
			waiting = append(waiting, candidate{p.RaftGroup, receivers(p), s.missing(p)})
		}
	}
	slices.SortStableFunc(waiting, func(a, b candidate) int { return cmp.Compare(b.missing, a.missing) })
	var out []ident.RaftGroupID
	for len(out) < atOnce && len(waiting) > 0 {
		i := leastBusy(waiting, receives)
		count(receives, waiting[i].to)
		out = append(out, waiting[i].group)
		waiting = slices.Delete(waiting, i, i+1)
	}
	return out
}

// waitsForOperator reports whether the group's move takes away a replica that may have lost writes.
func (s State) waitsForOperator(p *metadata.Partition) bool {
	if p.Move == nil || s.HasLoss == nil {
		return false
	}
	return Change{Partition: p, Nodes: p.Move.Nodes, Witness: &p.Move.Witness}.TakesReplica() && s.HasLoss(p.Name())
}

// TakesReplica reports whether a voter loses records by the change, because it leaves or becomes the witness.
func (c Change) TakesReplica() bool {
	return len(c.Nodes) > 0 && slices.ContainsFunc(c.Partition.Replicas, func(r metadata.Replica) bool {
		staysWitness := r.Witness && (c.Witness == nil || *c.Witness == r.Node)
		return r.Voter() && !slices.Contains(c.Nodes, r.Node) && !staysWitness
	})
}

func count(receives map[ident.NodeID]int, to []ident.NodeID) {
	for _, n := range to {
		receives[n]++
	}
}

// arriving returns the nodes that get replicas of the group by a move that has begun.
func arriving(p *metadata.Partition) []ident.NodeID {
	var out []ident.NodeID
	for _, r := range p.Replicas {
		if old := p.Replica(r.Replaces); r.Joining && (old == nil || old.Node != r.Node) {
			out = append(out, r.Node)
		}
	}
	return out
}

// receivers returns the nodes to which the group's stored move sends records.
func receivers(p *metadata.Partition) []ident.NodeID {
	nodes := newNodes(p, p.Move.Nodes)
	if witness := p.Move.Witness; witness != 0 && p.OnNode(witness) == nil {
		nodes = append(nodes, witness)
	}
	return nodes
}

// ready reports whether the group's stored move can begin and end.
func (s State) ready(p *metadata.Partition) bool {
	return !p.Move.Cancelled && p.Settled() && s.hasQuorum(p) && !s.lacksCopies(p) &&
		!slices.ContainsFunc(receivers(p), func(n ident.NodeID) bool { return !s.Takes(n) })
}

// lacksCopies reports whether too few of the replicas after a move run for its end. The witness may give the group a
// quorum meanwhile, but it counts for no move (rule V19).
func (s State) lacksCopies(p *metadata.Partition) bool {
	if p.WitnessNode() == 0 && p.TargetWitness() == 0 {
		return false
	}
	running := 0
	for _, n := range p.TargetNodes() {
		running += one(s.Alive(n))
	}
	return running < availability.Majority(len(p.TargetVoters()))
}

// missing returns how many voters of the group are away or stalled.
func (s State) missing(p *metadata.Partition) int {
	missing := 0
	for _, r := range p.Replicas {
		if r.Voter() && s.Cluster.Condition(r.Node) >= availability.Stalled {
			missing++
		}
	}
	return missing
}

// leastBusy returns the index of the move whose new nodes receive the fewest replicas now, among those whose groups
// lack as many replicas as the first one.
func leastBusy(waiting []candidate, receives map[ident.NodeID]int) int {
	best, fewest := 0, -1
	for i, c := range waiting {
		if c.missing < waiting[0].missing || fewest == 0 {
			break
		}
		most := 0
		for _, n := range c.to {
			most = max(most, receives[n])
		}
		if fewest < 0 || most < fewest {
			best, fewest = i, most
		}
	}
	return best
}
