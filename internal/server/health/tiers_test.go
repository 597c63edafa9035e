package health

import (
	"fmt"
	"testing"

	"chronik/internal/base/api"
)

func TestTierProblems(t *testing.T) {
	type nodes = [3]*api.Replicas
	tier := func(node int, tier api.ReplicaTier) func(*api.Cluster, nodes) {
		return func(_ *api.Cluster, n nodes) { n[node-1].Replicas[0].Tier = &tier }
	}
	clock := func(seconds int64) func(*api.Cluster, nodes) {
		return func(_ *api.Cluster, n nodes) {
			n[0].ObjectStore, n[2].ObjectStore = &api.ObjectStore{}, &api.ObjectStore{}
			n[1].ObjectStore = &api.ObjectStore{ClockAheadSeconds: seconds}
		}
	}
	wrong := &api.Tiers{Problem: "it has another id", Advice: "correct the URL"}
	for i, tc := range []struct {
		change func(*api.Cluster, nodes)
		want   string // "level kind" of the only problem
	}{
		{clock(9), ""},
		{clock(10), "warning clock"},
		{clock(-12), "warning clock"},
		{tier(1, api.ReplicaTier{RemoteBytes: 5, Waiting: &api.Waiting{Bytes: 1, Seconds: 59}}), ""},
		{
			tier(1, api.ReplicaTier{Waiting: &api.Waiting{Bytes: 2e10, Seconds: 60, Problem: "it is down"}}),
			"warning overdue",
		},
		{
			tier(3, api.ReplicaTier{Lost: "segment 7 is lost"}),
			"error cold_lost",
		},
		{tier(1, api.ReplicaTier{Cloning: &api.CloneProgress{Begun: true}}), ""},
		{
			tier(1, api.ReplicaTier{Cloning: &api.CloneProgress{Begun: true, LeftBytes: 3e6}}),
			"note copying",
		},
		{
			tier(1, api.ReplicaTier{Cloning: &api.CloneProgress{LeftBytes: 1, Problem: "it is down"}}),
			"warning copying",
		},
		{
			func(cl *api.Cluster, _ nodes) { cl.Ancestors = []string{"old"} },
			"note copying",
		},
		{
			func(_ *api.Cluster, n nodes) { n[0].Tiers, n[2].Tiers = &api.Tiers{}, wrong },
			"warning wrong_store",
		},
		{
			func(_ *api.Cluster, n nodes) { n[0].Tiers, n[1].Tiers, n[2].Tiers = wrong, wrong, wrong },
			"error wrong_store",
		},
		{
			func(_ *api.Cluster, n nodes) {
				n[0].Tiers, n[0].Disk = &api.Tiers{}, &api.Disk{State: api.DiskFull, Problem: "it is full"}
			},
			"error disk_full",
		},
	} {
		cl, answers := healthy()
		tc.change(cl, nodes{&answers[0].State.Replicas, &answers[1].State.Replicas, &answers[2].State.Replicas})
		problems, got := Look(cl, answers).Problems, ""
		for _, p := range problems {
			got += p.Level + " " + p.Kind
		}
		if got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
		golden(t, fmt.Sprint("case ", i), problems)
	}
}

func TestRestoreFromACorruptBackup(t *testing.T) {
	cl, answers := healthy()
	answers[0].State.Replicas.Replicas[0].Tier = &api.ReplicaTier{
		Lost: "segment 7 is missing", Cloning: &api.CloneProgress{LeftBytes: 1, Lost: true, Problem: "it is corrupt"},
	}
	golden(t, "problems", Look(cl, answers).Problems)
}
