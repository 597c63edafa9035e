package metadata

import (
	"slices"
	"testing"
	"time"

	"chronik/internal/base/ident"
)

// clusterIn returns a cluster with one node for each letter, which is its rack.
func clusterIn(t *testing.T, racks string) *meta {
	t.Helper()
	m := cluster(t, len(racks))
	for i, rack := range racks {
		c := registration(i+1, i+1, 0)
		c.Rack = string(rack)
		m.must(c)
	}
	return m
}

// TestApplyIgnoresRacksOfVoters: older nodes and old logs must get the same voters.
func TestApplyIgnoresRacksOfVoters(t *testing.T) {
	m := clusterIn(t, "aaabbbccc")
	m.must(&RetireBroker{Node: 1})
	newSim(cluster(t, 9).img().Meta).settle(m, all)
	if got := metaRoles(m.img()); got != "6V 2V 3V 4V 5V 7L 8L 9L " {
		t.Error(got)
	}
}

// TestDeadVotersAreReplacedAcrossRacks also counts the swaps that are under way.
func TestDeadVotersAreReplacedAcrossRacks(t *testing.T) {
	m := clusterIn(t, "aabbcbbcd")
	s := newSim(m.img().Meta)
	away := func(n ident.NodeID) time.Duration {
		if n <= 2 {
			return MetaVoterDeadAfter
		}
		return 0
	}
	m.must(PlanMetaSwap(m.img(), away))
	m.must(PlanMetaSwap(m.img(), away))
	s.settle(m, func(id ident.ReplicaID) bool { return id > 2 })
	if got := metaRoles(m.img()); got != "1L 2L 3V 4V 5V 6L 7L 8V 9V " {
		t.Error(got)
	}
}

// TestPlacementSpreadsPastASmallRack: rack a has no second node, and the other two still get equally many replicas.
func TestPlacementSpreadsPastASmallRack(t *testing.T) {
	img := clusterIn(t, "abbbbbccc").img()
	cmd := &CreateTopics{Topics: []NewTopic{{Name: "t", ID: topicID(1), Partitions: 20, ReplicationFactor: 7}}}
	for _, nodes := range img.Place(cmd, nil).Nodes {
		inB := slices.DeleteFunc(slices.Clone(nodes), func(n ident.NodeID) bool { return img.RackOf(n) != "b" })
		if len(inB) != 3 {
			t.Fatalf("replicas on %v", nodes)
		}
	}
}

// TestRecoveredNodeBorrowsSeats: meanwhile it has the seat in its own rack, and a move returns that.
func TestRecoveredNodeBorrowsSeats(t *testing.T) {
	m := clusterIn(t, "aabbcc")
	former := [][]ident.NodeID{{3, 2, 5}, {4, 1, 6}, {5}}
	for i, nodes := range former {
		m.must(&CreateTopics{Topics: []NewTopic{
			{Name: string(rune('a' + i)), ID: topicID(i + 1), Assignments: [][]ident.NodeID{nodes}},
		}})
	}
	img := recovered(m, 1, Recovery{}).img()
	for i, meanwhile := range [][]ident.NodeID{{3, 1, 5}, {4, 1, 6}, {1}} {
		p := img.TopicByID(topicID(i + 1)).Partitions[0]
		if !slices.Equal(p.ReplicaNodes(), meanwhile) || !slices.Equal(p.TargetNodes(), former[i]) ||
			(p.Move == nil) != slices.Equal(meanwhile, former[i]) {
			t.Errorf("it was on %v, is on %v, and moves %+v", former[i], p.ReplicaNodes(), p.Move)
		}
	}
}
