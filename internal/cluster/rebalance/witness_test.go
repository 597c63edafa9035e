package rebalance

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
)

// withRoles returns a cluster at the newest version, with a node for each letter. That is its rack. Its topic t has one
// partition. The last one of an odd number of voters is the witness, if hasWitness is set.
func withRoles(t *testing.T, racks string, hasWitness bool, voters ...ident.NodeID) *cluster {
	m := newCluster(t, len(racks))
	for i, rack := range racks {
		c := registration(i + 1)
		c.Previous, c.Rack = c.DirectoryID, string(rack)
		m.must(c)
	}
	raise := &metadata.SetClusterVersion{Nodes: m.Image().Nodes()}
	raise.Version = feature.Latest
	if !hasWitness {
		m.create("t", voters)
		m.must(raise)
		return m
	}

	m.must(raise)
	last := len(voters) - 1
	others := slices.DeleteFunc(m.Image().Nodes(), func(n ident.NodeID) bool { return n == voters[last] })
	m.must(&metadata.CreateTopics{Avoid: others, Topics: []metadata.NewTopic{
		{Name: "t", ID: metadata.TopicID{1}, Assignments: [][]ident.NodeID{voters[:last]}},
	}})
	return m
}

func (m *cluster) without(down ...ident.NodeID) State {
	return State{Image: m.Image(), Cluster: nodesOf(m.Image(), availability.Down, down...)}
}

func (m *cluster) storeWitness(witness ident.NodeID, replicas ...ident.NodeID) ident.RaftGroupID {
	c := Change{Partition: m.Image().TopicPartition("t", 0), Nodes: replicas, Witness: &witness}
	m.must(&metadata.AssignReplicas{RaftGroups: []metadata.NewAssignment{c.Assignment("test")}})
	return c.Partition.RaftGroup
}

// wantRoles compares the sorted replicas and the witness of each change.
func wantRoles(t *testing.T, name string, changes []Change, want string) {
	t.Helper()
	got := ""
	for _, c := range changes {
		got += fmt.Sprint(slices.Sorted(slices.Values(c.Nodes)))
		if c.Witness != nil {
			got += fmt.Sprint(" ", *c.Witness)
		}
	}
	if got != want {
		t.Errorf("%s: %q, want %q", name, got, want)
	}
}

func TestMissingWitnessIsAdded(t *testing.T) {
	m := withRoles(t, "abac", false, 1, 2)
	wantRoles(t, "all run", m.without().Witnesses(), "[1 2] 4")
	wantRoles(t, "the third rack is down", m.without(4).Witnesses(), "[1 2] 3")
	wantRoles(t, "no further node runs", m.without(3, 4).Witnesses(), "")
	wantRoles(t, "a replica is down", m.without(2).Witnesses(), "")
	full := m.without()
	full.Limit = func(n ident.NodeID) int { return one(n != 4) }
	wantRoles(t, "node 4 is at its limit", full.Witnesses(), "[1 2] 3")

	g := m.storeWitness(4, 1, 2)
	wantRoles(t, "a second plan", m.without().Witnesses(), "")
	wantRoles(t, "its target has stopped", m.without(4).Witnesses(), "[1 2] 3")
	m.must(&metadata.BeginMoves{RaftGroups: []ident.RaftGroupID{g}})
	wantRoles(t, "its target has died", m.without(4).Repair(func(n ident.NodeID) bool { return n == 4 }), "[1 2] 3")
}

func TestEvacuationWithAWitness(t *testing.T) {
	for name, tc := range map[string]struct {
		racks        string
		node         ident.NodeID
		dead, drains bool
		want         string
	}{
		"the witness drains":                {"aaaa", 3, false, true, "[1 2] 4"},
		"the last further node drains":      {"aaa", 3, false, true, "[1 2] 0"},
		"a dry run of that":                 {"aaa", 3, false, false, "[1 2] 0"},
		"it drains while it is dead":        {"aaa", 3, true, true, "[1 2] 0"},
		"the witness is dead":               {"aaaa", 3, true, false, "[1 2] 4"},
		"no node relieves the dead witness": {"aaa", 3, true, false, ""},
		"a replica drains":                  {"aaa", 2, false, true, "[1 3] 0"},
		"a replica is dead":                 {"aaa", 2, true, false, "[1 3] 2"},
	} {
		m := withRoles(t, tc.racks, true, 1, 2, 3)
		m.must(&metadata.DrainBroker{Node: tc.node, Draining: tc.drains})
		s := m.without()
		if tc.dead {
			s = m.without(tc.node)
		}
		changes, blocked := s.Evacuate(tc.node)
		if wantRoles(t, name, changes, tc.want); len(blocked) > 0 {
			t.Errorf("%s: %+v", name, blocked)
		}
	}
}

// Without its witness, a partition would stop with the next restart, which a full ISR and health seem to allow.
func TestEvacuationWaitsForTheNodeOfAWitness(t *testing.T) {
	for name, tc := range map[string]struct {
		drains, unfit ident.NodeID
		condition     availability.Condition
	}{
		"the witness drains, and the further node is full": {3, 4, availability.Full},
		"the witness drains, and the further node is down": {3, 4, availability.Down},
		"the witness drains, and a replica is down":        {3, 1, availability.Down},
		"a replica drains, and the further node is full":   {2, 4, availability.Full},
	} {
		m := withRoles(t, "aaaa", true, 1, 2, 3)
		m.must(&metadata.DrainBroker{Node: tc.drains, Draining: true})
		changes, blocked := State{Image: m.Image(), Cluster: nodesOf(m.Image(), tc.condition, tc.unfit)}.Evacuate(tc.drains)
		wantRoles(t, name, changes, "")
		if len(blocked) != 1 || !strings.Contains(blocked[0].Reason, fmt.Sprint("node ", tc.unfit)) {
			t.Errorf("%s: blocked are %+v", name, blocked)
		}
		if changes, _ = m.without().Evacuate(tc.drains); len(changes) != 1 || *changes[0].Witness == 0 {
			t.Fatalf("%s: afterwards, the plan is %+v", name, changes)
		}

		m.storeWitness(*changes[0].Witness, changes[0].Nodes...)
		later := State{Image: m.Image(), Cluster: nodesOf(m.Image(), tc.condition, *changes[0].Witness)}
		wantRoles(t, name+", after the plan", later.Witnesses(), "")
	}
}

func TestReplicationChangesRoles(t *testing.T) {
	change := func(s State, n int) []Change {
		changes, _ := s.Replication(s.Image.Topic("t").Partitions, n)
		return changes
	}
	wantRoles(t, "two to three", change(withRoles(t, "aaaaa", true, 1, 2, 4).without(), 3), "[1 2 4]")
	three := withRoles(t, "aaa", false, 1, 2, 3)
	wantRoles(t, "three to two", change(three.without(), 2), "[1 2] 3")
	wantRoles(t, "so that a dead node can be removed", change(three.without(3), 2), "[1 2] 0")
}

func TestSpreadWithAWitness(t *testing.T) {
	for racks, want := range map[string]string{
		"abc":  "",
		"aba":  "",
		"abac": "[1 2] 4",
		"aab":  "[1 3] 2", // one rack had both copies of the old records
	} {
		s := withRoles(t, racks, true, 1, 2, 3).without()
		wantRoles(t, racks, s.Spread(1), want)
	}
}

func TestEvenLeavesADeadWitness(t *testing.T) {
	m := withRoles(t, "abac", true, 1, 2, 3)
	wantRoles(t, "it runs", m.without().Even(), "[1 2] 4")
	wantRoles(t, "it is dead", m.without(3).Even(), "")
}

// A witness does not count for the end of a move (rule V19). So the move would take the turn of others for nothing.
func TestMoveOfAWitnessWaitsForTheReplicas(t *testing.T) {
	m := withRoles(t, "aaaaa", true, 1, 2, 3)
	g := m.storeWitness(4, 1, 2)
	if begin := m.without(2).MayBegin(1); len(begin) > 0 {
		t.Error("it begins while a replica is down")
	}

	m.must(&metadata.BeginMoves{RaftGroups: m.without().MayBegin(1)})
	m.create("other", []ident.NodeID{1})
	other := Change{Partition: m.Image().TopicPartition("other", 0), Nodes: []ident.NodeID{5}}
	m.must(&metadata.AssignReplicas{RaftGroups: []metadata.NewAssignment{other.Assignment("test")}})
	if !m.Image().Partition(g).Move.Begun || len(m.without().MayBegin(1)) != 0 || len(m.without(2).MayBegin(1)) != 1 {
		t.Error("it must count only while it can end")
	}
}

// Rule V17: a new witness waits for each replica, also for a dead one that the same move would remove.
func TestNoNewWitnessBesideADeadReplica(t *testing.T) {
	m := withRoles(t, "aaaa", true, 1, 2, 3)
	m.create("busy", []ident.NodeID{4}, []ident.NodeID{4})
	changes, _ := m.without(2).Evacuate(2)
	wantRoles(t, "it is dead before the plan", changes, "[1 3] 2")

	m.must(&metadata.BeginMoves{RaftGroups: []ident.RaftGroupID{m.storeWitness(4, 1, 3)}})
	wantRoles(t, "it dies later", m.without(2).Repair(func(n ident.NodeID) bool { return n == 2 }), "[1 3] 0")
}

func TestRepairAvoidsAWitnessThatDrains(t *testing.T) {
	m := withRoles(t, "aaaaaa", true, 1, 2, 3)
	m.storeWitness(0, 1, 3, 4)
	m.must(&metadata.DrainBroker{Node: 3, Draining: true})
	wantRoles(t, "node 4 is dead", m.without(4).Repair(func(n ident.NodeID) bool { return n == 4 }), "[1 2 5]")
}
