package controller

import (
	"fmt"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// TestLeadershipMovesOnce: a leader that leaves stays until the next one, by the order after the move, has its vote.
func TestLeadershipMovesOnce(t *testing.T) {
	t.Parallel()
	replica := func(id int) metadata.Replica {
		return metadata.Replica{ID: ident.ReplicaID(id), Node: ident.NodeID(id)}
	}
	for _, c := range []struct {
		name   string
		target []ident.NodeID // of the move; none: there is no move
		leader ident.ReplicaID
		remove []ident.ReplicaID
		want   string
	}{
		{"a new replica leads next", []ident.NodeID{4, 2, 3}, 1, []ident.ReplicaID{1}, "[]"},
		{"with another one that leaves", []ident.NodeID{4, 2}, 1, []ident.ReplicaID{1, 3}, "[3]"},
		{"an old replica leads next", []ident.NodeID{2, 3, 4}, 1, []ident.ReplicaID{1}, "[1]"},
		{"the leader stays", []ident.NodeID{4, 1, 2}, 1, []ident.ReplicaID{3}, "[3]"},
		{"no move", nil, 1, []ident.ReplicaID{1}, "[1]"},
	} {
		p := &metadata.Partition{Replicas: []metadata.Replica{replica(1), replica(2), replica(3), replica(4)}}
		if c.target != nil {
			p.Move = &metadata.Move{Nodes: c.target, Begun: true}
		}
		step := metadata.Step{Kind: metadata.StepChangeVoters, Add: []metadata.Replica{replica(4)}, Remove: c.remove}
		got := keepLeader(p, step, metadata.RaftGroupStatus{Leader: c.leader})
		if fmt.Sprint(got.Remove) != c.want || len(got.Add) != 1 {
			t.Errorf("%s: %+v, want to remove %s", c.name, got, c.want)
		}
	}
	second := metadata.Step{Kind: metadata.StepChangeVoters, Remove: []ident.ReplicaID{1}}
	p := &metadata.Partition{
		Replicas: []metadata.Replica{replica(1), replica(2), replica(4)},
		Move:     &metadata.Move{Nodes: []ident.NodeID{4, 2}, Begun: true},
	}
	if got := keepLeader(p, second, metadata.RaftGroupStatus{Leader: 1}); len(got.Remove) != 1 {
		t.Errorf("the leader never leaves: %+v", got)
	}
}
