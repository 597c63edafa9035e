package health

import (
	"slices"
	"testing"
	"time"

	"chronik/internal/base/api"
)

func TestBackup(t *testing.T) {
	type nodes = [3]*api.Replicas
	early := time.Date(2026, 1, 1, 14, 29, 0, 0, time.UTC)
	for _, tc := range []struct {
		name   string
		change func(nodes)
		state  string
		dated  bool
		kinds  []string
	}{
		{"complete", func(nodes) {}, api.BackupComplete, true, nil},
		{
			"no store",
			func(n nodes) { n[0].ObjectStore, n[1].ObjectStore, n[2].ObjectStore = nil, nil, nil },
			api.BackupNone, false, nil,
		},
		{
			"pending",
			func(n nodes) { n[2].ObjectStore.Backup = &api.BackupProgress{Pending: 1} },
			api.BackupPending, false, nil,
		},
		{"a node has no store", func(n nodes) { n[0].ObjectStore = nil }, api.BackupAtRisk, false, []string{"object_store"}},
		{"an older leader", func(n nodes) { n[0].ObjectStore.Backup = nil }, api.BackupUnknown, false, nil},
		{
			"late",
			func(n nodes) {
				b := n[0].ObjectStore.Backup
				b.Late, b.Problem, b.Advice = []string{"t-0"}, "it is full", "give it space"
			},
			api.BackupAtRisk, true,
			[]string{"backup"},
		},
		{
			"a node fails",
			func(n nodes) { n[1].ObjectStore.Backup.Problem = "it is full" },
			api.BackupAtRisk, true,
			[]string{"backup"},
		},
		{
			"the store is down",
			func(n nodes) { // a store that is down: the worst effect has the reason and the advice
				for _, r := range n {
					r.ObjectStore.Problem, r.ObjectStore.Advice = "it is down", "start it"
					r.ObjectStore.Backup.Problem = "it is down"
				}
				n[0].Replicas[0].Tier = &api.ReplicaTier{Stalled: "it is down", Advice: "start it"}
			},
			api.BackupAtRisk, true,
			[]string{"cold_stalled", "object_store"},
		},
	} {
		cl, answers := healthy()
		var all nodes
		for i := range all {
			all[i] = &answers[i].State.Replicas
			upTo := early.Add(time.Duration(2-i) * time.Minute)
			all[i].ObjectStore = &api.ObjectStore{Backup: &api.BackupProgress{CompleteUpTo: upTo}}
		}
		tc.change(all)
		h := Look(cl, answers).Health
		if !slices.Equal(kinds(h), tc.kinds) || h.Healthy != (tc.kinds == nil) {
			t.Errorf("%s: %+v", tc.name, h)
		}
		golden(t, tc.name, h.Problems)
		if h.Backup.State != tc.state || h.Backup.CompleteUpTo.Equal(early) != tc.dated {
			t.Errorf("%+v, want %s", h.Backup, tc.state)
		}
	}
}

func TestNodesThatNeedNoStore(t *testing.T) {
	cl, answers := healthy()
	answers[0].State.Replicas.ObjectStore = &api.ObjectStore{}
	answers[1].State.Replicas.Starting, answers[2].State = "opening the log", nil
	if h := Look(cl, answers).Health; slices.Contains(kinds(h), "object_store") {
		t.Errorf("a node that starts, and a silent one: %+v", h.Problems)
	}

	cl, answers = healthy()
	cl.ClusterID, answers[0].State.Replicas.ObjectStore = "staging-a", &api.ObjectStore{}
	if h := Look(cl, answers).Health; slices.Contains(kinds(h), "object_store") {
		t.Errorf("a staging cluster: %+v", h.Problems)
	}
}

func TestNotesOfBackupsAndRetention(t *testing.T) {
	cl, answers := healthy()
	node := &answers[0].State.Replicas
	node.ObjectStore = &api.ObjectStore{Backup: &api.BackupProgress{Loss: "archived", Cleaning: "denied"}}
	for _, a := range answers[1:] {
		a.State.Replicas.ObjectStore = &api.ObjectStore{}
	}
	node.Replicas[0].FutureRecordMs = 4102444800000
	h := Look(cl, answers).Health
	if !h.Healthy {
		t.Errorf("%+v", h)
	}
	golden(t, "notes", h.Problems)
}
