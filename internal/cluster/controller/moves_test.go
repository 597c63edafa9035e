package controller

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/rebalance"
	"chronik/internal/raft/raftgroup"
)

// TestTransferTarget is a group that moves from the nodes 1, 2, 3 to 4, 3, 2.
func TestTransferTarget(t *testing.T) {
	p := &metadata.Partition{
		Replicas: []metadata.Replica{
			{ID: 1, Node: 1}, {ID: 2, Node: 2}, {ID: 3, Node: 3}, {ID: 4, Node: 4, Joining: true},
		},
		Move: &metadata.Move{Nodes: []ident.NodeID{4, 3, 2}, Begun: true},
	}
	st := metadata.RaftGroupStatus{
		Voters: []ident.ReplicaID{1, 2, 3}, Commit: 1000,
		Progress: map[ident.ReplicaID]metadata.Progress{
			1: {Match: 1010, Active: true}, 2: {Match: 1000, Active: true}, 3: {Match: 900, Active: true},
			4: {Match: 1010, Active: true},
		},
	}
	out := metadata.Step{
		Kind: metadata.StepChangeVoters, Add: []metadata.Replica{{ID: 4}}, Remove: []ident.ReplicaID{1},
	}
	far := map[ident.ReplicaID]metadata.Progress{
		1: {Match: 1010, Active: true}, 2: {Match: 700, Active: true}, 3: {Match: 1000},
	}
	halted := map[ident.ReplicaID]metadata.Progress{
		1: {Match: 1010, Active: true}, 2: {Match: 900, Active: true},
		3: {Match: 1000, Active: true, Flaws: replicastate.Closed},
	}
	unfit := map[ident.NodeID]raftgroup.Fitness{3: raftgroup.Maintenance}
	st.Leader = 1
	if got := transferTarget(p, out, st, func(n ident.NodeID) raftgroup.Fitness { return unfit[n] }); got != 2 {
		t.Errorf("replica %d takes over while node 3 is in maintenance", got)
	}
	for name, c := range map[string]struct {
		leader ident.ReplicaID
		step   metadata.Step
		st     metadata.RaftGroupStatus
		want   ident.ReplicaID
	}{
		"the next in the order": {1, out, st, 3},
		"it becomes a learner": {
			1, metadata.Step{Kind: metadata.StepChangeVoters, Demote: []ident.ReplicaID{1}}, st, 3,
		},
		"another goes": {2, out, st, 0},
		"only a learner goes": {
			1, metadata.Step{Kind: metadata.StepRemoveLearner, Remove: []ident.ReplicaID{1}}, st, 0,
		},
		"all far or away":    {1, out, metadata.RaftGroupStatus{Voters: st.Voters, Commit: 1000, Progress: far}, 0},
		"one that is halted": {1, out, metadata.RaftGroupStatus{Voters: st.Voters, Commit: 1000, Progress: halted}, 2},
		"alone": {
			1, out, metadata.RaftGroupStatus{Voters: []ident.ReplicaID{1}, Commit: 1000, Progress: st.Progress}, 0,
		},
	} {
		c.st.Leader = c.leader
		if got := transferTarget(p, c.step, c.st, allFit); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}

	// In an idle group, a replica whose node is back with another disk still seems to have the whole log.
	p.Replica(3).Lost = true
	if got := transferTarget(p, out, st, allFit); got != 2 {
		t.Errorf("replica %d takes over, although replica 3 is lost", got)
	}
}

// TestMayLeave: a node leaves only if a majority of the others runs. The error has advice that helps.
func TestMayLeave(t *testing.T) {
	for _, c := range []struct {
		name     string
		nodes    int
		down     []int
		node     int
		mayLeave bool
	}{
		{"of three", 3, nil, 3, true},
		{"of two", 2, nil, 1, true},
		{"a dead one", 3, []int{2}, 2, true},
		{"a dead one of two", 2, []int{2}, 2, true},
		{"one of five, one is dead", 5, []int{2}, 1, true},
		{"unknown", 3, nil, 9, false},
		{"the only one", 1, nil, 1, false},
		{"one of three, one is dead", 3, []int{2}, 1, false},
		{"one of five, two are dead", 5, []int{2, 4}, 1, false},
	} {
		m := newModel(t, c.nodes)
		for _, n := range c.down {
			m.down[ident.NodeID(n)] = time.Minute
		}
		m.refresh()
		err := m.mayLeave(ident.NodeID(c.node), true)
		if c.mayLeave && err == nil {
			continue
		}
		if c.mayLeave || !errors.Is(err, ErrRefused) {
			t.Fatalf("%s: %v", c.name, err)
		}
		testkit.Golden(t, c.name, err.Error()+"\n"+hint.Of(err))
	}
}

// TestMovesOf shows changes of a group as moves of single replicas.
func TestMovesOf(t *testing.T) {
	p := &metadata.Partition{
		Replicas: []metadata.Replica{
			{ID: 11, Node: 1}, {ID: 12, Node: 2}, {ID: 13, Node: 3}, {ID: 14, Node: 4, Joining: true},
		},
	}
	for _, c := range []struct {
		nodes []ident.NodeID
		want  string
	}{
		{[]ident.NodeID{3, 2, 1}, ""},
		{[]ident.NodeID{1, 4, 3}, "12:2-4 "},
		{[]ident.NodeID{6, 5, 2}, "11:1-6 13:3-5 "},
		{[]ident.NodeID{2}, "11:1-0 13:3-0 "},
		{[]ident.NodeID{1, 2, 3, 5}, "0:0-5 "},
		{[]ident.NodeID{4, 5, 6, 1, 2}, "13:3-4 0:0-5 0:0-6 "},
	} {
		got := ""
		for _, m := range new(knownLoads).movesOf(rebalance.Change{Partition: p, Nodes: c.nodes}) {
			got += fmt.Sprintf("%d:%d-%d ", m.Replica, m.From, m.To)
		}
		if got != c.want {
			t.Errorf("%v: %q, want %q", c.nodes, got, c.want)
		}
	}
}

// TestOwnNodeIsNotAway: a node has no connection with itself. Otherwise the leader of the metadata group would give its
// vote to a learner after some minutes, and moves to its node would never end.
func TestOwnNodeIsNotAway(t *testing.T) {
	c := New(Options{Node: 1, Metadata: metadata.NewCache()})
	c.away.start = time.Now().Add(-time.Hour)
	if own, other := c.away.since(1), c.away.since(2); own != 0 || other < time.Hour {
		t.Errorf("away: node 1 itself for %v, node 2, which never connected, for %v", own, other)
	}
}
