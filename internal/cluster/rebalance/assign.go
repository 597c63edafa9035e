package rebalance

import (
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
)

// Blocked is a group whose replicas cannot be assigned as wanted.
type Blocked struct {
	Partition *metadata.Partition
	// Reason names the cause and the changes that would make it possible.
	Reason string
}

// Evacuate returns assignments after which the given nodes have no replicas. They may be dead. New nodes are chosen
// like those of new partitions: by racks, then by the number of replicas, then by bytes. A group is blocked if too few
// other nodes can store it, if it has no quorum, or while the node for its witness is unfit.
func (s State) Evacuate(nodes ...ident.NodeID) ([]Change, []Blocked) {
	pl := newPlan(s)
	for i := range pl.nodes {
		pl.nodes[i].drain = pl.nodes[i].drain || slices.Contains(nodes, pl.nodes[i].id)
	}
	leaving := func(n int) bool { return n != none && slices.Contains(nodes, pl.nodes[n].id) }
	var blocked []Blocked
	waits := map[*group]bool{}
	for i := range pl.groups {
		g := &pl.groups[i]
		if !slices.ContainsFunc(g.seats, leaving) && !leaving(g.witness) {
			continue
		}
		switch obstacle := pl.delaysWitness(g, leaving); {
		case !s.hasQuorum(g.p):
			blocked, waits[g] = append(blocked, s.noMajority(g.p)), true
		case obstacle != "":
			blocked, waits[g] = append(blocked, Blocked{g.p, obstacle}), true
		case !pl.replace(i, leaving):
			blocked = append(blocked, Blocked{g.p, pl.tooFewNodes(len(g.seats))})
		}
	}
	return pl.finish(func(g *group) bool { return leaving(g.witness) && !waits[g] }), blocked
}

// Replication returns assignments after which each of the groups has n replicas. Replicas are added like those of new
// partitions. They are removed first from nodes that are away or drain, then from the racks and nodes that have the
// most. So no living replica is removed while one that is away stays.
func (s State) Replication(groups []*metadata.Partition, n int) ([]Change, []Blocked) {
	pl := newPlan(s)
	wanted := map[ident.RaftGroupID]bool{}
	for _, p := range groups {
		wanted[p.RaftGroup] = true
	}
	var blocked []Blocked
	for i := range pl.groups {
		g := &pl.groups[i]
		switch {
		case !wanted[g.p.RaftGroup] || len(g.seats) == n:
		case n < 1:
			blocked = append(blocked, Blocked{g.p, "a partition needs at least one replica"})
		case !s.hasQuorum(g.p):
			blocked = append(blocked, s.noMajority(g.p))
		case !pl.resize(i, n):
			blocked = append(blocked, Blocked{g.p, pl.tooFewNodes(n)})
		}
	}
	return pl.finish(func(*group) bool { return false }), blocked
}

// Repair plans moves again that cannot end, because a node that shall get a replica is dead. Another node takes its
// place. If there is none, a move that has begun is undone: the group keeps its voters. One that waits goes on waiting.
//
// After a restore, a seat waits for its node however late that starts. Only the node's drain gives it to another one.
func (s State) Repair(dead func(ident.NodeID) bool) []Change {
	for _, b := range s.Image.Brokers() {
		if dead(b.Node) {
			s.Cluster = s.Cluster.Without(b.Node)
		}
	}
	pl := newPlan(s)
	for i := range pl.groups {
		g := &pl.groups[i]
		present := g.p.ReplicaNodes()
		missing := func(n int) bool { return dead(pl.nodes[n].id) && !slices.Contains(present, pl.nodes[n].id) }
		if g.p.Move == nil || g.p.Move.Reason == metadata.ReasonRestore {
			continue
		}
		// The metadata would refuse an assignment that still gives a replica to a draining node.
		unfit := func(n int) bool {
			return missing(n) || (pl.nodes[n].drain && !slices.Contains(present, pl.nodes[n].id))
		}
		if !slices.ContainsFunc(g.seats, missing) || pl.replace(i, unfit) {
			continue
		}
		if g.p.Move.Begun {
			pl.seat(i, pl.indexes(present))
		}
	}
	return pl.finish(func(g *group) bool {
		witness := g.p.TargetWitness()
		return witness != 0 && !slices.Contains(g.p.VoterNodes(), witness) &&
			(dead(witness) || slices.ContainsFunc(g.p.ReplicaNodes(), dead))
	})
}

// finish makes the new replicas and the preferred leaders of the changed groups even, and returns the changes. All
// other groups stay, but some may get another witness.
func (pl *plan) finish(otherWitness func(*group) bool) []Change {
	for i := range pl.groups {
		pl.groups[i].fixed = slices.Equal(pl.groups[i].seats, pl.groups[i].was)
	}
	pl.keep = true
	pl.evenNumbers()
	pl.evenLeaders()
	pl.seatWitnesses(otherWitness)
	return pl.changes()
}

// seat gives group g new seats.
func (pl *plan) seat(g int, seats []int) {
	gr := &pl.groups[g]
	for _, n := range gr.seats {
		pl.leave(g, n)
	}
	pl.lead(g, gr.seats[0], seats[0])
	gr.seats = slices.Clone(seats)
	for _, n := range gr.seats {
		pl.enter(g, n)
	}
}

func (pl *plan) indexes(nodes []ident.NodeID) []int {
	out := make([]int, len(nodes))
	for i, id := range nodes {
		out[i] = slices.IndexFunc(pl.nodes, func(n node) bool { return n.id == id })
	}
	return out
}

// replace gives other nodes the seats of group g on nodes that leave. It returns false, and changes nothing, if there
// are too few. The new seats are the last ones: if the leader leaves, a voter leads at once and need not hand over
// again.
func (pl *plan) replace(g int, leaving func(n int) bool) bool {
	all := pl.groups[g].seats
	seats := slices.DeleteFunc(slices.Clone(all), leaving)
	for _, n := range all {
		if !leaving(n) {
			continue
		}
		t, ok := pl.newSeat(seats, n, none)
		if !ok {
			return false
		}
		seats = append(seats, t)
	}
	pl.seat(g, seats)
	return true
}

// resize gives group g n seats. It returns false, and changes nothing, if there are too few nodes.
func (pl *plan) resize(g, n int) bool {
	seats := slices.Clone(pl.groups[g].seats)
	for len(seats) > n {
		k := pl.leastUseful(seats, pl.groups[g].p.ReplicaNodes())
		seats = slices.Delete(seats, k, k+1)
	}
	for len(seats) < n {
		t, ok := pl.newSeat(seats, none, pl.groups[g].witness)
		if !ok {
			return false
		}
		seats = append(seats, t)
	}
	pl.seat(g, seats)
	return true
}

// newSeat returns the best node for one more seat of a group that has others, but not the node except. Within a
// rack, it prefers a witness, which has some of the records.
func (pl *plan) newSeat(others []int, except, witness int) (int, bool) {
	best, bestRank := 0, []int64(nil)
	for t := range pl.nodes {
		n := &pl.nodes[t]
		if !n.takes() || t == except || slices.Contains(others, t) {
			continue
		}
		rank := []int64{
			int64(availability.InZone(others, pl.rackOf, n.rack)), int64(one(t != witness)), int64(n.seats), n.bytes,
		}
		if bestRank == nil || slices.Compare(rank, bestRank) < 0 {
			best, bestRank = t, rank
		}
	}
	return best, bestRank != nil
}

// leastUseful returns the index of the seat to be removed first. Nodes that are not present have no data yet.
func (pl *plan) leastUseful(seats []int, present []ident.NodeID) int {
	worst, worstRank := 0, []int64(nil)
	for k, i := range seats {
		n := &pl.nodes[i]
		rank := []int64{0, int64(availability.InZone(seats, pl.rackOf, n.rack)), int64(n.seats), n.bytes}
		switch {
		case !n.alive:
			rank[0] = 4
		case n.condition == availability.Stalled:
			rank[0] = 3
		case !n.takes():
			rank[0] = 2
		case !slices.Contains(present, n.id):
			rank[0] = 1
		}
		if slices.Compare(rank, worstRank) >= 0 { // of equal ones the last, so that the preferred leader stays
			worst, worstRank = k, rank
		}
	}
	return worst
}

// tooFewNodes is the reason why a group cannot have n replicas.
func (pl *plan) tooFewNodes(n int) string {
	available := 0
	var missing absentees
	for i := range pl.nodes {
		switch nd := &pl.nodes[i]; {
		case nd.takes():
			available++
		case !nd.drain:
			missing.add(nd.id, nd.condition)
		}
	}
	help := strings.Join(append(missing.remedies(), "add a node"), ", ")
	return fmt.Sprintf("%d replicas need %d nodes, and only %d can have one: %s, or choose a lower replication factor",
		n, n, available, help)
}

// noMajority is the group whose membership cannot change because too many of its nodes are away or stalled.
func (s State) noMajority(p *metadata.Partition) Blocked {
	var missing absentees
	for _, v := range p.AppendVoters(nil) {
		missing.add(v.Node, max(v.Condition, s.Cluster.Condition(v.Node)))
	}
	return Blocked{p, fmt.Sprintf("no majority of its replicas runs: %s; if its disk is lost, "+
		"docs/operate/runbooks.md#only-some-partitions-are-lost helps", strings.Join(missing.remedies(), ", or "))}
}

// absentees are the nodes that an operator can bring back.
type absentees struct{ down, stalled []string }

func (a *absentees) add(node ident.NodeID, c availability.Condition) {
	if c == availability.Down {
		a.down = append(a.down, node.String())
	}
	if c == availability.Stalled {
		a.stalled = append(a.stalled, node.String())
	}
}

func (a *absentees) remedies() (all []string) {
	if len(a.down) > 0 {
		all = append(all, "start node "+strings.Join(a.down, " or ")+" again")
	}
	if len(a.stalled) > 0 {
		all = append(all, "repair the stalled node "+strings.Join(a.stalled, " or "))
	}
	return all
}
