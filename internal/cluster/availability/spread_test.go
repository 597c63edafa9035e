package availability

import (
	"math/bits"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
)

// TestCrowdingAgainstAllPlacements: LeastCrowding is the minimum, single moves lead there, and a placement that has it
// survives the loss of any one zone if some placement does.
func TestCrowdingAgainstAllPlacements(t *testing.T) {
	zoneOf := func(n Node) string { return n.Zone }
	rapid.Check(t, func(t *rapid.T) {
		var nodes []Node
		for i, zone := range rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c", "d"}), 3, 9).Draw(t, "zones") {
			nodes = append(nodes, Node{ID: ident.NodeID(i + 1), Zone: zone})
		}
		size := rapid.IntRange(1, len(nodes)).Draw(t, "voters")
		least := LeastCrowding(size, nodes, zoneOf)

		reached, someSurvive, bestSurvive := false, false, true
		for set := range uint(1) << len(nodes) {
			if bits.OnesCount(set) != size {
				continue
			}
			var chosen, others []Node
			var voters []Voter
			for i, n := range nodes {
				if set>>i&1 == 1 {
					chosen, voters = append(chosen, n), append(voters, Voter{Node: n.ID})
				} else {
					others = append(others, n)
				}
			}
			improves := false
			for _, from := range chosen {
				for _, to := range others {
					improves = improves || SpreadGain(chosen, zoneOf, from.Zone, to.Zone) > 0
				}
			}
			crowding := Crowding(chosen, zoneOf)
			if crowding < least || improves != (crowding > least) {
				t.Fatalf("%v: crowding %d, least %d, a move improves it: %v", chosen, crowding, least, improves)
			}

			var e Exposure
			New(nodes).Expose(&e, voters)
			someSurvive = someSurvive || len(e.Zones) == 0
			if crowding == least {
				reached, bestSurvive = true, bestSurvive && len(e.Zones) == 0
			}
		}
		if !reached || someSurvive != bestSurvive {
			t.Fatalf("least is reached: %v; some survive: %v; the best survive: %v", reached, someSurvive, bestSurvive)
		}
	})
}

func TestMajorityOf(t *testing.T) {
	itself := func(b bool) bool { return b }
	if !MajorityOf([]bool{true, false, true}, itself) || MajorityOf([]bool{true, false}, itself) ||
		MajorityOf(nil, itself) {
		t.Error("two of three are a majority; one of two, and none of none, are not")
	}
}
