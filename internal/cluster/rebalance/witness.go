package rebalance

import (
	"cmp"
	"slices"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
)

// A plan seats the replicas first, as if there were no witnesses. This file then gives the groups theirs.

// none is the seat of no witness.
const none = -1

// Witnesses returns assignments for the groups that lack a witness although a node can take one, and for the moves that
// would wait for the node of theirs.
func (s State) Witnesses() []Change {
	limited := s.Image.LimitedReplicas()
	takers := slices.DeleteFunc(s.Image.JoinedBrokers(), func(b *metadata.Broker) bool {
		return b.Draining || !s.Takes(b.Node) || (s.Limit != nil && limited[b.Node] >= s.Limit(b.Node))
	})
	wants := func(p *metadata.Partition) bool {
		nodes, witness := p.TargetNodes(), p.TargetWitness()
		if !s.Image.NeedsWitness(p.Kind, len(nodes)) || (p.Move != nil && p.Move.Begun) {
			return false
		}
		hasTaker := slices.ContainsFunc(takers, func(b *metadata.Broker) bool { return !slices.Contains(nodes, b.Node) })
		if witness != 0 { // without another node, the move waits rather than give up a witness that votes
			return p.OnNode(witness) == nil && !s.Takes(witness) && (hasTaker || !s.Alive(p.WitnessNode()))
		}
		return hasTaker && (p.Move != nil || (p.Settled() && s.hasQuorum(p)))
	}

	for p := range s.Image.RaftGroups() {
		if wants(p) { // a plan takes much longer than this look
			pl := newPlan(s)
			pl.seatWitnesses(func(g *group) bool { return wants(g.p) })
			return pl.changes()
		}
	}
	return nil
}

// seatWitnesses chooses the witness again for some groups, and for all whose replicas the plan has moved.
func (pl *plan) seatWitnesses(also func(*group) bool) {
	for i := range pl.groups {
		g := &pl.groups[i]
		moved := len(g.seats) != len(g.was) || slices.ContainsFunc(g.seats, func(n int) bool {
			return !slices.Contains(g.was, n)
		})
		if moved || also(g) {
			pl.setWitness(g, pl.bestWitness(g, func(int) bool { return true }))
		}
	}
}

func (pl *plan) setWitness(g *group, n int) {
	if g.witness != none {
		pl.nodes[g.witness].witnesses--
	}
	if g.witness = n; n != none {
		pl.nodes[n].witnesses++
	}
}

// bestWitness returns the seat for the witness of a group. A node that has no voter of it yet must be allowed. It gets
// none while a replica is down, because the new witness would wait for that one (rule V17), and the move with it.
//
// The witness stays unless its node leaves, or another rack is better. Otherwise a voter that would leave is best,
// because it needs no snapshot.
func (pl *plan) bestWitness(g *group, allowed func(n int) bool) int {
	if !pl.img.NeedsWitness(g.p.Kind, len(g.seats)) {
		return none
	}
	voters, replicas := g.p.VoterNodes(), g.p.ReplicaNodes()
	allRun := !slices.ContainsFunc(pl.nodes, func(n node) bool { return !n.alive && slices.Contains(replicas, n.id) })
	// A witness that must leave its node is never refused by a limit, like a replica.
	mustLeave := g.witness != none && pl.nodes[g.witness].drain

	best, bestRank := none, []int(nil)
	for t := range pl.nodes {
		n := &pl.nodes[t]
		votes, isWitness := slices.Contains(voters, n.id), t == g.witness
		fits := allRun && n.takes() && allowed(t) && (isWitness || mustLeave || pl.hasRoom(t))
		if votes {
			fits = pl.mayKeepVote(g, t)
		}
		if !fits || slices.Contains(g.seats, t) {
			continue
		}

		rank := []int{
			one(n.drain), availability.InZone(g.seats, pl.rackOf, n.rack), one(!isWitness), one(!votes), n.witnesses,
			n.seats,
		}
		if best == none || slices.Compare(rank, bestRank) < 0 {
			best, bestRank = t, rank
		}
	}
	return best
}

// delaysWitness returns why a group would lose its witness if some nodes left now, but not later, or "". It would then
// stop with either replica. A voter that is dead gives the group nothing, so it may always leave.
func (pl *plan) delaysWitness(g *group, leaving func(n int) bool) string {
	if g.witness == none {
		return ""
	}

	var unfit []string
	staying, fit, replicaIsDown := 0, 0, false
	for t := range pl.nodes {
		n := &pl.nodes[t]
		votes := t == g.witness || slices.Contains(g.seats, t)
		switch {
		case leaving(t) && votes && !n.alive:
			return ""
		case n.drain:
			continue
		case n.takes() || (votes && n.alive):
			fit++
		default:
			unfit = append(unfit, n.id.String())
			replicaIsDown = replicaIsDown || slices.Contains(g.seats, t)
		}
		staying++
	}

	if staying <= len(g.seats) || (fit > len(g.seats) && !replicaIsDown) {
		return ""
	}
	return "it would lose its witness while node " + strings.Join(unfit, " or ") + " is full, stalled or down"
}

// mayKeepVote reports whether the voter on node t may be the witness of its group. A dead node may return and restore
// the majority, so only an operator takes its last role: by a drain, or by a lower replication factor.
func (pl *plan) mayKeepVote(g *group, t int) bool {
	n := &pl.nodes[t]
	if n.alive {
		return !n.drain
	}
	b := pl.img.Broker(n.id)
	return b != nil && !b.Draining && (n.drain || t == g.witness || n.id == g.p.WitnessNode())
}

func one(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

// hasRoom reports whether a node stays within its limit with one more voter.
func (pl *plan) hasRoom(t int) bool {
	n := &pl.nodes[t]
	return pl.limit == nil || n.limited+max(0, n.seats+n.witnesses-n.voted) < pl.limit(n.id)
}

// evenWitnesses moves witnesses until the nodes have the same number, or differ by one, as far as the racks allow.
func (pl *plan) evenWitnesses() {
	for moved := true; moved; {
		moved = false
		for i := range pl.groups {
			g := &pl.groups[i]
			if g.fixed || g.witness == none || !pl.nodes[g.witness].alive {
				continue
			}
			if t := pl.emptierNode(g); t != none {
				pl.setWitness(g, t)
				moved = true
			}
		}
	}
}

// emptierNode returns the node with the fewest witnesses that can take that of a group, if it has at least two fewer.
func (pl *plan) emptierNode(g *group) int {
	crowding := func(n int) int { return availability.InZone(g.seats, pl.rackOf, pl.rackOf(n)) }
	best, fewest := none, pl.nodes[g.witness].witnesses-1
	for t := range pl.nodes {
		n := &pl.nodes[t]
		fits := n.takes() && pl.hasRoom(t) && !slices.Contains(g.seats, t) && crowding(t) <= crowding(g.witness)
		if fits && n.witnesses < fewest {
			best, fewest = t, n.witnesses
		}
	}
	return best
}

// witnessOf returns Change.Witness.
func (pl *plan) witnessOf(g *group) *ident.NodeID {
	switch {
	case !pl.img.NeedsWitness(g.p.Kind, len(g.seats)):
		return nil
	case g.witness == none:
		return new(ident.NodeID(0))
	}
	return new(pl.nodes[g.witness].id)
}

// NewWitness returns the node that gets the witness of the group, 0 if none does.
func (c Change) NewWitness() ident.NodeID {
	if node := *cmp.Or(c.Witness, new(ident.NodeID(0))); node != c.Partition.WitnessNode() {
		return node
	}
	return 0
}
