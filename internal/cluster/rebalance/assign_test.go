package rebalance

import (
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
)

// available returns the nodes that may get replicas.
func (l layout) available(except ...ident.NodeID) []ident.NodeID {
	var out []ident.NodeID
	for i := range l.racks {
		if n := ident.NodeID(i + 1); n != l.dead && n != l.drain && !slices.Contains(except, n) {
			out = append(out, n)
		}
	}
	return out
}

// fewestInRacks returns how uneven the racks of a partition must be that keeps some nodes and gets others from a list.
func (l layout) fewestInRacks(keep, from []ident.NodeID, n int) int {
	if n == 0 {
		return l.unevenRacks(keep)
	}
	best := 1 << 30
	for i, node := range from {
		if !slices.Contains(keep, node) {
			best = min(best, l.fewestInRacks(append(slices.Clone(keep), node), from[i+1:], n-1))
		}
	}
	return best
}

// Evacuate empties nodes completely, except for blocked partitions. Other replicas stay where they are, and the racks
// of each partition are as even as the other nodes allow.
func TestEvacuate(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		l := drawing{nodes: 7, topics: 4, partitions: 12}.draw(rt, "", "x", "y").away(rt)
		gone := []ident.NodeID{
			ident.NodeID(rapid.IntRange(1, len(l.racks)).Draw(rt, "first")),
			ident.NodeID(rapid.IntRange(1, len(l.racks)).Draw(rt, "second")),
		}
		s := l.state(t)
		plan, blocked := s.Evacuate(gone...)
		for _, c := range plan {
			before := c.Partition.ReplicaNodes()
			stay := slices.DeleteFunc(slices.Clone(before),
				func(n ident.NodeID) bool { return slices.Contains(gone, n) })
			kept := slices.DeleteFunc(slices.Clone(c.Nodes),
				func(n ident.NodeID) bool { return !slices.Contains(before, n) })
			if len(c.Nodes) != len(before) || len(kept) != len(stay) ||
				slices.ContainsFunc(stay, func(n ident.NodeID) bool { return !slices.Contains(kept, n) }) {
				rt.Fatalf("without %v from %v to %v", gone, before, c.Nodes)
			}
			if want := l.fewestInRacks(stay, l.available(gone...),
				len(before)-len(stay)); l.unevenRacks(c.Nodes) > want {
				rt.Fatalf("without %v from %v to %v with racks %v", gone, before, c.Nodes, l.racks)
			}
		}
		for _, b := range blocked {
			nodes := b.Partition.ReplicaNodes()
			enough := len(nodes) <= len(l.available(gone...))
			if (s.hasQuorum(b.Partition) && enough) || b.Reason == "" {
				rt.Fatalf("%v cannot leave %v: %s", gone, nodes, b.Reason)
			}
		}
		for _, parts := range l.after(plan).topics {
			for _, nodes := range parts {
				if slices.ContainsFunc(gone, func(n ident.NodeID) bool { return slices.Contains(nodes, n) }) {
					blocked = blocked[1:] // panics if there are more than reported
				}
			}
		}
		if len(blocked) > 0 {
			rt.Fatalf("%d partitions are blocked and left %v", len(blocked), gone)
		}
	})
}

// The replicas of a drained node spread evenly over the others, and so do its leaderships.
func TestEvacuateEvenly(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 5)
	var parts [][]ident.NodeID
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		nodes := []ident.NodeID{1, 2, 3, 4, 5}
		random.Shuffle(5, func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		parts = append(parts, nodes[:3])
	}
	m.create("a", parts...)
	s := State{Image: m.Image(), Cluster: healthy(m.Image())}
	m.must(&metadata.DrainBroker{Node: 2, Draining: true})
	plan, blocked := s.Evacuate(2)
	m.store(plan)
	for p := range m.Image().RaftGroups() {
		if p.Move != nil {
			m.must(&metadata.BeginMoves{RaftGroups: []ident.RaftGroupID{p.RaftGroup}})
			m.complete(p.RaftGroup)
		}
	}
	replicas, leaders := held(m.Image()), preferred(m.Image())
	if len(blocked) > 0 || replicas[2] != 0 || leaders[2] != 0 {
		t.Errorf("%d blocked, node 2 has %d replicas", len(blocked), replicas[2])
	}
	delete(replicas, 2)
	delete(leaders, 2)
	if width(replicas) > 1 || width(leaders) > 15 {
		t.Errorf("replicas %v, leaders %v", replicas, leaders)
	}
}

// Replication gives partitions exactly the wanted number of replicas: it adds to the present ones or removes some.
func TestReplication(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		l := drawing{nodes: 6, topics: 3, partitions: 8}.draw(rt, "", "x", "y").away(rt)
		s := l.state(t)
		groups := s.Image.Topic("t0").Partitions
		n := rapid.IntRange(0, len(l.racks)+1).Draw(rt, "replicas")
		plan, blocked := s.Replication(groups, n)
		for _, c := range plan {
			before, after := c.Partition.ReplicaNodes(), c.Nodes
			if c.Partition.Topic != "t0" || len(after) != n {
				rt.Fatalf("%d replicas of %s wanted: %v", n, c.Partition.Name(), after)
			}
			removed := slices.DeleteFunc(slices.Clone(before),
				func(o ident.NodeID) bool { return slices.Contains(after, o) })
			added := c.New()
			if (len(removed) > 0 && len(added) > 0) || slices.Contains(added, l.dead) || slices.Contains(added, l.drain) {
				rt.Fatalf("from %v to %v with %d dead and %d draining", before, after, l.dead, l.drain)
			}
			if len(removed) > 0 && slices.Contains(after, l.dead) {
				rt.Fatalf("from %v to %v: node %d is dead", before, after, l.dead)
			}
		}
		changed := len(plan) + len(blocked)
		if same := len(groups[0].Replicas) == n; (same && changed > 0) || (!same && changed != len(groups)) {
			rt.Fatalf("%d planned and %d blocked of %d partitions", len(plan), len(blocked), len(groups))
		}
		for _, b := range blocked {
			if n > 0 && s.hasQuorum(b.Partition) && n <= len(l.available()) {
				rt.Fatalf("%v cannot have %d replicas: %s", b.Partition.ReplicaNodes(), n, b.Reason)
			}
		}
	})
}

// More and fewer replicas are spread over all nodes.
func TestReplicationEvenly(t *testing.T) {
	t.Parallel()
	l := layout{racks: make([]string, 5), topics: make([][][]ident.NodeID, 1)}
	for range 50 {
		l.topics[0] = append(l.topics[0], []ident.NodeID{1})
	}
	for _, n := range []int{3, 5, 3, 1} {
		plan, blocked := l.state(t).Replication(l.state(t).Image.Topic("t0").Partitions, n)
		l = l.after(plan)
		replicas, leaders := l.counts()
		uneven := (n > 1 && !evenEnough(leaders)) || (n < 5 && slices.Max(replicas) > 50)
		if uneven || len(blocked) > 0 {
			t.Errorf("%d replicas: on the nodes %v, leaders %v", n, replicas, leaders)
		}
	}
	if replicas, _ := l.counts(); !evenEnough(replicas) {
		t.Errorf("at the end %v", replicas)
	}
}

// The reasons name the cause and the help.
func TestReasons(t *testing.T) {
	t.Parallel()
	l := threeNodes(1)
	_, blocked := l.state(t).Evacuate(3)
	testkit.Golden(t, "evacuate", blocked[0].Reason)
	l.dead = 2
	parts := l.state(t).Image.Topic("t0").Partitions
	_, blocked = l.state(t).Replication(parts, 4)
	testkit.Golden(t, "a node is dead", blocked[0].Reason)
	l.topics[0] = [][]ident.NodeID{{1, 2}} // one of two is no majority
	for _, plan := range []func(s State) ([]Change, []Blocked){
		func(s State) ([]Change, []Blocked) { return s.Evacuate(2) },
		func(s State) ([]Change, []Blocked) { return s.Replication(s.Image.Topic("t0").Partitions, 1) },
	} {
		changes, blocked := plan(l.state(t))
		testkit.GoldenStep(t, "no majority", blocked[0].Reason)
		if len(changes) > 0 {
			t.Errorf("%d changes, blocked are %+v", len(changes), blocked)
		}
	}
}

// A move to a node that dies gets another node.
func TestRepair(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 4)
	three := []ident.NodeID{1, 2, 3}
	m.create("a", three, three, three)
	parts := m.Image().Topic("a").Partitions
	m.store([]Change{
		{Partition: parts[0], Nodes: []ident.NodeID{4, 2, 3}}, {Partition: parts[1], Nodes: []ident.NodeID{1, 2, 4}},
	})
	m.must(&metadata.BeginMoves{RaftGroups: []ident.RaftGroupID{parts[0].RaftGroup}})
	m.must(&metadata.DrainBroker{Node: 1, Draining: true})
	dead := func(n ident.NodeID) bool { return n == 4 }
	s := State{Image: m.Image(), Cluster: healthy(m.Image())}
	if plan := s.Repair(func(ident.NodeID) bool { return false }); len(plan) > 0 {
		t.Errorf("%d changes without a dead node", len(plan))
	}
	plan := s.Repair(dead)
	if len(plan) != 2 || !slices.Contains(plan[0].Nodes, 1) || !slices.Contains(plan[1].Nodes, 3) {
		t.Fatalf("node 4 is dead, no other is free: %+v", plan)
	}
	m.must(registration(5))
	s.Image, s.Cluster = m.Image(), healthy(m.Image())
	plan = s.Repair(dead)
	if len(plan) != 2 || !slices.Contains(plan[0].Nodes, 5) || slices.Contains(plan[1].Nodes, 4) {
		t.Fatalf("node 4 is dead, node 5 is free: %+v", plan)
	}
	m.store(plan)
	s.Image = m.Image()
	if again := s.Repair(dead); len(again) > 0 {
		t.Errorf("a second plan: %+v", again)
	}
}

// If no node can take the place of the dead one, a move that has begun is undone, and one that waits goes on waiting.
func TestRepairWithoutNode(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 4)
	three, four := []ident.NodeID{1, 2, 3}, []ident.NodeID{1, 2, 3, 4}
	m.create("a", three, three)
	parts := m.Image().Topic("a").Partitions
	m.store([]Change{{Partition: parts[0], Nodes: four}, {Partition: parts[1], Nodes: four}})
	m.must(&metadata.BeginMoves{RaftGroups: []ident.RaftGroupID{parts[0].RaftGroup}})
	s := State{Image: m.Image(), Cluster: healthy(m.Image())}
	plan := s.Repair(func(n ident.NodeID) bool { return n == 4 })
	if len(plan) != 1 || plan[0].Partition.RaftGroup != parts[0].RaftGroup || len(plan[0].New()) > 0 ||
		len(plan[0].Nodes) != 3 {
		t.Errorf("%+v", plan)
	}
}

// When a node drains, its leaderships go to voters that are there already, as far as the numbers stay even. So they
// move once.
func TestEvacuateKeepsLeaders(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 5)
	m.topic("orders", 300, 3)
	changes, _ := (State{Image: m.Image(), Cluster: healthy(m.Image())}).Evacuate(1)
	again := 0
	for _, c := range changes {
		if slices.Contains(c.New(), c.Nodes[0]) ||
			(c.Nodes[0] != c.Partition.ReplicaNodes()[0] && c.Partition.ReplicaNodes()[0] != 1) {
			again++
		}
	}
	if again > len(changes)/5 {
		t.Errorf("%d of %d groups get a new replica or another voter as their leader", again, len(changes))
	}
}
