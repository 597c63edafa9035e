package health

import (
	"errors"
	"testing"

	"chronik/internal/base/api"
)

// A missing answer is no yes, but it must not keep a broken or an older node from its restart.
func TestStopWithoutRehearsal(t *testing.T) {
	silent := errors.New("timeout")
	relayed := func(_ *api.Cluster, answers []Answer) {
		answers[1].State.Replicas.GroupProblems = []api.GroupProblem{{Problem: NoReturn(2, []Obstacle{{Text: "a"}})}}
	}
	for name, c := range map[string]struct {
		Rehearsal
		change   func(*api.Cluster, []Answer)
		risk     string
		warnings int
	}{
		"no answer": {Rehearsal: Rehearsal{Err: silent}, risk: api.RiskUnknown},
		"down":      {Rehearsal: Rehearsal{Err: silent}, change: func(_ *api.Cluster, a []Answer) { a[1] = Answer{} }},
		"stalled": {Rehearsal: Rehearsal{Err: silent}, change: func(cl *api.Cluster, _ []Answer) {
			cl.Nodes[1].Degradation = &api.Degradation{Cause: api.DiskStalled}
		}},
		"not connected": {Rehearsal: Rehearsal{Err: silent, NotConnected: true}},
		"relayed":       {Rehearsal: Rehearsal{Err: silent, NotConnected: true}, change: relayed, risk: api.WouldNotReturn},
	} {
		cl, answers := healthy()
		if c.change != nil {
			c.change(cl, answers)
		}
		c.Node = 2
		got := Look(cl, answers).MayStop(Stop{
			StopQuestion: api.StopQuestion{Nodes: []int32{2}}, Rehearsals: []Rehearsal{c.Rehearsal},
			MinInsync: func(uint64) int { return 2 }, Lags: func(uint64, int32) bool { return false },
		})
		if got.Safe != (c.risk == "") || (!got.Safe && got.Risks[0].Kind != c.risk) || len(got.Warnings) != c.warnings {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
