package health

import (
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// TestOldKnowledgeIsNotHealthy: the node that judges may not have heard of an election or of a new topic yet.
func TestOldKnowledgeIsNotHealthy(t *testing.T) {
	for kind, change := range map[string]func([]Answer){
		"no_leader": func(a []Answer) { a[0].State.Replicas.Replicas[0].Role = "follower" },
		"behind":    func(a []Answer) { a[1].Newer = true },
	} {
		cl, answers := healthy()
		change(answers)
		if h := Look(cl, answers).Health; h.Healthy || !slices.Equal(kinds(h), []string{kind}) {
			t.Errorf("want %s: %+v", kind, h.Problems)
		}
	}
}

// TestReturnAndBacklog: both explain a problem, and neither is one.
func TestReturnAndBacklog(t *testing.T) {
	cl, answers := healthy()
	third := &answers[2].State.Replicas
	third.Backlog = api.Backlog{Waiting: 5000, Running: 256, LateSeconds: 2}
	third.Return = &api.Return{
		ReplicasDone: 12400, ReplicasTotal: 20000, BytesDone: 3.1e9, BytesTotal: 1e10, SecondsLeft: 40,
	}
	if h := Look(cl, answers).Health; !h.Healthy || !slices.Equal(kinds(h), []string{"overloaded"}) {
		t.Errorf("%+v", h)
	}
	third.Replicas[0].State = stateReceiving
	h := Look(cl, answers).Health
	if !slices.Equal(kinds(h), []string{"receiving", "returning", "overloaded", "work_waits"}) || h.Nodes[2].Return == nil {
		t.Fatalf("%+v", h)
	}
	golden(t, "a return", h.Problems)
	answers[0].State.Replicas.YieldsToProducers = true
	advice := Look(cl, answers).Problems[1].Advice
	if h.Problems[1].Advice != "" || !strings.Contains(advice, "cluster speed-up") {
		t.Errorf("the advice is %q, and %q beside producers", h.Problems[1].Advice, advice)
	}
	answers[0].State.Replicas.SpeedUpSeconds = 600
	if h = Look(cl, answers).Health; h.Problems[1].Advice != "" || h.Problems[2].Kind != "speed_up" {
		t.Errorf("during a speed-up: %+v", h.Problems)
	}
	golden(t, "a speed-up", h.Problems[2:3])
	v := Look(cl, answers)
	v.Transfers = []api.Transfer{{Target: 3, SecondsLeft: 1200}}
	receiving := &affected{groups: []string{"t-0"}, nodes: []int32{3}}
	if v.timeLeft(receiving, answers) != "" {
		t.Error("the transfers must have an estimate only if the node has none")
	}
	testkit.Golden(t, "the estimate of the transfers", v.timeLeft(receiving, answers[:2]))
	testkit.Golden(t, "a stalled return", ReturnText(&api.Return{ReplicasTotal: 5, StalledSeconds: 120}))
}
