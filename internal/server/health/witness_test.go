package health

import (
	"fmt"
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// newWitnessed is healthy, with replicas on the nodes 1 and 2, and their witness on node 3.
func newWitnessed() *backfilling {
	b := newComplete()
	b.cl.ReplicationFactor, b.cl.AllowsWitnesses = 3, true
	b.p.Replicas[2].Witness = true
	b.node(1).Replicas[0].SizeBytes, b.node(3).Replicas[0].SizeBytes = 1000, 100
	return b
}

func TestWitnessIsNoProblem(t *testing.T) {
	b := newWitnessed()
	h := b.look().Health
	if len(h.Problems) > 0 || !h.Redundancy.Complete || !h.Survival.AnyNode || h.Nodes[2].Witnesses != 1 ||
		h.Nodes[1].Witnesses != 0 {
		t.Errorf("%+v", h)
	}

	b.kill(3)
	v := b.look()
	golden(t, "its node is down", v.Problems)
	if v.Survival.AnyNode || !v.Replicas[2].Witness {
		t.Errorf("%+v, %+v", v.Survival, v.Replicas[2])
	}
}

func TestWitnessThatLeadsHasTheSizeOfItsPartition(t *testing.T) {
	f := FiguresOf([]api.Replica{{Role: "leader", Witness: true, SizeBytes: 100, DroppedBytes: 900}})
	if got := f.Leaders[0].SizeBytes; got != 1000 {
		t.Error(got)
	}
}

func TestReasonsForNoWitness(t *testing.T) {
	for name, change := range map[string]func(*backfilling){
		"two nodes":    func(b *backfilling) { b.cl.Nodes, b.answers = b.cl.Nodes[:2], b.answers[:2] },
		"it drains":    func(b *backfilling) { b.cl.Nodes[2].Draining = true },
		"held":         func(b *backfilling) { b.cl.AllowsWitnesses, b.cl.UpgradeHold = false, &api.UpgradeHold{} },
		"a later hold": func(b *backfilling) { b.cl.UpgradeHold = &api.UpgradeHold{} },
		"the limit":    func(b *backfilling) { b.node(3).TopicReplicas, b.node(3).MaxReplicas = 5, 5 },
		"it is down":   func(b *backfilling) { b.kill(3) },
		"it is full":   func(b *backfilling) { b.fill(3) },
	} {
		b := newWitnessed()
		b.p.Replicas = b.p.Replicas[:2]
		change(b)
		notes := slices.DeleteFunc(b.look().Problems, func(p api.Problem) bool { return p.Kind != "no_witness" })
		if len(notes) != 1 || notes[0].Level != api.LevelNote {
			t.Errorf("%s: %+v", name, notes)
		}
		golden(t, name, notes)
	}

	b := newWitnessed()
	b.p.Replicas, b.p.Move = b.p.Replicas[:2], &api.Assignment{Nodes: []int32{1, 2}, Witness: 3}
	if got := kinds(b.look().Health); !slices.Equal(got, []string{"moving"}) {
		t.Errorf("while it gets one: %v", got)
	}
}

func TestMayStopWithAWitness(t *testing.T) {
	none := func(*backfilling) {}
	becomesReplica := func(b *backfilling) {
		b.mark(3)
		b.p.Move = &api.Assignment{Nodes: []int32{1, 2, 3}, Begun: true}
	}
	// stop and destroy are the kinds of the risk, or after a plus those of the warning.
	for name, c := range map[string]struct {
		change        func(*backfilling)
		node          int32
		minInsync     int
		stop, destroy string
	}{
		"a replica":             {none, 2, 2, "", "+" + api.RiskOneCopy},
		"the witness":           {none, 3, 2, "", ""},
		"more than the factor":  {none, 3, 3, "", ""},
		"the factor will be 3":  {becomesReplica, 3, 3, api.RiskMinInsync, api.RiskMinInsync},
		"the witness is down":   {func(b *backfilling) { b.kill(3) }, 2, 1, api.RiskNoMajority, api.RiskFewCopies},
		"the other backfills":   {func(b *backfilling) { b.mark(1) }, 2, 1, api.RiskNoCopy, api.RiskFewCopies},
		"it backfills":          {func(b *backfilling) { b.mark(2) }, 2, 1, "", ""},
		"it has the other copy": {func(b *backfilling) { b.mark(2) }, 3, 1, "", api.RiskFewCopies},
	} {
		b := newWitnessed()
		c.change(b)
		for destroy, want := range map[bool]string{false: c.stop, true: c.destroy} {
			check := b.look().MayStop(Stop{
				StopQuestion: api.StopQuestion{Nodes: []int32{c.node}, Destroy: destroy},
				MinInsync:    func(uint64) int { return c.minInsync }, Lags: func(uint64, int32) bool { return false },
			})
			got := ""
			for _, r := range check.Risks {
				got += r.Kind
			}
			for _, r := range check.Warnings {
				if r.Kind != api.RiskUnknownPeers {
					got += "+" + r.Kind
					testkit.Golden(t, name, r.Text)
				}
			}
			if got != want {
				t.Errorf("%s, destroy %v: %+v", name, destroy, check)
			}
		}
	}
}

func TestMovesOfAWitness(t *testing.T) {
	toNode4 := func(b *backfilling) {
		b.cl.Nodes = append(b.cl.Nodes, api.Node{ID: 4, Alive: true})
		b.answers = append(b.answers, Answer{State: &api.State{Replicas: api.Replicas{Node: 4}}})
		b.p.Move = &api.Assignment{Nodes: []int32{1, 2}, Witness: 4, Begun: true}
	}
	for name, c := range map[string]struct {
		change      func(*backfilling)
		done, total int64
		stalled     bool
	}{
		"to another node": {change: toNode4},
		"it gets the newest records": {change: func(b *backfilling) {
			toNode4(b)
			b.answers[3].State.Transfers = []api.Transfer{
				{RaftGroup: "t-0", Direction: "in", Target: 4, BytesDone: 3, BytesTotal: 40},
			}
		}, done: 3, total: 40},
		"that node is down": {change: func(b *backfilling) { toNode4(b); b.kill(4) }, stalled: true},
		"a replica is down": {change: func(b *backfilling) { toNode4(b); b.kill(2) }, stalled: true},
		"it becomes a replica": {change: func(b *backfilling) {
			b.mark(3)
			b.p.Move = &api.Assignment{Nodes: []int32{1, 2, 3}, Begun: true}
		}, done: 100, total: 1000},
	} {
		b := newWitnessed()
		c.change(b)
		m := b.look().Moves.Moves[0]
		if m.BytesDone != c.done || m.BytesTotal != c.total || m.Stalled != c.stalled {
			t.Errorf("%s: %+v", name, m)
		}
		testkit.Golden(t, name, fmt.Sprint(m.From, m.FromWitness, m.To, m.ToWitness, " ", m.WaitsFor))
	}
}

func TestWitnessBlocksNoDrain(t *testing.T) {
	b := newWitnessed()
	b.cl.Nodes[2].Draining = true
	if d := b.look().Moves.Draining[0]; d.Replicas != 1 || len(d.Blocked) > 0 {
		t.Errorf("%+v", d)
	}
}
