package availability

import (
	"maps"
	"slices"
	"testing"

	"chronik/internal/base/ident"
)

func nodesIn(zones ...string) (nodes []Node) {
	for i, zone := range zones {
		nodes = append(nodes, Node{ID: ident.NodeID(i + 1), Zone: zone})
	}
	return nodes
}

func on(nodes ...ident.NodeID) (voters []Voter) {
	for _, n := range nodes {
		voters = append(voters, Voter{Node: n})
	}
	return voters
}

// everyOrder reports whether ok holds for each permutation of ids.
func everyOrder(ids []ident.NodeID, from int, ok func([]ident.NodeID) bool) bool {
	if from == len(ids) {
		return ok(ids)
	}
	for i := from; i < len(ids); i++ {
		order := slices.Clone(ids)
		order[from], order[i] = order[i], order[from]
		if !everyOrder(order, from+1, ok) {
			return false
		}
	}
	return true
}

// TestQuorumAgainstElections plays the elections of up to five voters, with each set of broken links and each order of
// their logs. A node that is down is one without links.
func TestQuorumAgainstElections(t *testing.T) {
	for size := 1; size <= 5; size++ {
		ids := []ident.NodeID{1, 2, 3, 4, 5}[:size]
		var links []Link
		for i, a := range ids {
			for _, b := range ids[:i] {
				links = append(links, Between(a, b))
			}
		}
		for set := range 1 << len(links) {
			var broken []Link
			for i, l := range links {
				if set>>i&1 == 1 {
					broken = append(broken, l)
				}
			}
			hasWinner := func(shortestFirst []ident.NodeID) bool {
				for i, candidate := range shortestFirst {
					votes := 1
					for _, voter := range shortestFirst[:i] {
						if !slices.Contains(broken, Between(candidate, voter)) {
							votes++
						}
					}
					if 2*votes > size {
						return true
					}
				}
				return false
			}
			always := everyOrder(ids, 0, hasWinner)
			never := everyOrder(ids, 0, func(order []ident.NodeID) bool { return !hasWinner(order) })

			c := New(nodesIn(make([]string, size)...), broken...)
			quorum, stopped := c.HasQuorum(on(ids...), Healthy), c.Stopped(on(ids...), Healthy)
			if quorum != always || stopped != never {
				t.Fatalf("%d voters without %v: HasQuorum %v, want %v; Stopped %v, want %v", size, broken, quorum, always,
					stopped, never)
			}
		}
	}
}

func TestConditions(t *testing.T) {
	c := New([]Node{{ID: 1}, {ID: 2, Condition: Slow}, {ID: 3, Condition: Stalled}, {ID: 4}})
	for _, tc := range []struct {
		name   string
		voters []Voter
		needs  Condition
	}{
		{"two healthy", on(1, 3, 4), Healthy},
		{"slow node", on(1, 2, 3), Slow},
		{"lagging replica on a slow node", []Voter{{Node: 1}, {Node: 2, Condition: Behind}, {Node: 3}}, Behind},
		{"unknown node", on(1, 3, 9), Stalled},
	} {
		for worst := Healthy; worst < Down; worst++ {
			if got := c.HasQuorum(tc.voters, worst); got != (worst >= tc.needs) {
				t.Errorf("%s: HasQuorum with voters up to condition %d is %v", tc.name, worst, got)
			}
		}
	}
	if c.Without(4).HasQuorum(on(1, 3, 4), Full) || !c.HasQuorum(on(1, 3, 4), Full) {
		t.Error("Without must change its result, and only that")
	}
}

func TestCopiesNeedLinks(t *testing.T) {
	nodes := nodesIn("", "", "")
	if !New(nodes).Replicates(on(1, 2, 3), Healthy, 3) || New(nodes, Between(2, 3)).Replicates(on(1, 2, 3), Healthy, 3) {
		t.Error("three copies must need all links")
	}
}

func TestIsolated(t *testing.T) {
	c := New(nodesIn("", "", ""), Between(1, 3), Between(2, 3))
	if c.Isolated(1) || !c.Isolated(3) || c.Without(1).Isolated(3) || c.Without(3).Isolated(3) {
		t.Error("node 3 must be isolated, and only while it and both others run")
	}
}

func TestExposure(t *testing.T) {
	c := New(nodesIn("a", "a", "b", "b", "c", ""), Between(2, 4))
	var e Exposure
	for _, voters := range [][]Voter{on(1, 3, 5), on(1, 2, 3), on(2, 4, 5), on(6), on(2, 4)} {
		c.Expose(&e, voters)
	}
	nodes, zones := map[ident.NodeID]int{5: 1, 6: 1}, map[string]int{"a": 1, "c": 1}
	if e.Stopped != 1 || !maps.Equal(e.Nodes, nodes) || !maps.Equal(e.Zones, zones) {
		t.Errorf("got %+v", e)
	}

	voters := on(1, 3, 5)
	if allocs := testing.AllocsPerRun(10, func() { c.Expose(&e, voters) }); allocs > 0 {
		t.Errorf("%v allocations for a group, and health asks about each one", allocs)
	}
}
