package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
)

func TestBackup(t *testing.T) {
	type nodes = [3]*api.Replicas
	early := time.Date(2026, 1, 1, 14, 29, 0, 0, time.UTC)
	for _, tc := range []struct {
		change func(nodes)
		state  string
		dated  bool
		want   string // all problems as "level kind: text; advice"
	}{
		{func(nodes) {}, api.BackupComplete, true, ""},
		{
			func(n nodes) { n[0].ObjectStore, n[1].ObjectStore, n[2].ObjectStore = nil, nil, nil },
			api.BackupNone, false, "",
		},
		{func(n nodes) { n[2].ObjectStore.Backup = &api.BackupProgress{Pending: 1} }, api.BackupPending, false, ""},
		{func(n nodes) { n[0].ObjectStore.Backup = nil }, api.BackupUnknown, false, ""}, // an older release leads
		{
			func(n nodes) {
				b := n[0].ObjectStore.Backup
				b.Late, b.Problem, b.Advice = []string{"t-0"}, "it is full", "give it space"
			},
			api.BackupAtRisk, true,
			"warning backup: the backup of t-0 is not up to date: it is full; meanwhile no new recovery point is " +
				"complete, so a restore of the cluster takes old offsets and transactions for all topics; " +
				"give it space\n",
		},
		{
			func(n nodes) { n[1].ObjectStore.Backup.Problem = "it is full" },
			api.BackupAtRisk, true, "warning backup: node 2 cannot write or read the backup: it is full; \n",
		},
		{
			func(n nodes) { // a store that is down: the worst effect has the reason and the advice
				for _, r := range n {
					r.ObjectStore.Problem, r.ObjectStore.Advice = "it is down", "start it"
					r.ObjectStore.Backup.Problem = "it is down"
				}
				n[0].Replicas[0].Tier = &api.ReplicaTier{Stalled: "it is down", Advice: "start it"}
			},
			api.BackupAtRisk, true,
			"error cold_stalled: readers of remote records of t-0 are blocked: it is down; start it\n" +
				"warning object_store: the backup makes no progress on nodes 1, 2, 3, for the same reason; \n",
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
		h, got := Look(cl, answers).Health, ""
		for _, p := range h.Problems {
			got += fmt.Sprintf("%s %s: %s; %s\n", p.Level, p.Kind, p.Text, p.Advice)
		}
		if got != tc.want || h.Healthy != (got == "") {
			t.Errorf("got %q, want %q", got, tc.want)
		}
		if h.Backup.State != tc.state || h.Backup.CompleteUpTo.Equal(early) != tc.dated {
			t.Errorf("%+v, want %s", h.Backup, tc.state)
		}
	}
}

func TestNotesOfBackupsAndRetention(t *testing.T) {
	cl, answers := healthy()
	node := &answers[0].State.Replicas
	node.ObjectStore = &api.ObjectStore{Backup: &api.BackupProgress{Loss: "archived", Cleaning: "denied"}}
	node.Replicas[0].FutureRecordMs = 4102444800000
	h := Look(cl, answers).Health
	for _, want := range []string{"may lack them: archived", "object store: denied", "times, up to 2100-01-01"} {
		if got := fmt.Sprint(h.Problems); !h.Healthy || !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
