package health

import (
	"testing"
	"time"

	"chronik/internal/base/api"
)

func TestStoresDifferOnlyIfTheNodesDisagree(t *testing.T) {
	written := time.Unix(1000, 0)
	older := written.Add(-time.Minute)
	for problems, seen := range [][]time.Time{0: {older, older}, 1: {written, older}} {
		v := &View{Cluster: &api.Cluster{Nodes: []api.Node{{ID: 1}, {ID: 2}}}}
		var answers []Answer
		for i, date := range seen {
			backup := &api.BackupProgress{OwnMark: written, Marks: map[int32]time.Time{1: date}}
			replicas := api.Replicas{Node: int32(i + 1), ObjectStore: &api.ObjectStore{Backup: backup}}
			answers = append(answers, Answer{State: &api.State{Replicas: replicas}})
		}
		if got := v.differentStores(answers); len(got) != problems {
			t.Errorf("the nodes see %v: %+v", seen, got)
		}
	}
}
