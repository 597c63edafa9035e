package health

import (
	"strings"
	"testing"

	"chronik/internal/base/api"
)

func TestSickNode(t *testing.T) {
	for _, tc := range []struct {
		node int
		s    api.Sickness
		want string
	}{
		{2, api.Sickness{Cause: api.DiskStalled, Demoted: true}, "warning node 2: X; it leads nothing now"},
		{1, api.Sickness{Cause: api.DiskSlow, Demoted: true}, "warning node 1: X; it still leads "},
		{2, api.Sickness{Cause: api.DiskSlow, Demoted: true, RecoverySeconds: 20}, "note node 2 was degraded"},
		{
			2,
			api.Sickness{Cause: api.Flapping, RecoverySeconds: 20},
			"note node 2 is flapping: X; it gets its leaderships back in 20 s",
		},
		{2, api.Sickness{Cause: api.DiskSlow, KeptBecause: api.KeptLikeOthers}, "note node 2: X; no leadership moves"},
		{2, api.Sickness{Cause: api.DiskSlow, KeptBecause: api.KeptByLimit}, "warning node 2: X; no leadership"},
		{2, api.Sickness{Cause: api.DiskStalled, KeptBecause: api.KeptLikeOthers}, "error node 2: X; no leadership"},
	} {
		cl, answers := healthy()
		tc.s.Text = "X"
		cl.Nodes[tc.node-1].Sickness = &tc.s
		h := Look(cl, answers).Health
		if len(h.Problems) != 1 || h.Nodes[tc.node-1].Sickness == nil {
			t.Fatalf("%+v: %+v", tc.s, h)
		}
		if p := h.Problems[0]; !strings.HasPrefix(p.Level+" "+p.Text, tc.want) || p.Advice == "" {
			t.Errorf("%+v, want %s", p, tc.want)
		}
	}
}

func TestStopThatWaitsForTheDisk(t *testing.T) {
	nodes := []api.NodeHealth{{Node: 1}, {Node: 2, Reason: Stopping, Sickness: &api.Sickness{Cause: api.DiskStalled}}}
	got := blameSickNodes([]api.Problem{
		{Kind: Damaged, Nodes: []int32{2}},
		{Kind: Overloaded, Nodes: []int32{2}},
		startProblem(2, Stopping),
		{Kind: Damaged, Nodes: []int32{1, 2}},
	}, nodes)
	if len(got) != 2 || got[0].Text != "node 2 is stopping, and waits for its disk" || got[1].Kind != Damaged {
		t.Errorf("%+v", got)
	}
}
