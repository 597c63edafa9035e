package rebalance

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// store submits the changes, as the controller does.
func (m *cluster) store(changes []Change) {
	m.t.Helper()
	c := &metadata.AssignReplicas{}
	for _, v := range changes {
		c.RaftGroups = append(c.RaftGroups, v.Assignment("test"))
	}
	for i, err := range m.must(c).(*metadata.AssignReplicasResult).Errors {
		if err != nil {
			m.t.Fatalf("%s to %v: %v", changes[i].Partition.Name(), changes[i].Nodes, err)
		}
	}
}

// complete reports that the group's move has taken place, as its leader does.
func (m *cluster) complete(g ident.RaftGroupID) {
	m.t.Helper()
	p := m.Image().Partition(g)
	var voters []ident.ReplicaID
	for _, r := range p.Replicas {
		if slices.Contains(p.Move.Nodes, r.Node) {
			voters = append(voters, r.ID)
		}
	}
	m.must(&metadata.ReportMembership{RaftGroup: g, Generation: p.Generation, Voters: voters})
}

// begun returns the groups that move now.
func (m *cluster) begun() []ident.RaftGroupID {
	var out []ident.RaftGroupID
	for p := range m.Image().RaftGroups() {
		if p.Move != nil && p.Move.Begun {
			out = append(out, p.RaftGroup)
		}
	}
	return out
}

// A plan is stored once and then carried out in rounds of a few moves. All the time a new plan is empty.
func TestCarriedOut(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		nodes := rapid.IntRange(1, 5).Draw(rt, "nodes")
		m := newCluster(t, nodes)
		scatter(rt, m, nodes)
		m.must(&metadata.CreateCoordinators{ReplicationFactor: 3})
		for n := range rapid.IntRange(0, 3).Draw(rt, "more") {
			m.must(registration(nodes + n + 1))
		}
		state := func() State { return State{Image: m.Image(), Cluster: healthy(m.Image())} }
		m.store(state().Even())
		atOnce := rapid.IntRange(1, 5).Draw(rt, "at once")
		for {
			if again := state().Even(); len(again) > 0 {
				rt.Fatalf("%d changes beside a stored plan", len(again))
			}
			m.must(&metadata.BeginMoves{RaftGroups: state().MayBegin(atOnce)})
			begun := m.begun()
			if len(begun) > atOnce {
				rt.Fatalf("%d groups move, allowed are %d", len(begun), atOnce)
			}
			if len(begun) == 0 {
				break
			}
			for _, g := range begun[:rapid.IntRange(1, len(begun)).Draw(rt, "done")] {
				m.complete(g)
			}
		}
		for p := range m.Image().RaftGroups() {
			if p.Move != nil {
				rt.Fatalf("%s still waits: %+v", p.Name(), p.Move)
			}
		}
		if counts := held(m.Image()); width(counts) > 1 {
			rt.Fatalf("not even: %v", counts)
		}
	})
}

// Groups that lack a living replica move first, and then different nodes receive replicas. A move that cannot end does
// not begin, and does not count if it has begun.
func TestMayBegin(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 6)
	m.create("a", []ident.NodeID{1, 2, 3}, []ident.NodeID{1, 2, 3}, []ident.NodeID{1, 2, 3}, []ident.NodeID{1, 2, 6},
		[]ident.NodeID{1, 2, 3}, []ident.NodeID{1, 2, 3})
	assign := func(partition int, nodes ...ident.NodeID) ident.RaftGroupID {
		p := m.Image().Topic("a").Partitions[partition]
		m.store([]Change{{Partition: p, Nodes: nodes}})
		return p.RaftGroup
	}
	toFour, alsoToFour, toFive := assign(0, 1, 2, 4), assign(1, 1, 2, 4), assign(2, 1, 2, 5)
	urgent, toDead, fewer := assign(3, 1, 2, 4), assign(4, 1, 2, 6), assign(5, 1, 2)
	s := State{Image: m.Image(), Cluster: healthy(m.Image()).Without(6)}
	if got, want := s.MayBegin(10),
		[]ident.RaftGroupID{urgent, toFive, fewer, toFour, alsoToFour}; !slices.Equal(got, want) {
		t.Errorf("%v may begin, want %v", got, want)
	}
	if got, want := s.MayBegin(2), []ident.RaftGroupID{urgent, toFive}; !slices.Equal(got, want) {
		t.Errorf("%v may begin, want %v", got, want)
	}
	m.must(&metadata.BeginMoves{RaftGroups: []ident.RaftGroupID{toFour, toDead}})
	s.Image = m.Image()
	if got, want := s.MayBegin(2), []ident.RaftGroupID{urgent}; !slices.Equal(got, want) {
		t.Errorf("beside a move to node 4 and one to a dead node %v may begin, want %v", got, want)
	}
	s.Cluster = healthy(m.Image()).Without(1, 2)
	if got := s.MayBegin(10); len(got) > 0 {
		t.Errorf("%v may begin without a living majority", got)
	}
}
