package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// TestMayStop asks for node 2 of three. Node 1 leads.
func TestMayStop(t *testing.T) {
	var cl *api.Cluster
	var answers []Answer
	var p *api.Partition
	var s Stop
	third := func() *api.Replicas { return &answers[2].State.Replicas }
	slow := &api.Degradation{Cause: api.DiskSlow, Demoted: true}
	all := func(uint64) int { return 5 }
	for i, c := range []struct {
		change  func()
		unsafe  bool
		fragile bool
	}{
		{change: func() {}},
		{change: func() { answers[1] = Answer{} }},
		{change: func() { s.Nodes = []int32{2, 3} }, unsafe: true},
		{change: func() { s.Nodes, s.AllowFragile = []int32{2, 3}, true }, unsafe: true},
		{change: func() { answers[2] = Answer{} }, unsafe: true},
		{change: func() { third().Starting = "opening" }, unsafe: true},
		{change: func() { third().Disk.State = api.DiskFull }, unsafe: true},
		{change: func() { third().Replicas[0].State = "halted" }, unsafe: true},
		{change: func() { p.Replicas[2].Lost = true }, unsafe: true},
		{change: func() { p.Replicas[2].Lost, third().Return = true, &api.Return{} }, unsafe: true},
		{change: func() { s.Lags = func(_ uint64, n int32) bool { return n == 3 } }, unsafe: true},
		{change: func() { cl.Nodes[2].Degradation = &api.Degradation{Cause: api.DiskStalled} }, unsafe: true},
		{change: func() { cl.Nodes[2].Degradation = &api.Degradation{Cause: api.DiskStalled, RecoverySeconds: 9} }},
		{change: func() { cl.Nodes[2].Degradation = &api.Degradation{Cause: api.DiskSlow} }},
		{change: func() { cl.Nodes[2].Degradation = slow }, unsafe: true},
		{change: func() { cl.Nodes[1].Degradation, cl.Nodes[2].Degradation = slow, slow }},
		{change: func() { third().Peers = []api.Peer{{Node: 1}} }, unsafe: true},
		{change: func() { third().Peers = []api.Peer{{Node: 1, Connected: true, Silent: true}} }, unsafe: true},
		{change: func() { third().Peers = []api.Peer{{Node: 2}} }},
		{change: func() { answers[0].State.Replicas.Replicas[0].Role = "follower" }, unsafe: true},
		{change: func() { s.MinInsync = all }, unsafe: true, fragile: true},
		{change: func() { s.MinInsync, s.AllowFragile = all, true }},
		{change: func() { s.MinInsync, s.AllowFragile, answers[2] = all, true, Answer{} }, unsafe: true},
		{change: func() { p.Replicas[2].Learner = true }, unsafe: true, fragile: true},
		{change: func() { p.Replicas, s.AllowFragile = p.Replicas[:2], true }},
		{change: func() { p.Replicas = p.Replicas[:1] }},
		{change: func() { p.Move = &api.Assignment{Nodes: []int32{2}, Begun: true} }, unsafe: true, fragile: true},
	} {
		cl, answers = healthy()
		p = &cl.Topics[0].Partitions[0]
		s = Stop{
			StopQuestion: api.StopQuestion{Nodes: []int32{2}},
			MinInsync:    func(uint64) int { return 2 }, Lags: func(uint64, int32) bool { return false },
		}
		c.change()
		got := Look(cl, answers).MayStop(s)
		if got.Safe == c.unsafe || (!got.Safe && got.Risks[0].Fragile != c.fragile) {
			t.Errorf("case %d: %+v", i, got)
		}
		if !got.Safe {
			testkit.Golden(t, fmt.Sprint("case ", i), got.Risks[0].Kind+": "+got.Risks[0].Text)
		}
	}
}

// TestRejoinCountsByPartition: node 3 has a new disk, and votes in u-0 but not yet in t-0.
func TestRejoinCountsByPartition(t *testing.T) {
	for _, secondIsDown := range []bool{false, true} {
		cl, answers := healthy()
		u := api.Partition{RaftGroup: "u-0", Leader: 1, Term: 2}
		for i := range answers {
			own := &answers[i].State.Replicas
			r := own.Replicas[0]
			r.Topic, r.RaftGroup, r.ReplicaID, r.Followers = "u", "u-0", r.ReplicaID+10, nil
			own.Replicas = append(own.Replicas, r)
			u.Replicas = append(u.Replicas, api.PartitionReplica{ReplicaID: r.ReplicaID, Node: own.Node})
		}
		cl.Topics = append(cl.Topics, api.Topic{Topic: "u", Partitions: []api.Partition{u}})
		cl.Topics[0].Partitions[0].Replicas[2].Lost = true
		answers[2].State.Replicas.Return = &api.Return{ReplicasTotal: 2, ReplicasDone: 1}
		if secondIsDown {
			answers[1], cl.Nodes[1].Alive = Answer{}, false
			answers[0].State.Replicas.WithoutQuorum = []api.MissingQuorum{{
				RaftGroup: "t-0", Voters: 3, Present: 1,
				Missing: []api.MissingVoter{{Node: 2}, {Node: 3, CurrentDirectoryID: "a"}},
			}}
		}

		v := Look(cl, answers)
		testkit.Golden(t, fmt.Sprint("node 2 is down: ", secondIsDown), v.Survival.Text)
		check := v.MayStop(Stop{
			StopQuestion: api.StopQuestion{Nodes: []int32{2}},
			MinInsync:    func(uint64) int { return 2 }, Lags: func(uint64, int32) bool { return false },
		})
		var got []string
		for _, risk := range check.Risks {
			got = append(got, risk.Kind+" "+strings.Join(risk.RaftGroups, " "))
		}
		if want := []string{"no_majority t-0", "rejoining u-0"}; check.Safe || !slices.Equal(got, want) {
			t.Errorf("node 2 is down: %t; %+v, want %q", secondIsDown, check, want)
		}
	}
}

func TestForgottenMaintenance(t *testing.T) {
	for _, seconds := range []int64{600, forgottenSeconds} {
		cl, answers := healthy()
		cl.Nodes[0].Maintenance = &api.Maintenance{Seconds: seconds}
		h := Look(cl, answers).Health
		if h.Healthy != (seconds == 600) || h.Nodes[0].Maintenance == nil || len(h.Problems) != 1 {
			t.Errorf("after %d s: %+v", seconds, h)
		}
		golden(t, fmt.Sprint(seconds, " s"), h.Problems)
	}
}
