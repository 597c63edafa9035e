package health

import (
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// TestCaughtUp: the replicas of other nodes, and those that are on their way to the node, do not count.
func TestCaughtUp(t *testing.T) {
	for _, c := range []struct {
		name   string
		behind int // the node whose replica receives its data
		change func(*api.PartitionReplica)
		waits  bool
	}{
		{name: "its own replica", behind: 3, waits: true},
		{name: "another node's replica", behind: 2},
		{name: "a new replica", behind: 3, change: func(r *api.PartitionReplica) { r.Joining = true }},
		{
			name:   "a replica that is not there",
			behind: 3,
			change: func(r *api.PartitionReplica) { r.ReplicaID = 99 },
			waits:  true,
		},
	} {
		cl, answers := healthy()
		answers[c.behind-1].State.Replicas.Replicas[0].State = stateReceiving
		if c.change != nil {
			c.change(&cl.Topics[0].Partitions[0].Replicas[2])
		}
		err := Look(cl, answers).CaughtUp(3)
		if c.waits {
			testkit.GoldenErr(t, c.name, err)
		} else if err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
