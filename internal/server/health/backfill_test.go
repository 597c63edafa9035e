package health

import (
	"fmt"
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// backfilling is healthy, but node 3 backfills its replica.
type backfilling struct {
	cl      *api.Cluster
	answers []Answer
	p       *api.Partition
}

func newBackfilling() *backfilling {
	cl, answers := healthy()
	b := &backfilling{cl, answers, &cl.Topics[0].Partitions[0]}
	b.p.Replicas[2].Incomplete = true
	b.node(3).Backfill = &api.Backfill{Replicas: 1, MissingBytes: 8.2e9}
	b.node(3).Return = &api.Return{ReplicasTotal: 1, SecondsLeft: 40}
	return b
}

func (b *backfilling) node(id int) *api.Replicas { return &b.answers[id-1].State.Replicas }
func (b *backfilling) kill(id int)               { b.answers[id-1], b.cl.Nodes[id-1].Alive = Answer{}, false }
func (b *backfilling) mark(id int)               { b.p.Replicas[id-1].Incomplete = true }
func (b *backfilling) look() *View               { return Look(b.cl, b.answers) }

// wipe gives a node a new disk, on which a marked replica joins.
func (b *backfilling) wipe(id int) {
	b.p.Replicas[id-1].Lost = true
	b.p.Replicas = append(b.p.Replicas,
		api.PartitionReplica{ReplicaID: 99, Node: int32(id), Joining: true, Incomplete: true})
}

func TestBackfillIsNotHealthy(t *testing.T) {
	h := newBackfilling().look().Health
	if h.Healthy || !slices.Equal(kinds(h), []string{"backfilling"}) {
		t.Errorf("%+v", h.Problems)
	}
	golden(t, "problems", h.Problems)
	if *h.Redundancy != (api.Redundancy{AllVote: true, IncompletePartitions: 1, MissingBytes: 8.2e9}) {
		t.Errorf("%+v", h.Redundancy)
	}
	if n := h.Nodes[2]; n.Return == nil || n.Backfill == nil || !h.Survival.AnyNode {
		t.Errorf("%+v, %+v", n, h.Survival)
	}
	if h = Look(healthy()).Health; *h.Redundancy != (api.Redundancy{AllVote: true, Complete: true}) {
		t.Errorf("without a backfill: %+v", h.Redundancy)
	}
}

func TestBackfillWithAnotherFault(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*backfilling)
		kinds   []string
		allVote bool
	}{
		"its node is down": {
			func(b *backfilling) { b.kill(3) },
			[]string{"node_down", "too_few_replicas", "backfilling"},
			false,
		},
		"another node is down": {
			func(b *backfilling) { b.kill(2) },
			[]string{"node_down", "too_few_replicas", "one_complete_copy", "backfilling"},
			false,
		},
		"another node does not report": {
			func(b *backfilling) { b.answers[1] = Answer{} }, []string{"node_unknown", "one_complete_copy", "backfilling"}, false,
		},
		"another node backfills": {
			func(b *backfilling) { b.mark(2) }, []string{"one_complete_copy", "backfilling", "backfilling"}, true,
		},
		"the last copy is down": {
			func(b *backfilling) { b.mark(1); b.kill(2) },
			[]string{"no_complete_copy", "node_down", "too_few_replicas", "backfilling", "backfilling"},
			false,
		},
		"the last copy is lost": {
			func(b *backfilling) { b.mark(1); b.mark(2) },
			[]string{"no_complete_copy", "backfilling", "backfilling", "backfilling"},
			true,
		},
		"its disk is lost again": {
			func(b *backfilling) { b.p.Replicas[2].Lost = true }, []string{"receiving", "returning"}, false,
		},
		"it does not vote yet": {
			func(b *backfilling) { b.wipe(3) },
			[]string{"receiving", "backfilling", "returning"},
			false,
		},
		"it has stalled": {
			func(b *backfilling) { b.node(3).Return.StalledSeconds = 120 },
			[]string{"backfilling"},
			true,
		},
	} {
		b := newBackfilling()
		c.change(b)
		h := b.look().Health
		golden(t, name, h.Problems)
		if !slices.Equal(kinds(h), c.kinds) || h.Redundancy.AllVote != c.allVote || h.Redundancy.Complete {
			t.Errorf("%s: %+v, %+v", name, h.Problems, h.Redundancy)
		}
	}
}

func TestOfflineCopiesDoNotCount(t *testing.T) {
	for _, down := range [][]int{{2}, {1, 2}} {
		b := newBackfilling()
		for _, node := range down {
			b.kill(node)
		}
		golden(t, fmt.Sprint("without nodes ", down), b.look().Problems)
	}
}

func TestMayStopDuringBackfill(t *testing.T) {
	for i, c := range []struct {
		alsoMarked    []int
		stop          int32
		minInsync     int
		risk, warning string
	}{
		{stop: 3},
		{stop: 1, warning: api.RiskOneCopy},
		{stop: 2, minInsync: 2, warning: api.RiskOneCopy},
		{stop: 2, minInsync: 3, risk: api.RiskMinInsync},
		{alsoMarked: []int{2}, stop: 1, risk: api.RiskNoCopy},
		{alsoMarked: []int{2}, stop: 2},
		{alsoMarked: []int{1, 2}, stop: 2, risk: api.RiskNoCopy},
	} {
		b := newBackfilling()
		for _, node := range c.alsoMarked {
			b.mark(node)
		}
		got := b.look().MayStop(Stop{
			StopQuestion: api.StopQuestion{Nodes: []int32{c.stop}},
			MinInsync:    func(uint64) int { return c.minInsync },
			Lags:         func(uint64, int32) bool { return false },
		})
		kind := func(all []api.StopRisk) string { return append(all, api.StopRisk{})[0].Kind }
		if got.Safe != (c.risk == "") || kind(got.Risks) != c.risk || kind(got.Warnings) != c.warning {
			t.Errorf("case %d: %+v", i, got)
		}
	}
}

// A rotation of machines waits for readiness, and must not reach the next disk during a backfill.
func TestIncompleteReplicaHasNotCaughtUp(t *testing.T) {
	b := newBackfilling()
	if v := b.look(); v.CaughtUp(3) == nil || v.CaughtUp(1) != nil {
		t.Errorf("node 3: %v; node 1: %v", v.CaughtUp(3), v.CaughtUp(1))
	}

	b.mark(2)
	if v := b.look(); v.CaughtUp(2) == nil || !slices.Equal(v.Survival.CriticalNodes, []int32{1}) {
		t.Errorf("node 2: %v; %+v", v.CaughtUp(2), v.Survival)
	}

	b.kill(1)
	if err := b.look().CaughtUp(3); err != nil {
		t.Errorf("without a copy to backfill from: %v", err)
	}
}

func TestMoveWaitsForBackfill(t *testing.T) {
	b := newBackfilling()
	b.p.Move = &api.Assignment{Nodes: []int32{1, 3}, Begun: true}
	m := b.look().Moves.Moves[0]
	if m.Stalled {
		t.Errorf("%+v", m)
	}
	testkit.Golden(t, "a backfill", m.WaitsFor)

	b.mark(1)
	b.kill(2)
	if m = b.look().Moves.Moves[0]; !m.Stalled {
		t.Errorf("%+v", m)
	}
	testkit.Golden(t, "no complete replica", m.WaitsFor)
}
