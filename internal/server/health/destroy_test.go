package health

import (
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func newComplete() *backfilling {
	cl, answers := healthy()
	return &backfilling{cl, answers, &cl.Topics[0].Partitions[0]}
}

func (b *backfilling) fill(nodes ...int) {
	for _, node := range nodes {
		b.node(node).Disk.State = api.DiskFull
	}
}

func (b *backfilling) ask(q api.StopQuestion) api.StopCheck {
	return b.look().MayStop(Stop{
		StopQuestion: q, MinInsync: func(uint64) int { return 2 }, Lags: func(uint64, int32) bool { return false },
	})
}

// TestMayDestroy asks for node 2, and accepts the harm to fragile partitions.
func TestMayDestroy(t *testing.T) {
	for name, c := range map[string]struct {
		change        func(*backfilling)
		stop, destroy bool
	}{
		"all are copies":           {func(*backfilling) {}, true, true},
		"it is down":               {func(b *backfilling) { b.kill(2) }, true, true},
		"it backfills":             {func(b *backfilling) { b.mark(2) }, true, true},
		"another backfills":        {func(b *backfilling) { b.mark(3) }, true, false},
		"both disks are too small": {func(b *backfilling) { b.mark(2); b.mark(3); b.fill(2, 3) }, false, true},
		"none is complete":         {func(b *backfilling) { b.mark(1); b.mark(2); b.mark(3) }, false, false},
		"another is full":          {func(b *backfilling) { b.fill(3) }, false, false},
		"too small, one is full":   {func(b *backfilling) { b.mark(2); b.fill(3) }, false, true},
		"all are full":             {func(b *backfilling) { b.fill(1, 2, 3) }, false, true},
		"full, and one backfills":  {func(b *backfilling) { b.fill(1, 2, 3); b.mark(3) }, false, false},
		"another does not report":  {func(b *backfilling) { b.answers[2] = Answer{} }, false, false},
		"two replicas":             {func(b *backfilling) { b.p.Replicas = b.p.Replicas[:2] }, true, false},
		"the only replica":         {func(b *backfilling) { b.p.Replicas = b.p.Replicas[1:2] }, true, false},
		"no replica":               {func(b *backfilling) { b.p.Replicas = b.p.Replicas[:1] }, true, true},
		"its disk is unknown":      {func(b *backfilling) { b.fill(3); b.node(2).Disk = nil }, false, false},
		"another becomes the witness": {
			func(b *backfilling) { b.p.Move = &api.Assignment{Nodes: []int32{1, 2}, Witness: 3} }, true, false,
		},
		"soon the only replica": {
			func(b *backfilling) { b.p.Move = &api.Assignment{Nodes: []int32{2}, Begun: true} }, true, false,
		},
	} {
		b := newComplete()
		c.change(b)
		stop := b.ask(api.StopQuestion{Nodes: []int32{2}, AllowFragile: true})
		destroy := b.ask(api.StopQuestion{Nodes: []int32{2}, AllowFragile: true, Destroy: true})
		if stop.Safe != c.stop || destroy.Safe != c.destroy || stop.Destroy || !destroy.Destroy {
			t.Errorf("%s: %+v, %+v", name, stop, destroy)
		}
		if !destroy.Safe {
			testkit.Golden(t, name, destroy.Risks[0].Kind+": "+destroy.Risks[0].Text)
		}
	}
}

// All signals of this package refuse for each flaw of the replica on node 3, whatever its disk.
func TestSignalsAgreeOnACopy(t *testing.T) {
	for name, flaw := range map[string]func(*backfilling, *api.Replica){
		"lost":          func(b *backfilling, _ *api.Replica) { b.wipe(3) },
		"incomplete":    func(b *backfilling, _ *api.Replica) { b.mark(3) },
		"awaits a file": func(_ *backfilling, r *api.Replica) { r.ApplyWaits = true },
		"corrupt":       func(_ *backfilling, r *api.Replica) { r.Reason = "wrong CRC" },
		"halted":        func(_ *backfilling, r *api.Replica) { r.State = "halted" },
		"absent":        func(_ *backfilling, r *api.Replica) { r.ReplicaID = 77 },
		"unsure":        func(b *backfilling, r *api.Replica) { b.node(3).UnsureReplicas = []uint64{r.ReplicaID} },
		"receives":      func(_ *backfilling, r *api.Replica) { r.State = stateReceiving },
	} {
		for _, full := range [][]int{nil, {1, 2, 3}} {
			b := newComplete()
			flaw(b, &b.node(3).Replicas[0])
			b.fill(full...)
			v, check := b.look(), b.ask(api.StopQuestion{Nodes: []int32{2}, Destroy: true})
			if v.Healthy || v.Redundancy.Complete || v.CaughtUp(3) == nil || check.Safe {
				t.Errorf("%s, full disks %v: %v, %+v, %v, %+v", name, full, kinds(v.Health), v.Redundancy, v.CaughtUp(3), check)
			}
		}
	}
}

func TestWaitingReplicaHasNoOldRecords(t *testing.T) {
	b := newBackfilling()
	b.node(2).Replicas[0].ApplyWaits = true
	if got := kinds(b.look().Health); !slices.Equal(got, []string{"receiving", "one_complete_copy", "backfilling"}) {
		t.Error(got)
	}
}

// A replica had moved from node 4 to node 3 when that was wiped. The metadata still shows node 4 as a voter.
func TestLostVoterThatTheMetadataLacks(t *testing.T) {
	for _, lost := range []bool{false, true} {
		b := newComplete()
		b.cl.Nodes[2].ID, b.node(3).Node, b.p.Replicas[2].Node = 4, 4, 4
		b.cl.Nodes = append(b.cl.Nodes, api.Node{ID: 3, Alive: true})
		b.answers = append(b.answers, Answer{State: &api.State{Replicas: api.Replicas{Node: 3}}})
		b.p.Replicas = append(b.p.Replicas, api.PartitionReplica{Node: 3, Joining: true, MayReplaceVoter: lost})

		v, check := b.look(), b.ask(api.StopQuestion{Nodes: []int32{2}, Destroy: true})
		if v.Healthy == lost || v.CaughtUp(3) == nil == lost || check.Safe == lost {
			t.Errorf("lost: %v; %v, %v, %+v", lost, kinds(v.Health), v.CaughtUp(3), check)
		}

		b.fill(1, 2)
		if check := b.ask(api.StopQuestion{Nodes: []int32{2}, Destroy: true}); check.Safe == lost {
			t.Errorf("lost: %v; with full disks: %+v", lost, check)
		}
	}
}

func TestNoAdviceToWaitForAFullDisk(t *testing.T) {
	for name, full := range map[string]int{"its own disk": 2, "another disk": 3} {
		b := newComplete()
		b.node(2).Replicas[0].ApplyWaits = true
		b.fill(full)
		h := b.look().Health
		testkit.Golden(t, name, h.Problems[slices.Index(kinds(h), "receiving")].Advice)
	}
}
