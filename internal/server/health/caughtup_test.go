package health

import (
	"strings"
	"testing"

	"chronik/internal/base/api"
)

// TestCaughtUp: the replicas of other nodes, and those that are on their way to the node, do not count.
func TestCaughtUp(t *testing.T) {
	for _, c := range []struct {
		name   string
		behind int // the node whose replica receives its data
		change func(*api.PartitionReplica)
		want   string
	}{
		{name: "its own replica", behind: 3, want: "still receives its data on node 3: t-0"},
		{name: "another node's replica", behind: 2},
		{name: "a new replica", behind: 3, change: func(r *api.PartitionReplica) { r.Joining = true }},
		{
			name:   "a replica that is not there",
			behind: 3,
			change: func(r *api.PartitionReplica) { r.ReplicaID = 99 },
			want:   "missing on node 3: t-0",
		},
	} {
		cl, answers := healthy()
		answers[c.behind-1].State.Replicas.Replicas[0].State = stateReceiving
		if c.change != nil {
			c.change(&cl.Topics[0].Partitions[0].Replicas[2])
		}
		err := Look(cl, answers).CaughtUp(3)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
}
