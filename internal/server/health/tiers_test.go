package health

import (
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/api"
)

func TestTierProblems(t *testing.T) {
	type nodes = [3]*api.Replicas
	tier := func(node int, tier api.ReplicaTier) func(*api.Cluster, nodes) {
		return func(_ *api.Cluster, n nodes) { n[node-1].Replicas[0].Tier = &tier }
	}
	clock := func(seconds int64) func(*api.Cluster, nodes) {
		return func(_ *api.Cluster, n nodes) { n[1].ObjectStore = &api.ObjectStore{ClockAheadSeconds: seconds} }
	}
	wrong := &api.Tiers{Problem: "it has another id", Advice: "correct the URL"}
	for _, tc := range []struct {
		change func(*api.Cluster, nodes)
		want   string // the beginning of "level kind: text; advice"
	}{
		{clock(9), ""},
		{clock(10), "warning clock: the clock of node 2 is 10 s ahead of that of the object store"},
		{clock(-12), "warning clock: the clock of node 2 is 12 s behind"},
		{tier(1, api.ReplicaTier{RemoteBytes: 5, Waiting: &api.Waiting{Bytes: 1, Seconds: 59}}), ""},
		{
			tier(1, api.ReplicaTier{Waiting: &api.Waiting{Bytes: 2e10, Seconds: 60, Problem: "it is down"}}),
			"warning overdue: 20 GB of t-0 should be in the object store already: it is down",
		},
		{
			tier(3, api.ReplicaTier{Lost: "segment 7 is lost"}),
			"error cold_lost: remote records of t-0 cannot be read: segment 7 is lost",
		},
		{tier(1, api.ReplicaTier{Cloning: &api.CloneProgress{Begun: true}}), ""},
		{
			tier(1, api.ReplicaTier{Cloning: &api.CloneProgress{Begun: true, LeftBytes: 3e6}}),
			"note copying: 3 MB of t-0 are left to copy",
		},
		{
			tier(1, api.ReplicaTier{Cloning: &api.CloneProgress{LeftBytes: 1, Problem: "it is down"}}),
			"warning copying: 1 MB of t-0 are left to copy from their backup, and the copying is stuck: it is down",
		},
		{
			func(cl *api.Cluster, _ nodes) { cl.Ancestors = []string{"old"} },
			"note copying: the copying of the remote segments from the old cluster has not ended yet; " +
				"keep the folder old",
		},
		{
			func(_ *api.Cluster, n nodes) { n[0].Tiers, n[2].Tiers = &api.Tiers{}, wrong },
			"warning wrong_store: node 3 can neither write nor read remote segments: it has another id; " +
				"correct the URL",
		},
		{
			func(_ *api.Cluster, n nodes) { n[0].Tiers, n[1].Tiers, n[2].Tiers = wrong, wrong, wrong },
			"error wrong_store: nodes 1, 2, 3 can neither",
		},
		{
			func(_ *api.Cluster, n nodes) {
				n[0].Tiers, n[0].Disk = &api.Tiers{}, &api.Disk{State: api.DiskFull, Problem: "it is full"}
			},
			"error disk_full: node 1: it is full; a lower local.retention.ms",
		},
	} {
		cl, answers := healthy()
		tc.change(cl, nodes{&answers[0].State.Replicas, &answers[1].State.Replicas, &answers[2].State.Replicas})
		problems, got := Look(cl, answers).Problems, ""
		for _, p := range problems {
			got += fmt.Sprintf("%s %s: %s; %s\n", p.Level, p.Kind, p.Text, p.Advice)
		}
		if !strings.HasPrefix(got, tc.want) || len(problems) != min(len(tc.want), 1) {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestRestoreFromADamagedBackup(t *testing.T) {
	cl, answers := healthy()
	answers[0].State.Replicas.Replicas[0].Tier = &api.ReplicaTier{
		Lost: "segment 7 is missing", Cloning: &api.CloneProgress{LeftBytes: 1, Lost: true, Problem: "it is corrupt"},
	}
	got := fmt.Sprint(Look(cl, answers).Problems)
	if strings.Contains(got, "missing") || strings.Contains(got, "by itself") || !strings.Contains(got, "--at") {
		t.Error(got)
	}
}
