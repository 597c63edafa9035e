package health

import (
	"fmt"
	"testing"

	"chronik/internal/base/api"
)

func TestDegradedNode(t *testing.T) {
	for i, tc := range []struct {
		node  int
		s     api.Degradation
		level string
	}{
		{2, api.Degradation{Cause: api.DiskStalled, Demoted: true}, api.LevelWarning},
		{1, api.Degradation{Cause: api.DiskSlow, Demoted: true}, api.LevelWarning},
		{2, api.Degradation{Cause: api.DiskSlow, Demoted: true, RecoverySeconds: 20}, api.LevelNote},
		{2, api.Degradation{Cause: api.Flapping, RecoverySeconds: 20}, api.LevelNote},
		{2, api.Degradation{Cause: api.DiskSlow, KeptBecause: api.KeptLikeOthers}, api.LevelNote},
		{2, api.Degradation{Cause: api.DiskSlow, KeptBecause: api.KeptByLimit}, api.LevelWarning},
		{2, api.Degradation{Cause: api.DiskStalled, KeptBecause: api.KeptLikeOthers}, api.LevelError},
	} {
		cl, answers := healthy()
		tc.s.Text = "X"
		cl.Nodes[tc.node-1].Degradation = &tc.s
		h := Look(cl, answers).Health
		if len(h.Problems) != 1 || h.Nodes[tc.node-1].Degradation == nil {
			t.Fatalf("%+v: %+v", tc.s, h)
		}
		if p := h.Problems[0]; p.Level != tc.level || p.Advice == "" {
			t.Errorf("%+v, want %s", p, tc.level)
		}
		golden(t, fmt.Sprint("case ", i), h.Problems)
	}
}

func TestStopThatWaitsForTheDisk(t *testing.T) {
	nodes := []api.NodeHealth{{Node: 1}, {Node: 2, Reason: Stopping, Degradation: &api.Degradation{Cause: api.DiskStalled}}}
	got := blameDegradedNodes([]api.Problem{
		{Kind: "damaged", Nodes: []int32{2}},
		{Kind: "overloaded", Nodes: []int32{2}},
		startProblem(2, Stopping),
		{Kind: "damaged", Nodes: []int32{1, 2}},
	}, nodes)
	if len(got) != 2 || got[1].Kind != "damaged" {
		t.Fatalf("%+v", got)
	}
	golden(t, "the stop", got[:1])
}
