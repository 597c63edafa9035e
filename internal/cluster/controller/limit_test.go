package controller

import (
	"errors"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

func tenReplicas(ident.NodeID) int { return 10 }

// createWithin reports whether a topic with a replica on each of three nodes is created.
func createWithin(d *admitted, m *model, name string, partitions int32, apply func(metadata.Command) any) bool {
	cmd := &metadata.CreateTopics{Topics: []metadata.NewTopic{
		{Name: name, ID: metadata.NewTopicID(), Partitions: partitions, ReplicationFactor: 3},
	}}
	reply, err := d.propose(m.cache, cmd, tenReplicas, func(c metadata.Command) (*metadata.Reply, error) {
		if result := apply(c); result != nil {
			return &metadata.Reply{Result: result}, nil
		}
		return nil, raftgroup.ErrTimeout
	})
	return err == nil && reply.Result.(*metadata.CreateTopicsResult).Topics[0].Err == nil
}

func TestRunningCommandCountsOnce(t *testing.T) {
	m, d := newModel(t, 3), &admitted{}
	createWithin(d, m, "a", 6, func(c metadata.Command) any {
		if createWithin(d, m, "b", 5, m.do) {
			t.Error("two commands pass the limit together")
		}
		result := m.do(c)
		if !createWithin(d, m, "c", 4, m.do) {
			t.Error("an applied command counts twice")
		}
		return result
	})
}

func TestCommandWithoutResultCountsUntilItIsDecided(t *testing.T) {
	for _, commits := range []bool{true, false} {
		m, d := newModel(t, 3), &admitted{}
		var late metadata.Command
		createWithin(d, m, "a", 6, func(c metadata.Command) any {
			late = c
			return nil
		})
		created := createWithin(d, m, "b", 6, func(c metadata.Command) any {
			if commits {
				m.do(late)
			}
			return m.do(c)
		})
		if created == commits {
			t.Errorf("the late command is committed: %v; the next one is created: %v", commits, created)
		}
	}
}

func TestLimitSparesTheReplicasOfANodeThatLeaves(t *testing.T) {
	m := newModel(t, 3)
	m.topic("a", 30, 1)
	p := m.img().TopicPartition("a", 0)
	for _, reason := range []string{ReasonDrain, ReasonAway, ReasonRebalance} {
		reply := m.img().DryRunWithin(&metadata.AssignReplicas{RaftGroups: []metadata.NewAssignment{
			{RaftGroup: p.RaftGroup, Nodes: []ident.NodeID{p.Replicas[0].Node%3 + 1}, Reason: reason},
		}}, tenReplicas)
		testkit.NoErr(t, reply.Err)
		err := reply.Result.(*metadata.AssignReplicasResult).Errors[0]
		if refused := err != nil && errors.Is(err, metadata.ErrReplicaLimit); refused != (reason == ReasonRebalance) {
			t.Errorf("%s: %v", reason, err)
		}
	}
}
